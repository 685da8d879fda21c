package firemq

import (
	"cmp"
	"context"
	"errors"
	"time"

	"tanda.invalid/tanda/internal/link"
)

var (
	// ErrReject, as part of a handler's error, rejects the message instead of requeueing it.
	ErrReject = errors.New("message rejected")
	// ErrShutdown is the cause with which a worker cancels a handler that has outlasted
	// [WorkOptions.ShutdownTimeout].
	ErrShutdown = link.ErrShutdown
)

// Handler processes a delivery. It must return soon after ctx ends. Middleware is a function from
// Handler to Handler.
type Handler func(ctx context.Context, d *Delivery) error

// WorkOptions configures a worker. The zero value is ready to use.
type WorkOptions struct {
	// Concurrency limits the handlers that run at once, and is the prefetch. The default is 10.
	Concurrency int
	// ShutdownTimeout is how long running handlers may take after a stop. The default is 30 s.
	ShutdownTimeout time.Duration
}

// Work runs handler for each message of the queue. A nil result acks the message. An error or a
// panic requeues it at once, so give the queue an x-delivery-limit or return [ErrReject] for
// messages that can never succeed. opts may be nil.
//
// When ctx ends, Work takes no more messages, waits for the running handlers and returns nil. It
// cancels the handlers that outlast the shutdown timeout, and requeues their messages. Work returns
// an error if the subscription fails or ends.
func (c *Client) Work(ctx context.Context, queue string, opts *WorkOptions, handler Handler) error {
	if handler == nil {
		return link.ErrNilHandler
	}
	opts = cmp.Or(opts, &WorkOptions{})
	pool := link.NewHandlerPool(ctx, opts.Concurrency)
	slots := pool.Slots
	sub, err := c.Subscribe(ctx, queue, &SubscribeOptions{Prefetch: cap(slots)})
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	log := c.conns.Log.With("queue", queue)
	process := func(ctx context.Context, d *Delivery) {
		defer func() { <-slots }()
		settle := d.Ack
		returned, err := link.RunHandler(ctx, log, func() error { return handler(ctx, d) })
		<-returned
		if errors.Is(err, ErrReject) {
			settle = d.Reject
		} else if err != nil {
			settle = d.Requeue
		}
		if err := settle(); err != nil && err != ErrSettled {
			log.Warn("cannot settle a message", "error", err)
		}
	}
	dispatch := func(d *Delivery) { pool.Go(func(ctx context.Context) { process(ctx, d) }) }
	return link.StartWorker(pool, log, limited{sub, slots}, dispatch).Run(ctx, opts.ShutdownTimeout)
}

// limited is a subscription whose Next first takes a slot.
type limited struct {
	*Subscription
	slots chan<- struct{}
}

func (l limited) Next(ctx context.Context) (*Delivery, error) {
	select {
	case l.slots <- struct{}{}:
	case <-ctx.Done():
	}
	return l.Subscription.Next(ctx)
}
