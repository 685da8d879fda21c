package fila

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
)

// Consumer receives messages.
type Consumer struct{ client *Client }

// SubscribeOptions configures a subscription. The zero value is ready to use.
type SubscribeOptions struct {
	// Prefetch limits the unsettled deliveries. Their leases run while they wait for
	// [Subscription.Next]. The default is 100.
	Prefetch  int
	Throttles []Throttle
}

// Subscription receives a queue's messages. It survives reconnects and changes of leader.
type Subscription struct {
	client    *Client
	requests  requester
	queue     string
	forWorker bool
	throttles []byte // Encoded.
	inbox     *link.Inbox[*Delivery]
	ctx       context.Context
	cancel    context.CancelCauseFunc
	done      chan struct{}
	owner     owner
	nacks     atomic.Int32 // The nacks without a result.
}

var errNackPending = errors.New("a repeated nack could apply to a delivery of the new subscription")

// errMoved ends a stream like an interruption by the broker.
var errMoved = &Error{Code: NodeNotReady, Metadata: map[string]string{"resubscribe": "now"}}

// Subscribe returns once the queue's leader has accepted the subscription. ctx limits only this
// call, and opts may be nil.
func (c Consumer) Subscribe(ctx context.Context, queue string, opts *SubscribeOptions) (*Subscription, error) {
	return c.subscribe(ctx, queue, cmp.Or(opts, &SubscribeOptions{}), false)
}

func (c Consumer) subscribe(ctx context.Context, queue string, opts *SubscribeOptions, forWorker bool) (*Subscription, error) {
	throttles, err := filawire.Append(nil, struct {
		Throttles []Throttle `wire:"short"`
	}{opts.Throttles})
	if err != nil {
		return nil, link.Invalid(err)
	}
	s := &Subscription{
		client:    c.client,
		requests:  c.client.requests,
		queue:     queue,
		forWorker: forWorker,
		throttles: throttles,
		inbox:     link.NewInbox[*Delivery](opts.Prefetch),
		done:      make(chan struct{}),
	}
	s.inbox.Eager = forWorker
	s.ctx, s.cancel = context.WithCancelCause(c.client.pool.closing)
	opened := make(chan error, 1)
	if !c.client.subscriptions.Go(func() { s.run(opened) }) {
		return nil, tanda.ErrClosed
	}
	select {
	case err = <-opened:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		s.cancel(err)
		return nil, err
	}
	return s, nil
}

// Next waits for a delivery, which counts towards the prefetch until the caller settles it. The
// error is [tanda.ErrClosed] after Close, and an [*Error] if the broker ended the subscription.
func (s *Subscription) Next(ctx context.Context) (*Delivery, error) {
	if s.ctx.Err() != nil {
		return nil, context.Cause(s.ctx)
	}
	return s.inbox.Next(ctx)
}

// All iterates over the results of Next, and closes the subscription when the loop ends. An error
// is the last item; Close ends the loop without one.
func (s *Subscription) All(ctx context.Context) iter.Seq2[*Delivery, error] {
	return func(yield func(*Delivery, error) bool) {
		defer s.Close(context.WithoutCancel(ctx))
		link.All(ctx, s.Next)(yield)
	}
}

// Close cancels the subscription, and requeues the deliveries that Next has not returned without
// using one of their attempts. The other deliveries keep their leases and can still be settled.
// Close waits for the broker until ctx ends, or for 10 s if ctx has no deadline.
func (s *Subscription) Close(ctx context.Context) error {
	ctx, cancel := link.Bounded(ctx)
	defer cancel()
	s.cancel(tanda.ErrClosed)
	s.inbox.End(tanda.ErrClosed)
	return link.Await(ctx, s.done)
}

// run subscribes again whenever a connection or a leader fails, until the subscription ends.
func (s *Subscription) run(opened chan<- error) {
	defer close(s.done)
	st, err := s.open()
	opened <- err
	var lastEnd time.Time
	for err == nil {
		err = s.awaitEnd(st)
		delay := firstRetryDelay
		if isInterruption(err) && time.Since(lastEnd) > firstRetryDelay {
			delay = 0
		}
		lastEnd = time.Now()
		for ; mayResubscribe(err) && s.ctx.Err() == nil; delay = firstRetryDelay {
			if link.Sleep(s.ctx, delay) == nil && !s.inbox.Overfull() {
				if st, err = s.open(); isFailover(err) && s.ctx.Err() == nil {
					s.client.pool.Log.Warn("still resubscribing", "queue", s.queue, "error", err)
				}
			}
		}
	}
	if s.ctx.Err() == nil {
		s.inbox.End(err)
		return
	}
	s.inbox.End(context.Cause(s.ctx))
	s.requeue()
}

