package fila

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/jsontype"
	"tanda.invalid/tanda/internal/link"
)

// Tanda gives these reasons a meaning if the retry delay is 0.
const (
	requeueReason = "tanda:requeue"
	rejectPrefix  = "tanda:reject:"
)

// Tanda gives these reasons a meaning if the retry delay is above 0.
const (
	postponePrefix = "tanda:postpone:"
	cooldownPrefix = "tanda:cooldown:"
)

// Delivery is a leased message. The broker delivers it again unless it is acked before the lease
// expires. A lease outlives its connection, so the client retries settlements after a reconnect.
//
// The methods fail with [MessageNotFound] once the lease has ended. The error also matches
// [tanda.invalid/tanda.ErrOutcomeUnknown] if an earlier attempt of the call may have ended it.
type Delivery struct {
	ID          ID
	Queue       string
	Headers     map[string]string
	Payload     []byte
	FairnessKey string
	Weight      uint32
	// Attempt is 1 for the first delivery, and again after a redrive.
	Attempt uint32
	// Redrives counts the returns from the dead-letter queue.
	Redrives uint32
	// The times are on the broker's clock. Extend does not update LeaseExpiresAt.
	EnqueuedAt, LeasedAt, LeaseExpiresAt time.Time

	sub      *Subscription
	lease    *leaseState
	burst    *burst
	surplus  bool        // The worker has no room for it.
	settled  atomic.Bool // A settlement has been submitted.
	handling atomic.Bool // A handler runs, so the delivery keeps its share of the prefetch.
	released atomic.Bool
}

// JSON decodes the payload into v. The error for a payload that does not fit matches [ErrPermanent],
// and names the type and the field. It wraps the decoder's error but omits its text, which may quote
// the payload.
func (d *Delivery) JSON(v any) error {
	const problem = "the payload is not valid JSON"
	if !utf8.Valid(d.Payload) {
		return &permanentError{text: problem + ": it is not UTF-8"}
	}
	err := json.Unmarshal(d.Payload, v)
	switch {
	case err == nil, errors.As(err, new(*json.InvalidUnmarshalError)):
		return link.Invalid(err) // A wrong argument is no reason to dead-letter the message.
	case jsontype.IsTooDeep(d.Payload):
		return &permanentError{jsontype.TooDeep, err}
	case !json.Valid(d.Payload):
		return &permanentError{problem, err}
	}
	text := jsontype.Mismatch(reflect.TypeOf(v).Elem(), d.Payload, json.DefaultOptionsV1())
	return &permanentError{text, err}
}

// Ack removes the message from its queue.
func (d *Delivery) Ack(ctx context.Context) error { return d.settle(ctx, filawire.Ack) }

// AckAsync is Ack without the wait for the broker. ctx limits only the wait to send it.
func (d *Delivery) AckAsync(ctx context.Context) (*PendingSettlement, error) {
	return d.submit(ctx, nil, filawire.Ack)
}

// Nack reports a failed attempt. The queue's retry policy or on_failure script, which receives the
// first 4 KiB of reason, decides between a retry and the dead-letter queue.
func (d *Delivery) Nack(ctx context.Context, reason string) error {
	return d.settle(ctx, filawire.Nack, link.Truncate(reason), (*time.Duration)(nil))
}

// Retry is Nack with a delay that overrides the queue's backoff.
func (d *Delivery) Retry(ctx context.Context, delay time.Duration, reason string) error {
	if delay = max(0, delay); delayedSettlement(delay, reason).Kind != Retried {
		reason = " " + reason // The broker must take it for an ordinary failure.
	}
	return d.settle(ctx, filawire.Nack, link.Truncate(reason), &delay)
}

// Reject dead-letters the message without a retry. Other Fila brokers treat this as a nack.
func (d *Delivery) Reject(ctx context.Context, reason string) error {
	return d.settle(ctx, filawire.Nack, link.Truncate(rejectPrefix+reason), new(time.Duration))
}

// Postpone returns the message to its queue, where it waits for delay, without using an attempt. The
// delay is at least 1 ms. The message's history shows reason, which may be empty. A broker without
// this extension treats the call as Retry.
func (d *Delivery) Postpone(ctx context.Context, delay time.Duration, reason string) error {
	return d.postpone(ctx, delay, postponePrefix+reason)
}

