package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
)

// WorkerOptions configures a worker. The zero value is ready to use.
type WorkerOptions struct {
	// Concurrency limits the running jobs of each queue. The default is 10.
	Concurrency int
	// Timeout limits each run, as [fila.WorkOptions] describes. The default is no limit.
	Timeout time.Duration
	// ShutdownTimeout is how long running jobs may take after a stop. The default is 30 s.
	ShutdownTimeout time.Duration
	// IgnoreSignals leaves SIGTERM and SIGINT to the application.
	IgnoreSignals bool

	_ struct{}
}

// Worker runs the jobs whose handlers [Definition.Handle] has registered.
type Worker struct {
	client *Client
	opts   WorkerOptions
	queues map[string]map[string]route
}

// NewWorker creates a worker without handlers. opts may be nil.
func NewWorker(client *Client, opts *WorkerOptions) *Worker {
	return &Worker{client, *cmp.Or(opts, &WorkerOptions{}), map[string]map[string]route{}}
}

// Run waits for the broker, creates missing queues, and runs jobs until the process receives
// SIGTERM or SIGINT, ctx ends, or a subscription fails. It then shuts down as
// [fila.Consumer.RunWorkers] does.
func (w *Worker) Run(ctx context.Context) error {
	if w.client.broker == nil {
		return errNoBroker
	} else if len(w.queues) == 0 {
		return invalid("the worker has no handler; call Handle on a definition")
	}
	runner := link.Runner{Timeout: w.opts.ShutdownTimeout, IgnoreSignals: w.opts.IgnoreSignals}
	for queue := range w.queues {
		runner.Add(queue, func(ctx context.Context) (link.Stoppable, error) {
			return w.start(ctx, queue)
		})
	}
	return runner.Run(ctx)
}

func (w *Worker) add(p *policy, handle RunFunc) {
	if w.queues[p.queue] == nil {
		w.queues[p.queue] = map[string]route{}
	}
	for _, name := range p.names() {
		if _, ok := w.queues[p.queue][name]; ok {
			panic(fmt.Errorf("jobs: the queue %q already has a handler for %q", p.queue, name))
		}
		w.queues[p.queue][name] = route{p, w.client.middleware.wrapRun(handle)}
	}
}

func (w *Worker) start(ctx context.Context, queue string) (started *fila.Worker, err error) {
	b := w.client.broker
	for attempt := 0; ; attempt++ {
		err = b.queues.ensure(ctx, queue, func() (err error) {
			started, err = w.subscribe(ctx, queue)
			return err
		})
		if err != nil && ctx.Err() != nil {
			return nil, context.Cause(ctx)
		} else if !tanda.Retryable(err) {
			return started, err
		}
		b.log.Warn("waiting for the broker", "queue", queue, "error", err)
		delay := link.Backoff(100*time.Millisecond, 5*time.Second, attempt)
		if err := link.Sleep(ctx, delay); err != nil {
			return nil, err
		}
	}
}

func (w *Worker) subscribe(ctx context.Context, queue string) (*fila.Worker, error) {
	b := w.client.broker
	client, err := b.fila.get(ctx)
	if err != nil {
		return nil, err
	}
	settings, err := b.queues.read(ctx, queue)
	if isRefusedLogin(err) { // The subscription decides whether this login may consume.
		b.log.Warn("cannot read max-attempts, so IsLast ignores it", "queue", queue, "error", err)
	} else if err != nil && !errors.Is(err, errOldBroker) {
		return nil, err
	}
	r := router{w.queues[queue], int(settings.MaxAttempts), b.log}
	for name, route := range r.routes {
		if name == route.name && r.maxAttempts > 0 && route.attempts > r.maxAttempts {
			b.log.Warn("the queue's max-attempts is below a job's attempts; raise it",
				"queue", queue, "max-attempts", r.maxAttempts,
				"job", name, "attempts", route.attempts)
		}
	}
	opts := &fila.WorkOptions{Concurrency: w.opts.Concurrency, Timeout: w.opts.Timeout}
	return client.Consumer().StartWorker(link.WithTimeoutRule(ctx, r.onTimeout), queue, opts, r.handle)
}
