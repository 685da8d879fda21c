package fila

import (
	"context"
	"errors"
	"time"

	"tanda.invalid/tanda/internal/link"
)

// WorkerConfig describes one worker of [Consumer.RunWorkers].
type WorkerConfig struct {
	Queue   string
	Handler Handler
	// RunWorkers ignores the ShutdownTimeout of Options, because its workers share one.
	Options WorkOptions
}

// RunWorkers runs the workers until the process receives SIGTERM or SIGINT, ctx ends, or a worker
// fails. It then shuts all of them down as [Consumer.Work] does, and returns the errors of those
// that failed. Running handlers may take shutdownTimeout, or 30 s if that is 0.
//
// Signals within half a second count once. A second signal cancels the handlers at once. Once they
// are cancelled, RunWorkers no longer catches signals, so that another one ends a process whose
// handler does not return.
func (c Consumer) RunWorkers(ctx context.Context, shutdownTimeout time.Duration, workers ...WorkerConfig) error {
	if len(workers) == 0 {
		return link.Invalid(errors.New("there is no worker to run; pass a WorkerConfig"))
	}
	runner := link.Runner{Timeout: shutdownTimeout}
	for _, config := range workers {
		runner.Add(config.Queue, func(ctx context.Context) (link.Stoppable, error) {
			return c.StartWorker(ctx, config.Queue, &config.Options, config.Handler)
		})
	}
	return runner.Run(ctx)
}
