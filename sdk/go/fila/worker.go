package fila

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

// Handler processes a delivery. It must return soon after ctx ends; the worker then ignores its
// result. Until it returns, it counts against the concurrency and delays a shutdown, and a retry
// may run meanwhile. Middleware is a function from Handler to Handler.
type Handler func(ctx context.Context, d *Delivery) error

// WorkOptions configures a worker. The zero value is ready to use.
type WorkOptions struct {
	// Concurrency limits the handlers that run at once, and is the prefetch. The default is 10.
	Concurrency int
	// ShutdownTimeout is how long running handlers may take after the context of [Consumer.Work]
	// ends. The default is 30 s.
	ShutdownTimeout time.Duration
	Throttles       []Throttle
	// Timeout limits each run of the handler. The worker then cancels the handler with [ErrTimeout],
	// and nacks its message at once. The default is no limit.
	Timeout time.Duration
	// RenewInterval is the longest time between renewals of a lease. The default is 5 s.
	RenewInterval time.Duration
}

// Work runs handler for each message of the queue, and renews the lease while the handler runs. A
// nil result acks the message, and an error or a panic nacks it; see also [Permanent],
// [RetryAfter], [Postpone] and [CoolDown]. Work retries a settlement for as long as the lease may
// be held. opts may be nil.
//
// When ctx ends, Work takes no more messages, waits for the running handlers and returns nil. It
// cancels the handlers that outlast the shutdown timeout, and requeues their messages without
// using an attempt. Work returns an error if the subscription fails or ends.
func (c Consumer) Work(ctx context.Context, queue string, opts *WorkOptions, handler Handler) error {
	opts = cmp.Or(opts, &WorkOptions{})
	w, err := c.StartWorker(ctx, queue, opts, handler)
	if err == nil {
		return w.loop.Run(ctx, opts.ShutdownTimeout)
	} else if ctx.Err() != nil {
		return nil
	}
	return err
}

// Worker is [Consumer.Work] in the background.
type Worker struct {
	loop          *link.Worker
	pool          *link.HandlerPool
	route         func(*Delivery) route
	renewInterval time.Duration
	tracer        Tracer
	log           *slog.Logger
}

// retryPrefix tells the broker that the worker limits the attempts.
const retryPrefix = "tanda:retry:"

type route = link.Route[*Delivery]

// StartWorker returns once the worker has subscribed. ctx limits only this call, and opts may be nil.
func (c Consumer) StartWorker(ctx context.Context, queue string, opts *WorkOptions, handler Handler) (*Worker, error) {
	if handler == nil {
		return nil, link.ErrNilHandler
	}
	opts = cmp.Or(opts, &WorkOptions{})
	pool := link.NewHandlerPool(ctx, opts.Concurrency)
	only := route{Pool: pool, Handler: handler, Timeout: opts.Timeout}
	return c.startRoutingWorker(ctx, queue, *opts, pool, func(*Delivery) route { return only })
}

// startRoutingWorker is StartWorker for package jobs, which selects the handler, the timeout and the
// pool of each delivery.
func (c Consumer) startRoutingWorker(
	ctx context.Context, queue string, opts WorkOptions, pool *link.HandlerPool, route func(*Delivery) link.Route[*Delivery],
) (*Worker, error) {
	if opts.Timeout < 0 || opts.RenewInterval < 0 {
		return nil, link.Invalid(fmt.Errorf("neither Timeout (%v) nor RenewInterval (%v) may be negative", opts.Timeout, opts.RenewInterval))
	}
	sub, err := c.subscribe(ctx, queue, &SubscribeOptions{Prefetch: cap(pool.Slots), Throttles: opts.Throttles}, true)
	if err != nil {
		return nil, err
	}
	w := &Worker{
		pool: pool, route: route, renewInterval: link.Default(opts.RenewInterval, 5*time.Second),
		tracer: c.client.tracer, log: c.client.pool.Log.With("queue", queue),
	}
	w.loop = link.StartWorker(pool, w.log, sub, w.dispatch)
	return w, nil
}

// Shutdown takes no more messages and waits for the running handlers, which it cancels when ctx
// ends. It returns the error that ended the subscription earlier, if any. Of concurrent calls, the
// one whose ctx ends first cancels the handlers.
func (w *Worker) Shutdown(ctx context.Context) error { return w.loop.Shutdown(ctx) }

// Stopping returns a channel that is closed once the worker takes no more messages.
func (w *Worker) Stopping() <-chan struct{} { return w.loop.Stopping() }

// Done returns a channel that is closed once the worker has stopped, after Shutdown or an error.
func (w *Worker) Done() <-chan struct{} { return w.loop.Done() }

// dispatch runs d as a task of its route's pool, so only the shutdown of that pool's worker waits
// for the handler or cancels it.
func (w *Worker) dispatch(d *Delivery) {
	r := w.route(d)
	process := func(ctx context.Context) { w.process(ctx, r, d) }
	if !r.Pool.Go(process) { // The other worker has just stopped, so process only requeues d.
		w.pool.Go(process)
	}
}