// CoolDown is Postpone, but the queue also starts no other delivery of the message's fairness key
// during the delay.
func (d *Delivery) CoolDown(ctx context.Context, delay time.Duration, reason string) error {
	return d.postpone(ctx, delay, cooldownPrefix+reason)
}

func (d *Delivery) postpone(ctx context.Context, delay time.Duration, reason string) error {
	delay = max(delay, time.Millisecond) // Without a delay, the broker would count a failure.
	return d.settle(ctx, filawire.Nack, link.Truncate(reason), &delay)
}

// delayedSettlement returns what a nack with a delay means to the broker.
func delayedSettlement(delay time.Duration, reason string) Settlement {
	if text, ok := strings.CutPrefix(reason, rejectPrefix); ok && delay == 0 {
		return Settlement{Kind: Rejected, Reason: text}
	} else if text, ok := strings.CutPrefix(reason, postponePrefix); ok && delay > 0 {
		return Settlement{Postponed, text, delay}
	} else if text, ok := strings.CutPrefix(reason, cooldownPrefix); ok && delay > 0 {
		return Settlement{CooledDown, text, delay}
	}
	return Settlement{Retried, reason, delay}
}

// Extend sets the lease to end after by, counted from now, and returns the new end.
func (d *Delivery) Extend(ctx context.Context, by time.Duration) (expires time.Time, err error) {
	previous := d.lease.requested.Swap(int64(time.Now().Add(by).Sub(d.lease.received)))
	if expires, err = d.extend(ctx, by); err != nil {
		d.lease.requested.Store(previous)
	}
	return expires, err
}

func (d *Delivery) extend(ctx context.Context, by time.Duration) (expires time.Time, err error) {
	start := time.Now()
	r, err := d.request(filawire.Extend, by)
	if err == nil {
		err = d.sub.requests.call(ctx, r, &expires)
	}
	if err == nil {
		d.lease.extended(start, by, expires.Sub(d.LeasedAt))
	} else if errors.Is(err, MessageNotFound) {
		d.release()
	}
	return expires, err
}

// requeue returns the message without using an attempt.
func (d *Delivery) requeue(ctx context.Context) (*PendingSettlement, error) {
	return d.submit(ctx, ctx.Done(), filawire.Nack, requeueReason, new(time.Duration))
}

func (d *Delivery) settle(ctx context.Context, op filawire.Op, fields ...any) error {
	if op == filawire.Nack {
		d.sub.nacks.Add(1)
		defer d.sub.nacks.Add(-1)
	}
	p, err := d.submit(ctx, ctx.Done(), op, fields...)
	if err != nil {
		return err
	}
	return p.Wait(ctx)
}

func (d *Delivery) submit(ctx context.Context, abandoned <-chan struct{}, op filawire.Op, fields ...any) (*PendingSettlement, error) {
	defer d.release()
	r, err := d.request(op, fields...)
	if err != nil {
		return nil, err
	}
	r.abandoned = abandoned
	d.settled.Store(true)
	if err := d.sub.requests.submit(ctx, r); err != nil {
		d.settled.Store(false)
		return nil, err
	}
	return (*PendingSettlement)(r), nil
}

func (d *Delivery) request(op filawire.Op, fields ...any) (*request, error) {
	if d.lease.nacked.Load() || !d.lease.mayBeHeld() {
		return nil, leaseEnded()
	}
	r := &request{op: op, queue: d.Queue, repeatable: true, persistent: d.sub.forWorker, lease: d.lease}
	return r, r.add(append([]any{d.Queue, d.ID}, fields...)...)
}

func (d *Delivery) release() {
	if !d.handling.Load() && !d.released.Swap(true) {
		if !d.settled.Load() {
			d.sub.owner.giveUp(d.lease)
		}
		d.sub.inbox.Release()
		d.burst.finish()
	}
}

// PendingSettlement is the future result of [Delivery.AckAsync].
type PendingSettlement request

// Done returns a channel that is closed once Wait no longer blocks.
func (p *PendingSettlement) Done() <-chan struct{} { return p.done }

// Wait returns the result.
func (p *PendingSettlement) Wait(ctx context.Context) error { return (*request)(p).wait(ctx) }
