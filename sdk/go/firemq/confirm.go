package firemq

import (
	"context"
	"slices"
	"sync/atomic"

	"tanda.invalid/tanda/internal/link"
)

// Confirmation is the future result of [Client.PublishAsync].
type Confirmation struct {
	done      chan struct{}
	resolved  atomic.Bool
	err       error
	returned  error       // Becomes the result when the confirm arrives.
	resend    *Message    // Set with [Options.Resend].
	uncertain atomic.Bool // An earlier connection may have published the message.
}

// Done returns a channel that is closed once Wait no longer blocks.
func (c *Confirmation) Done() <-chan struct{} { return c.done }

// Wait returns nil once the broker has taken responsibility for the message.
func (c *Confirmation) Wait(ctx context.Context) error {
	if err := link.Await(ctx, c.done); err != nil {
		return link.Unknown(err)
	}
	return c.err
}

// resolve sets the result. The first one counts.
func (c *Confirmation) resolve(err error) {
	if c.uncertain.Load() {
		err = link.Unknown(err)
	}
	if !c.resolved.Swap(true) {
		c.err = err
		close(c.done)
	}
}

// confirms has the publishes of a session whose sequence numbers follow the last confirmed one.
type confirms struct {
	confirmed uint64
	waiting   []*Confirmation
}

func (w *confirms) nextSeq() uint64 { return w.confirmed + uint64(len(w.waiting)) + 1 }

func (w *confirms) find(seq uint64) *Confirmation {
	if seq <= w.confirmed || seq >= w.nextSeq() {
		return nil
	}
	return w.waiting[seq-w.confirmed-1]
}

func (w *confirms) returned(seq uint64, err error) {
	if c := w.find(seq); c != nil {
		c.returned = err
	}
}

func (w *confirms) nack(seq uint64, err error) {
	if c := w.find(seq); c != nil {
		c.resolve(err)
	}
	w.confirm(w.confirmed)
}

// confirm also drops the nacked publishes that follow upto, which no confirm needs to cover.
func (w *confirms) confirm(upto uint64) {
	for len(w.waiting) > 0 && (w.confirmed < upto || w.waiting[0].resolved.Load()) {
		w.waiting[0].resolve(w.waiting[0].returned)
		w.waiting[0], w.waiting = nil, w.waiting[1:]
		w.confirmed++
	}
}

// fail resolves the publishes that are not to be resent, and keeps the others.
func (w *confirms) fail(err error) {
	w.waiting = slices.DeleteFunc(w.waiting, func(c *Confirmation) bool {
		if c.resend == nil {
			c.resolve(err)
		}
		c.returned = nil
		c.uncertain.Store(true)
		return c.resolved.Load()
	})
}