// awaitEnd returns why a stream has ended. It ends a forwarded one once it has reached the leader.
func (s *Subscription) awaitEnd(st *stream) error {
	var dialed, cancelled <-chan struct{}
	if st.leader != "" {
		dialed = s.client.pool.redirect(s.queue, st.leader)
	}
	for {
		select {
		case err := <-st.ended:
			return err
		case <-s.ctx.Done():
			s.inbox.End(context.Cause(s.ctx))
			s.stop(st)
			return context.Cause(s.ctx)
		case <-dialed:
			if dialed = nil; s.client.pool.leadsElsewhere(s.queue, st.mux) {
				st.cancel()
				cancelled = st.mux.ping(nil).done // No delivery follows the pong.
			}
		case <-cancelled:
			cancelled = nil
			st.end(errMoved)
		}
	}
}

func mayResubscribe(err error) bool {
	return isFailover(err) || errors.Is(err, ChannelFull) || errors.Is(err, errNackPending)
}

func (s *Subscription) open() (*stream, error) {
	st := &stream{deliver: s.deliver, ended: make(chan error, 1)}
	st.revoke = func(id ID) { s.client.leases.revoke(s.queue, id) }
	r := &request{op: filawire.Consume, queue: s.queue, repeatable: true, stream: st, abandoned: s.ctx.Done()}
	r.prepare = func(m *mux) (err error) {
		r.body, err = s.encodeConsume(m)
		return err
	}
	if err := s.requests.submit(s.ctx, r); err != nil {
		return nil, err
	}
	// Even a closed subscription awaits the reply, so that it can cancel what the broker accepts.
	if <-r.done; r.err != nil {
		return nil, explainMissingQueue(r.err, s.queue)
	}
	if s.client.pool.upgrade != nil {
		var consumerID string
		filawire.Decode(r.reply, &consumerID, &st.leader) // The hint is optional.
	}
	s.inbox.Start(st.grant)
	s.owner.repeatProgress()
	return st, nil
}

// encodeConsume begins an epoch. A stream is replaced only after its connection's reader has
// finished with it, so no delivery of an earlier epoch can follow.
func (s *Subscription) encodeConsume(m *mux) ([]byte, error) {
	if !m.resume && s.nacks.Load() > 0 {
		return nil, errNackPending
	}
	body, err := filawire.Append(nil, s.queue, uint32(s.inbox.Open()))
	body = append(body, s.throttles...)
	if trailer := s.owner.nextEpoch(m.maxFrame - filawire.HeaderSize - len(body)); m.resume {
		body = append(body, trailer...)
	}
	return body, link.Invalid(err)
}

func (s *Subscription) deliver(m *mux, body []byte) error {
	var count uint32
	body, err := filawire.Decode(body, &count)
	var jobs *burst
	if s.forWorker && count > 1 {
		jobs = m.beginBurst(count)
	}
	for now := time.Now(); err == nil && count > 0; count-- {
		d := &Delivery{sub: s, burst: jobs}
		if body, err = filawire.Decode(body, d); err == nil {
			d.lease = s.client.leases.add(d, now, m.resume)
			s.owner.add(d)
			// A full worker still subscribes to keep its leases, which needs a credit of 1.
			d.surplus = s.forWorker && m.resume && s.inbox.Full()
			err = s.inbox.Push(d)
		}
	}
	return err
}

// stop cancels the stream. The cancellation has no reply, so a ping that follows it gives the
// deliveries that are on their way the time to arrive.
func (s *Subscription) stop(st *stream) {
	st.cancel()
	ctx, cancel := context.WithTimeout(s.client.pool.alive, 5*time.Second)
	defer cancel()
	link.Await(ctx, st.mux.ping(nil).done)
	st.end(tanda.ErrClosed)
}

// requeue returns the buffered deliveries. If that fails, their leases expire instead.
func (s *Subscription) requeue() {
	ctx, cancel := link.Bounded(s.client.pool.alive)
	defer cancel()
	var pending []*PendingSettlement
	for _, d := range s.inbox.Drain() {
		if p, err := d.requeue(ctx); err == nil {
			pending = append(pending, p)
		}
	}
	for _, p := range pending {
		p.Wait(ctx)
	}
}
