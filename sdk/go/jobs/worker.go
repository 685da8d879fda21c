package jobs

import (
	"cmp"
	"context"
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
	// Timeout limits each run, as [fila.WorkOptions] describes, unless the job's definition has a
	// [Timeout]. The default is no limit.
	Timeout time.Duration
	// ShutdownTimeout is how long running jobs may take after a stop. The default is 30 s.
	ShutdownTimeout time.Duration
	// IgnoreSignals leaves SIGTERM and SIGINT to the application.
	IgnoreSignals bool

	_ struct{}
}

// Worker runs the jobs whose handlers [Definition.Handle] has registered.
//
// Workers of one client on one queue pass each job to the worker that has its handler, whose
// options then apply. The backlog of one can delay the other, so prefer separate queues.
type Worker struct {
	client    *Client
	opts      WorkerOptions
	queues    map[string]map[string]route
	throttles []fila.Throttle
}

// NewWorker creates a worker without handlers. opts may be nil.
func NewWorker(client *Client, opts *WorkerOptions) *Worker {
	opts = cmp.Or(opts, &WorkerOptions{})
	return &Worker{client: client, opts: *opts, queues: map[string]map[string]route{}}
}

// Throttle declares throttles for each of the worker's queues. They limit all jobs and workers of
// those queues. Call Throttle before [Worker.Run].
func (w *Worker) Throttle(throttles ...fila.Throttle) {
	w.throttles = append(w.throttles, throttles...)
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
	b := w.client.broker
	for queue, routes := range w.queues {
		pool := link.NewHandlerPool(ctx, w.opts.Concurrency)
		r := &router{
			queue: queue, routes: routes, pool: pool, timeout: w.opts.Timeout,
			queues: b.queues, runs: brokerRuns{b}, log: b.log,
		}
		// Joining first keeps a worker that subscribes sooner from postponing this one's jobs.
		b.peers.join(r)
		defer b.peers.leave(r)
		runner.Add(queue, func(ctx context.Context) (link.Stoppable, error) {
			started, err := w.start(ctx, r)
			if err != nil {
				pool.Close() // Requeues the jobs that other workers have passed to this one.
			}
			return started, err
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
		w.queues[p.queue][name] = route{
			p, w.client.middleware.wrapRun(handle), w.client.backend.runs(),
		}
	}
}

func (w *Worker) start(ctx context.Context, r *router) (started *fila.Worker, err error) {
	b, queue := w.client.broker, r.queue
	for attempt := 0; ; attempt++ {
		err = b.queues.ensure(ctx, queue, func() (err error) {
			started, err = w.subscribe(ctx, r)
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

func (w *Worker) subscribe(ctx context.Context, r *router) (*fila.Worker, error) {
	b, queue := w.client.broker, r.queue
	client, err := b.fila.get(ctx)
	if err != nil {
		return nil, err
	}
	settings, err := b.queues.read(ctx, queue)
	if err != nil {
		return nil, err
	}
	r.initial.Store(settings)
	opts := fila.WorkOptions{Timeout: r.timeout, Throttles: w.throttles}
	route := func(d *fila.Delivery) link.Route[*fila.Delivery] { return b.peers.route(r, d) }
	return startRoutingWorker(client.Consumer(), ctx, queue, opts, r.pool, route)
}