func (w *Worker) process(ctx context.Context, r route, d *Delivery) {
	d.burst.start()
	defer d.release()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if !d.lease.held() {
		confirmLease(ctx, d) // Otherwise keepLease would give the lease up without asking the broker.
	}
	renewal := keepLease(d, w.renewInterval, cancel)
	if d.surplus || !w.acquire(ctx, r.Pool, d) {
		renewal.stop()
		w.settle(ctx, r.Pool, d, requeue)
		return
	}
	w.run(ctx, r, d, func(cancelled bool, err error) {
		renewal.stop()
		switch {
		case d.settled.Load(), cancelled && err == ErrLeaseLost:
			// The handler has settled the message, or its cancellation is logged.
		case cancelled && err == ErrShutdown:
			w.settle(ctx, r.Pool, d, requeue)
		default:
			if cancelled && r.OnTimeout != nil {
				err = r.OnTimeout(d, err)
			}
			w.settle(ctx, r.Pool, d, func(ctx context.Context, d *Delivery) error { return report(ctx, r, d, err) })
		}
	})
}

// acquire takes a slot, unless the handler must not start.
func (w *Worker) acquire(ctx context.Context, pool *link.HandlerPool, d *Delivery) bool {
	if !pool.Acquire(ctx, w.pool) {
		return false
	} else if confirmLease(ctx, d) && ctx.Err() == nil && !pool.IsStopping() {
		return true
	}
	<-pool.Slots
	return false
}

// run calls the handler and frees its slot. It calls finish once, with the handler's result or the
// cause of its cancellation. Only a cancellation needs a second goroutine.
func (w *Worker) run(ctx context.Context, r route, d *Delivery, finish func(cancelled bool, err error)) {
	cancel := func() {}
	if r.Timeout > 0 {
		ctx, cancel = context.WithTimeoutCause(ctx, r.Timeout, timeoutError(r.Timeout))
	}
	deadline, limited := ctx.Deadline()
	ctx, end := w.tracer.StartProcess(ctx, d)
	returned := make(chan struct{})
	abandon := sync.OnceFunc(func() {
		cause := context.Cause(ctx)
		link.LogCancellation(w.log, cause, logAttrs(r, d)...)
		end(cause)
		var overdue <-chan time.Time
		if limited && !r.IsUnique {
			overdue = time.After(time.Until(deadline))
		}
		select {
		case <-returned:
		case <-overdue: // The retry must not depend on a handler that may be stuck.
		}
		finish(true, cause)
	})
	stopWatching := context.AfterFunc(ctx, abandon)

	var result error
	handle := func() error {
		if result = r.Handler(ctx, d); SettlementOf(result).IsPostponement() {
			return nil // Neither the log nor the span shows a failure.
		}
		return result
	}
	d.handling.Store(true)
	link.CallHandler(handle, func(outcome link.Outcome) {
		stopWatching()
		cancelled := ctx.Err() != nil
		cancel()
		d.handling.Store(false)
		<-r.Pool.Slots
		close(returned)
		if cancelled {
			abandon() // This waits for a call that has already begun.
			return
		}
		if outcome.Err != nil {
			outcome.LogFailure(w.log, logAttrs(r, d)...)
			result = outcome.Err
		}
		end(outcome.Err)
		finish(false, result)
	})
}

func logAttrs(r route, d *Delivery) []any {
	attrs := []any{"id", d.ID, "attempt", d.Attempt}
	if r.Job != "" {
		attrs = append(attrs, "job", r.Job)
	}
	return attrs
}

// settle waits for as long as the lease may be held. The end of the pool's grace period ends the
// wait, but not before [link.DefaultBound], because cancelled jobs are requeued only then.
func (w *Worker) settle(
	ctx context.Context, pool *link.HandlerPool, d *Delivery, send func(context.Context, *Delivery) error,
) {
	err := context.Cause(ctx)
	if err != ErrLeaseLost || d.lease.mayBeHeld() {
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
		defer cancel(nil)
		defer time.AfterFunc(link.DefaultBound, func() {
			link.Await(ctx, pool.Aborted())
			cancel(ErrShutdown)
		}).Stop()
		err = send(ctx, d)
	}
	// The broker finds no lease for a repeated settlement whose first attempt has worked.
	if err != nil && !(d.lease.ended.Load() && errors.Is(err, tanda.ErrOutcomeUnknown)) {
		w.log.Warn("cannot settle a message, so the broker may deliver it again", "id", d.ID, "error", err)
	}
}

// report settles d by its handler's result.
func report(ctx context.Context, r route, d *Delivery, result error) error {
	s := SettlementOf(result)
	if r.HasOwnLimit && (s.Kind == Nacked || s.Kind == Retried) {
		s.Reason = retryPrefix + s.Reason
	}
	switch {
	case s.Kind == Acked:
		return d.Ack(ctx)
	case s.Kind == Rejected:
		return d.Reject(ctx, s.Reason)
	case s.Kind == Nacked:
		return d.Nack(ctx, s.Reason)
	case s.Kind == Postponed:
		return d.Postpone(ctx, s.Delay, s.Reason)
	case s.Kind == CooledDown:
		return d.CoolDown(ctx, s.Delay, s.Reason)
	case s.Reason == requeueReason: // A failure must use an attempt, whatever its text.
		return d.Retry(ctx, s.Delay, " "+s.Reason)
	default:
		return d.Retry(ctx, s.Delay, s.Reason)
	}
}

func requeue(ctx context.Context, d *Delivery) error {
	pending, err := d.requeue(ctx)
	if err != nil {
		return err
	}
	return pending.Wait(ctx)
}
