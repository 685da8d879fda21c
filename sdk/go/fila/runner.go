package fila

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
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
// A second signal cancels the handlers at once. Once they are cancelled, RunWorkers no longer
// catches signals, so that another one ends a process whose handler does not return.
func (c Consumer) RunWorkers(ctx context.Context, shutdownTimeout time.Duration, workers ...WorkerConfig) error {
	if len(workers) == 0 {
		return link.Invalid(errors.New("there is no worker to run; pass a WorkerConfig"))
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt)
	defer signal.Stop(signals)
	r := newRunner(ctx, link.Default(shutdownTimeout, link.ShutdownTimeout))
	defer r.endGrace()
	go r.watch(signals)

	results := make(chan error)
	for _, config := range workers {
		go func() { results <- r.work(c, config) }()
	}
	var failures []error
	for range workers {
		failures = append(failures, <-results)
	}
	return errors.Join(failures...)
}

// runner is the shutdown that several workers share. The workers take messages until running ends,
// and cancel their handlers when grace ends.
type runner struct {
	running, grace context.Context
	stop, endGrace context.CancelFunc
}

func newRunner(ctx context.Context, timeout time.Duration) *runner {
	r := new(runner)
	r.running, r.stop = context.WithCancel(ctx)
	r.grace, r.endGrace = context.WithCancel(context.Background())
	context.AfterFunc(r.running, func() {
		link.Sleep(r.grace, timeout)
		r.endGrace()
	})
	return r
}

// watch waits for two signals even if the shutdown has begun, because the first signal may also
// have ended the application's context.
func (r *runner) watch(signals chan os.Signal) {
	defer signal.Stop(signals)
	for _, step := range []func(){r.stop, r.endGrace} {
		select {
		case <-signals:
			step()
		case <-r.grace.Done():
			return
		}
	}
}

func (r *runner) work(c Consumer, config WorkerConfig) error {
	defer r.stop()
	w, err := c.StartWorker(r.running, config.Queue, &config.Options, config.Handler)
	if err == nil {
		link.Await(r.running, w.loop.Stopping())
		r.stop()
		err = w.Shutdown(r.grace)
	} else if err == context.Cause(r.running) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("the worker of %q: %w", config.Queue, err)
	}
	return nil
}
