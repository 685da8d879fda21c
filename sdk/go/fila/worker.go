package fila

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"tanda.invalid/tanda/internal/link"
)

// The causes with which a worker cancels a handler's context. See [context.Cause].
var (
	// ErrLeaseLost means that another consumer may have the message.
	ErrLeaseLost = errors.New("the lease has ended")
	// ErrShutdown means that the handler has outlasted the shutdown timeout.
	ErrShutdown = link.ErrShutdown
)

// Handler processes a delivery. It must return soon after ctx ends; the worker then ignores its
// result. Middleware is a function from Handler to Handler.
type Handler func(ctx context.Context, d *Delivery) error

// WorkOptions configures a worker. The zero value is ready to use.
type WorkOptions struct {
	// Concurrency limits the handlers that run at once, and is the prefetch. The default is 10.
	Concurrency int
	// ShutdownTimeout is how long running handlers may take after the context of [Consumer.Work]
	// ends. The default is 30 s.
	ShutdownTimeout time.Duration
	Throttles       []Throttle
}

// RetryAfter wraps a handler's error, so that the next attempt comes after delay instead of the
// queue's backoff.
func RetryAfter(delay time.Duration, err error) error { return &retryError{delay, err} }

type retryError struct {
	delay time.Duration
	err   error
}

func (e *retryError) Error() string {
	if e.err == nil {
		return "retry after " + e.delay.String()
	}
	return e.err.Error()
}

func (e *retryError) Unwrap() error { return e.err }

// Work runs handler for each message of the queue, and renews the lease while the handler runs. A
// nil result acks the message, and an error or a panic nacks it. opts may be nil.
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
	loop    *link.Worker
	handler Handler
	// slots bounds the handlers, because deliveries can exceed the prefetch after a reconnect, or
	// while a handler that has lost its lease still runs.
	slots chan struct{}
	log   *slog.Logger
}

// StartWorker returns once the worker has subscribed. ctx limits only this call, and opts may be nil.
func (c Consumer) StartWorker(ctx context.Context, queue string, opts *WorkOptions, handler Handler) (*Worker, error) {
	if handler == nil {
		return nil, link.ErrNilHandler
	}
	opts = cmp.Or(opts, &WorkOptions{})
	slots := make(chan struct{}, link.Default(opts.Concurrency, 10))
	sub, err := c.Subscribe(ctx, queue, &SubscribeOptions{Prefetch: cap(slots), Throttles: opts.Throttles})
	if err != nil {
		return nil, err
	}
	w := &Worker{handler: handler, slots: slots, log: c.client.pool.Log.With("queue", queue)}
	w.loop = link.StartWorker(ctx, w.log, sub, w.process)
	return w, nil
}

// Shutdown takes no more messages and waits for the running handlers, which it cancels when ctx
// ends. It returns the error that ended the subscription earlier, if any.
func (w *Worker) Shutdown(ctx context.Context) error { return w.loop.Shutdown(ctx) }

// Done returns a channel that is closed once the worker has stopped, after Shutdown or an error.
func (w *Worker) Done() <-chan struct{} { return w.loop.Done() }

func (w *Worker) process(ctx context.Context, stopping <-chan struct{}, d *Delivery) {
	defer d.release()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stopRenewing := keepLease(d, cancel)
	started, err := w.run(ctx, stopping, d)
	stopRenewing()

	settling, done := link.Bounded(context.WithoutCancel(ctx))
	defer done()
	var retry *retryError
	switch {
	case d.settled.Load(), started && err == ErrLeaseLost && ctx.Err() != nil:
		return // The handler has settled the message, or its cancellation is logged.
	case context.Cause(ctx) == ErrLeaseLost:
		err = ErrLeaseLost
	case !started || err == ErrShutdown && ctx.Err() != nil:
		var p *PendingSettlement
		if p, err = d.requeue(settling); err == nil {
			err = p.Wait(settling)
		}
	case err == nil:
		err = d.Ack(settling)
	case errors.As(err, &retry):
		err = d.Retry(settling, retry.delay, err.Error())
	default:
		err = d.Nack(settling, link.ErrorText(err))
	}
	if err != nil {
		w.log.Warn("cannot settle a message, so the broker may deliver it again", "id", d.ID, "error", err)
	}
}

func (w *Worker) run(ctx context.Context, stopping <-chan struct{}, d *Delivery) (started bool, err error) {
	select {
	case w.slots <- struct{}{}:
		defer func() { <-w.slots }()
		if ctx.Err() == nil && d.lease.held() {
			handle := func() error { return w.handler(ctx, d) }
			return true, link.RunHandler(ctx, w.log, handle, "id", d.ID, "attempt", d.Attempt)
		}
	case <-stopping:
	case <-ctx.Done():
	}
	return false, nil
}
