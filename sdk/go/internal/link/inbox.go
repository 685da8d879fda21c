package link

import (
	"context"
	"errors"
	"iter"
	"sync"

	"tanda.invalid/tanda"
)

// ErrOverrun is the error of a peer that ignores flow control.
var ErrOverrun = errors.New("the broker delivered more messages than its credit allows")

// Inbox buffers the deliveries of a subscription, and grants credit so that at most a prefetch of
// them are unsettled.
type Inbox[T any] struct {
	// Eager grants credit for each settlement, because a worker would otherwise leave slots idle.
	Eager bool

	mu        sync.Mutex
	prefetch  int
	unsettled int         // Buffered deliveries, and those that the application holds.
	credit    int         // Deliveries that the broker may still send.
	grant     func(n int) // Nil until the broker has accepted the subscription.
	readers   int         // Calls of Next that wait.
	items     []T
	err       error
	changed   Cond
}

// NewInbox creates an inbox. The default prefetch is 100.
func NewInbox[T any](prefetch int) *Inbox[T] {
	return &Inbox[T]{prefetch: min(Default(prefetch, 100), 1<<30)}
}

// Open returns the initial credit of a subscription request. It is at least 1, because Fila reads
// 0 as unlimited.
func (b *Inbox[T]) Open() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.grant = nil
	b.credit = max(1, b.prefetch-b.unsettled)
	return b.credit
}

// Full reports whether another delivery would exceed the prefetch.
func (b *Inbox[T]) Full() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.unsettled >= b.prefetch
}

// Overfull reports whether the minimum credit of Open has filled the buffer beyond the prefetch.
// A worker empties the buffer at once, so all its unsettled deliveries count.
func (b *Inbox[T]) Overfull() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.items) > b.prefetch || b.Eager && b.unsettled > b.prefetch
}

// Start sets the function that sends credit. It must not block or call the inbox.
func (b *Inbox[T]) Start(grant func(n int)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.grant = grant
	b.replenish()
}

// Push buffers a delivery.
func (b *Inbox[T]) Push(item T) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.credit == 0 {
		return ErrOverrun
	}
	b.credit--
	b.unsettled++
	b.items = append(b.items, item)
	b.changed.Broadcast()
	return nil
}

// Next returns the oldest delivery. Once the inbox has ended and is empty, it returns the cause.
func (b *Inbox[T]) Next(ctx context.Context) (T, error) {
	var zero T
	b.mu.Lock()
	defer b.mu.Unlock()
	for ctx.Err() == nil {
		if len(b.items) > 0 {
			item := b.items[0]
			b.items[0], b.items = zero, b.items[1:]
			return item, nil
		}
		if b.err != nil {
			return zero, b.err
		}
		b.readers++
		b.replenish()
		b.changed.Wait(ctx, &b.mu)
		b.readers--
	}
	return zero, context.Cause(ctx)
}

// Release records that the application has settled a delivery.
func (b *Inbox[T]) Release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unsettled = max(0, b.unsettled-1)
	b.replenish()
}

// replenish grants credit in halves of the prefetch. It grants less if a reader waits and nothing
// can arrive, because the application may hold its other deliveries until it gets one more.
func (b *Inbox[T]) replenish() {
	due := b.prefetch - b.unsettled - b.credit
	starved := b.readers > 0 && b.credit == 0 && len(b.items) == 0
	if b.grant != nil && b.err == nil && due > 0 && (b.Eager || starved || 2*due >= b.prefetch) {
		b.credit += due
		b.grant(due)
	}
}

// Drain removes the buffered deliveries, forgets the unsettled ones and stops granting credit.
func (b *Inbox[T]) Drain() []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	items := b.items
	b.items, b.unsettled, b.grant = nil, 0, nil
	return items
}

// End sets the error that Next returns after the last delivery. The first error counts.
func (b *Inbox[T]) End(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err == nil {
		b.err = err
		b.changed.Broadcast()
	}
}

// All yields the results of next up to the first error. It omits the error of a deliberate Close,
// which is [tanda.ErrClosed] without a cause.
func All[T any](ctx context.Context, next func(context.Context) (T, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for {
			item, err := next(ctx)
			if err == tanda.ErrClosed || !yield(item, err) || err != nil {
				return
			}
		}
	}
}
