package fila

import (
	"context"
	"errors"
	"time"

	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
)

// request is one call to the broker. It has one owner at a time: the caller, a mux or a retry.
type request struct {
	op    filawire.Op
	queue string // Selects the node.
	items int    // The number of batch items in body, which lacks their count.
	body  []byte
	// repeatable allows another attempt after one whose outcome is unknown.
	repeatable bool
	// persistent retries a request for as long as its lease may be held.
	persistent bool
	// prepare sets the body of a Consume, which depends on the connection and changes with each attempt.
	prepare   func(*mux) error
	stream    *stream         // Set for Consume.
	lease     *leaseState     // Set for settlements and extensions, which need a lease that may be held.
	abandoned <-chan struct{} // Stops the retries when it is closed.

	position
	overloads, failovers int       // The failed attempts of each kind.
	giveUp               time.Time // When retries after a failover stop.
	uncertain            bool      // An attempt may have taken effect.

	done  chan struct{}
	reply []byte // For batch items, only their own results.
	err   error
}

// requester answers requests. It is a [dispatcher] or a [Recorder].
type requester interface {
	submit(ctx context.Context, r *request) error
	call(ctx context.Context, r *request, results ...any) error
}

// add appends a batch item, or the fields of another request, to the body.
func (r *request) add(values ...any) error {
	body, err := filawire.Append(r.body, values...)
	if err == nil {
		r.body = body
		r.items++
	}
	return link.Invalid(err)
}

// wait decodes the reply, which begins with a status, into results.
func (r *request) wait(ctx context.Context, results ...any) error {
	return r.waitItem(ctx, 0, results...)
}

// waitItem is wait for one item of a batch.
func (r *request) waitItem(ctx context.Context, item int, results ...any) error {
	if err := link.Await(ctx, r.done); err != nil {
		return link.Unknown(err)
	}
	if r.err != nil {
		return r.err
	}
	var status Code
	rest, err := filawire.Decode(r.reply[item*r.op.ResultSize():], &status)
	if err == nil && status == 0 {
		_, err = filawire.Decode(rest, results...)
	}
	if err != nil {
		return invalidReply(err)
	}
	return r.failure(status.err())
}

// failure accounts for earlier attempts: a repeated ack fails if the first one succeeded.
func (r *request) failure(err error) error {
	if r.uncertain && r.op != filawire.Consume { // A subscription ends with its connection.
		return link.Unknown(err)
	}
	return err
}

// persists reports whether the request outlasts err, although the usual limits of retries are reached.
func (r *request) persists(err error) bool {
	return r.persistent && r.lease.mayBeHeld() && (isFailover(err) || errors.Is(err, ChannelFull))
}

// updateLease applies the result of a settlement or an extension to its lease.
func (r *request) updateLease() {
	if r.lease == nil {
		return
	}
	answered := r.err == nil && len(r.reply) > 0
	settles := r.op != filawire.Extend
	if answered && (Code(r.reply[0]) == MessageNotFound || r.reply[0] == 0 && settles) {
		r.lease.ended.Store(true)
		r.lease.owner.remove(r.lease)
	} else if settles {
		r.lease.owner.giveUp(r.lease)
	}
	if r.op == filawire.Nack {
		r.lease.nacked.Store(r.uncertain)
	}
}
