package fila

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
)

// Recorder tests a handler without a broker. It records how its delivery is settled.
type Recorder struct {
	// Delivery is the first attempt of a message in the queue "test", with a lease of one day. A test
	// may change its fields before it calls the handler.
	Delivery *Delivery

	mu         sync.Mutex
	settlement Settlement
}

// Settlement is how a delivery is settled; see [Recorder] and [SettlementOf].
type Settlement struct {
	Kind   SettlementKind
	Reason string
	// Delay is set for [Retried], [Postponed] and [CooledDown].
	Delay time.Duration
}

// IsPostponement reports whether the job runs again without having failed.
func (s Settlement) IsPostponement() bool { return s.Kind == Postponed || s.Kind == CooledDown }

// SettlementKind names the method of [Delivery] that settled it. It is empty before a settlement.
type SettlementKind string

// The kinds of a [Settlement].
const (
	Acked      SettlementKind = "acked"
	Nacked     SettlementKind = "nacked"
	Retried    SettlementKind = "retried"
	Rejected   SettlementKind = "rejected"
	Postponed  SettlementKind = "postponed"
	CooledDown SettlementKind = "cooled down"
)

// NewRecorder creates a delivery with this payload.
func NewRecorder(payload []byte) *Recorder {
	now := time.Now()
	d := &Delivery{
		Queue: "test", Headers: map[string]string{}, Payload: payload, Weight: 1, Attempt: 1,
		EnqueuedAt: now, LeasedAt: now, LeaseExpiresAt: now.Add(24 * time.Hour),
	}
	rand.Read(d.ID[:])
	r := &Recorder{Delivery: d}
	d.sub = &Subscription{requests: r, inbox: link.NewInbox[*Delivery](1)}
	d.lease = new(leaseTable).add(d, now, false)
	return r
}

// Run calls handler, and settles the delivery by its result as a worker does, unless the handler
// has settled it. The error is the handler's. Unlike a worker, Run does not recover a panic, and
// uses the result even if ctx has ended.
func (r *Recorder) Run(ctx context.Context, handler Handler) (Settlement, error) {
	err := handler(ctx, r.Delivery)
	report(context.WithoutCancel(ctx), route{}, r.Delivery, err) // A settled delivery refuses this.
	return r.Settlement(), err
}

// Settlement returns the settlement so far, for a test that passes Delivery to its code itself.
func (r *Recorder) Settlement() Settlement {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.settlement
}

// submit answers a request as a broker would, so that the delivery applies its usual checks.
func (r *Recorder) submit(ctx context.Context, req *request) (err error) {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.settlement.Kind != "" {
		return leaseEnded()
	}
	fields, err := filawire.Decode(req.body, new(string), new(ID))
	if err != nil {
		return err
	}
	reply := []any{Code(0)}
	switch req.op {
	case filawire.Ack:
		r.settlement.Kind = Acked
	case filawire.Nack:
		r.settlement, err = decodeNack(fields)
	default:
		var by time.Duration
		_, err = filawire.Decode(fields, &by)
		reply = append(reply, time.Now().Add(by))
	}
	if err == nil {
		req.reply, err = filawire.Append(nil, reply...)
	}
	req.done = make(chan struct{})
	close(req.done)
	return err
}

func (r *Recorder) call(ctx context.Context, req *request, results ...any) error {
	if err := r.submit(ctx, req); err != nil {
		return err
	}
	return req.wait(ctx, results...)
}

func decodeNack(fields []byte) (Settlement, error) {
	var reason string
	var delay *time.Duration
	if _, err := filawire.Decode(fields, &reason, &delay); err != nil || delay == nil {
		return Settlement{Kind: Nacked, Reason: reason}, err
	}
	return delayedSettlement(*delay, reason), nil
}
