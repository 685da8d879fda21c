package firemq

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"sync"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/firewire"
	"tanda.invalid/tanda/internal/link"
)

// SubscribeOptions configures a subscription. The zero value is ready to use.
type SubscribeOptions struct {
	// Prefetch limits the unsettled deliveries. The default is 100.
	Prefetch int
	// NoAck lets the broker drop each message as it sends it. Prefetch then limits the buffer,
	// whose messages are lost when the subscription is closed.
	NoAck bool
	// Exclusive excludes other consumers from the queue.
	Exclusive bool
	// Tag names the consumer in the management API.
	Tag string
	// Args has arguments such as "x-priority".
	Args Table
}

// Subscription receives a queue's messages. It survives reconnects.
type Subscription struct {
	conns  *supervisor
	header request
	inbox  *link.Inbox[*Delivery]

	mu      sync.Mutex
	session *session // The session on which the broker has accepted the subscription, or nil.
	closed  bool
}

// Subscribe returns once the broker has accepted the subscription. ctx limits only this call, and
// opts may be nil.
func (c *Client) Subscribe(ctx context.Context, queue string, opts *SubscribeOptions) (*Subscription, error) {
	opts = cmp.Or(opts, &SubscribeOptions{})
	s := &Subscription{
		conns: c.conns,
		inbox: link.NewInbox[*Delivery](opts.Prefetch),
		header: request{
			Sub: c.conns.nextSubID(), Queue: queue, NoAck: opts.NoAck, Exclusive: opts.Exclusive,
			ConsumerTag: opts.Tag, Args: maps.Clone(opts.Args),
		},
	}
	if err := c.conns.with(ctx, func(session *session) error { return s.open(ctx, session) }); err != nil {
		s.Close(ctx)
		return nil, err
	}
	return s, nil
}

// Next waits for a delivery, which counts towards the prefetch until the caller settles it. The
// error is [tanda.ErrClosed] after Close, and an [*Error] if the broker ended the subscription.
func (s *Subscription) Next(ctx context.Context) (*Delivery, error) {
	d, err := s.inbox.Next(ctx)
	if err == nil && s.header.NoAck {
		s.inbox.Release()
	}
	return d, err
}

// All iterates over the results of Next, and closes the subscription when the loop ends. An error
// is the last item; Close ends the loop without one.
func (s *Subscription) All(ctx context.Context) iter.Seq2[*Delivery, error] {
	return func(yield func(*Delivery, error) bool) {
		defer s.Close(context.WithoutCancel(ctx))
		link.All(ctx, s.Next)(yield)
	}
}

// Close cancels the subscription, and requeues the deliveries that Next has not returned. The
// others can still be settled. Close waits for the broker until ctx ends, or for 10 s if ctx has
// no deadline.
func (s *Subscription) Close(ctx context.Context) error {
	s.mu.Lock()
	session := s.session
	s.session, s.closed = nil, true
	s.end(tanda.ErrClosed)
	untaken := s.inbox.Drain()
	s.mu.Unlock()
	// The unsubscribe goes first, or the broker would send the requeued messages here again.
	var unsubscribe *call
	if session != nil {
		unsubscribe = s.unsubscribe(session)
	}
	for _, d := range untaken {
		d.Requeue()
	}
	if unsubscribe == nil {
		return nil
	}
	ctx, cancel := link.Bounded(ctx)
	defer cancel()
	if err := unsubscribe.wait(ctx); !errors.Is(err, tanda.ErrDisconnected) && !errors.Is(err, tanda.ErrClosed) {
		return err
	}
	return nil // The subscription has ended with its connection.
}

// unsubscribe never blocks. It returns nil if the session has ended.
func (s *Subscription) unsubscribe(on *session) *call {
	c := &call{op: firewire.Unsubscribe, header: request{Sub: s.header.Sub}}
	c.accepted = func(*session, *event, []byte) { on.route(s.header.Sub, nil) }
	if on.start(c) != nil {
		return nil
	}
	return c
}

func (s *Subscription) open(ctx context.Context, on *session) error {
	c := &call{op: firewire.Subscribe, header: s.conns.topology.translate(firewire.Subscribe, s.header)}
	c.header.Credit = uint32(s.inbox.Open())
	c.accepted = func(*session, *event, []byte) {
		s.mu.Lock()
		defer s.mu.Unlock()
		on.route(s.header.Sub, s)
		if s.closed {
			s.unsubscribe(on)
			return
		}
		s.session = on
		s.conns.remember(s)
		s.inbox.Start(func(n int) { on.send(firewire.Credit, &request{Sub: s.header.Sub, Credit: uint32(n)}) })
	}
	return on.call(ctx, c)
}

func (s *Subscription) deliver(d *Delivery) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	d.settled.Store(s.header.NoAck)
	if s.closed {
		d.Requeue()
		return nil
	}
	d.inbox = s.inbox
	return s.inbox.Push(d)
}

// detach keeps the deliveries of a NoAck subscription, which the broker does not send again.
func (s *Subscription) detach() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.session = nil; !s.header.NoAck {
		s.inbox.Drain()
	}
}

func (s *Subscription) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

func (s *Subscription) end(err error) {
	s.conns.forget(s)
	s.inbox.End(err)
}
