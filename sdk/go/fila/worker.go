package fila

import (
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
	// ErrShutdown means that the handler has outlasted [WorkOptions.ShutdownTimeout].
	ErrShutdown = link.ErrShutdown
)

// Handler processes a delivery. It must return soon after ctx ends, and must not settle the
// delivery. Middleware is a function from Handler to Handler.
type Handler func(ctx context.Context, d *Delivery) error

// WorkOptions configures a worker. The zero value is ready to use.
type WorkOptions struct {
	// Concurrency limits the handlers that run at once, and is the prefetch. The default is 10.
	Concurrency int
	// ShutdownTimeout is how long running handlers may take after a stop. The default is 30 s.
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
	if opts == nil {
		opts = &WorkOptions{}
	}
	concurrency := link.Default(opts.Concurrency, 10)
	sub, err := c.Subscribe(ctx, queue, &SubscribeOptions{Prefetch: concurrency, Throttles: opts.Throttles})
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	w := worker{handler, make(chan struct{}, concurrency), ctx.Done(), c.client.pool.Log.With("queue", queue)}
	return link.Work(ctx, opts.ShutdownTimeout, sub.Next, w.process, func(ctx context.Context) { sub.Close(ctx) })
}

type worker struct {
	handler Handler
	// slots bounds the handlers, because deliveries can exceed the prefetch after a reconnect, or
	// while a handler that has lost its lease still runs.
	slots    chan struct{}
	stopping <-chan struct{}
	log      *slog.Logger
}

func (w worker) process(ctx context.Context, d *Delivery) {
	defer d.release()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stopRenewing := keepLease(d, cancel)
	started, err := w.run(ctx, d)
	stopRenewing()

	settling, done := link.Bounded(context.WithoutCancel(ctx))
	defer done()
	var retry *retryError
	switch cause := context.Cause(ctx); {
	case cause == ErrLeaseLost:
		// A settlement names no lease, so it could end that of another consumer.
		err = cause
	case !started || err != nil && cause == ErrShutdown:
		var p *PendingSettlement
		if p, err = d.requeue(settling); err == nil {
			err = p.Wait(settling)
		}
	case err == nil:
		err = d.Ack(settling)
	case errors.As(err, &retry):
		err = d.Retry(settling, retry.delay, err.Error())
	default:
		err = d.Nack(settling, err.Error())
	}
	if err != nil {
		w.log.Warn("cannot settle a message, so the broker may deliver it again", "id", d.ID, "error", err)
	}
}

func (w worker) run(ctx context.Context, d *Delivery) (started bool, err error) {
	select {
	case w.slots <- struct{}{}:
		defer func() { <-w.slots }()
		return true, link.Recover(w.log, func() error { return w.handler(ctx, d) })
	case <-w.stopping:
	case <-ctx.Done():
	}
	return false, nil
}

// keepLease renews the lease after each third of its length until stop is called, and calls lost
// if the lease ends. It uses only durations, because the broker's clock may differ.
func keepLease(d *Delivery, lost context.CancelCauseFunc) (stop func()) {
	length := max(d.LeaseExpiresAt.Sub(d.LeasedAt), 10*time.Millisecond)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	timer := time.AfterFunc(time.Until(d.received.Add(length/3)), func() {
		defer close(done)
		for renewed := d.received; ; {
			now := time.Now()
			attempt, cancel := context.WithDeadline(ctx, renewed.Add(length))
			_, err := d.Extend(attempt, length)
			expired := attempt.Err() == context.DeadlineExceeded
			cancel()
			if err == nil {
				renewed = now
			} else if expired || errors.Is(err, MessageNotFound) {
				lost(ErrLeaseLost)
				return
			}
			if link.Sleep(ctx, time.Until(now.Add(length/3))) != nil {
				return
			}
		}
	})
	return func() {
		if cancel(); !timer.Stop() {
			<-done
		}
	}
}
