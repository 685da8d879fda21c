package link

import (
	"context"
	"time"
)

// HandlerPool has the handlers of one worker. It is separate from the worker's subscription,
// because another worker of the queue may pass deliveries to it.
type HandlerPool struct {
	// Slots has an item for each running handler. The prefetch is no bound, because deliveries can
	// exceed it after a reconnect.
	Slots chan struct{}

	handlers, accepting context.Context
	abort               context.CancelCauseFunc
	stop                context.CancelFunc
	subscribed          chan struct{}
	tasks               Group
}

// Route says how a worker runs one delivery, and in whose pool.
type Route[Delivery any] struct {
	Pool    *HandlerPool
	Handler func(context.Context, Delivery) error
	// Timeout is 0 for no limit. OnTimeout converts its error to the handler's result, and may be nil.
	Timeout   time.Duration
	OnTimeout func(d Delivery, timeout error) error
	// IsUnique keeps the lease of a handler that has timed out, until that handler returns.
	IsUnique bool
	// HasOwnLimit exempts a failure from the queue's default max-attempts.
	HasOwnLimit bool
	// Job is the name for the log, or empty.
	Job string
}

// NewHandlerPool gives the handlers the values of ctx, but not its cancellation. The default
// concurrency is 10.
func NewHandlerPool(ctx context.Context, concurrency int) *HandlerPool {
	p := &HandlerPool{Slots: make(chan struct{}, Default(concurrency, 10)), subscribed: make(chan struct{})}
	p.handlers, p.abort = context.WithCancelCause(context.WithoutCancel(ctx))
	p.accepting, p.stop = context.WithCancel(p.handlers)
	return p
}

// Go runs task in a goroutine with the handlers' context, or reports that the pool is closed.
func (p *HandlerPool) Go(task func(context.Context)) bool {
	return p.tasks.Go(func() { task(p.handlers) })
}

// Acquire takes a slot for a delivery to the worker of receiver. It fails if ctx ends, or if either
// worker stops. It first waits until this pool's worker has subscribed, and so declared its throttles.
func (p *HandlerPool) Acquire(ctx context.Context, receiver *HandlerPool) bool {
	slots, subscribed := p.Slots, (chan struct{})(nil)
	if receiver != p {
		slots, subscribed = nil, p.subscribed
	}
	for {
		select {
		case <-subscribed:
			slots, subscribed = p.Slots, nil
			continue
		case slots <- struct{}{}:
			return true
		case <-p.accepting.Done():
		case <-receiver.accepting.Done():
		case <-ctx.Done():
		}
		return false
	}
}

// IsStopping reports whether the worker takes no more deliveries.
func (p *HandlerPool) IsStopping() bool { return p.accepting.Err() != nil }

// Aborted returns a channel that is closed when the worker's grace period has ended.
func (p *HandlerPool) Aborted() <-chan struct{} { return p.handlers.Done() }

// Close ends the waits for a slot, and waits for the tasks.
func (p *HandlerPool) Close() {
	p.stop()
	p.tasks.Close(context.Background())
	p.abort(nil)
}
