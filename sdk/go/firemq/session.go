package firemq

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/firewire"
	"tanda.invalid/tanda/internal/link"
)

const (
	// Publishes and requests wait while the write buffer is above highWater.
	highWater = 1 << 20
	// maxBacklog is the room beyond that for frames that cannot wait, such as acks and pongs.
	maxBacklog = 64 << 20
)

// errUnsent means that a session has ended before it took a frame, so the next one may take it.
var errUnsent = fmt.Errorf("%w: the connection has ended", tanda.ErrDisconnected)

// session is the protocol state of one connection, without I/O or timers.
type session struct {
	maxFrame, maxInFlight int
	log                   *slog.Logger
	wake                  chan struct{} // Signals that flush has output.

	mu       sync.Mutex
	changed  link.Cond
	out      []byte
	lastID   uint64
	calls    map[uint64]*call
	subs     map[uint64]*Subscription
	confirms confirms
	paused   bool
	closing  bool // The client has sent close.
	err      error
}

// call is a request that awaits its reply.
type call struct {
	op     firewire.Op
	header request
	// accepted runs before the session reads the next frame, even if the caller has left.
	accepted func(s *session, reply *event, payload []byte)
	done     chan struct{}
	ticks    int // The time without a reply; see [link.WatchRequests].
	reply    event
	err      error
}

func (c *call) wait(ctx context.Context) error {
	if err := link.Await(ctx, c.done); err != nil {
		return link.Unknown(err)
	}
	return c.err
}

func newSession(maxFrame, maxInFlight int, log *slog.Logger) *session {
	return &session{
		maxFrame:    maxFrame,
		maxInFlight: maxInFlight,
		log:         log,
		wake:        make(chan struct{}, 1),
		calls:       map[uint64]*call{},
		subs:        map[uint64]*Subscription{},
	}
}

// send queues a frame that has no reply.
func (s *session) send(op firewire.Op, header any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queue(op, header, nil)
}

func (s *session) queue(op firewire.Op, header any, payload []byte) (err error) {
	if s.err != nil || s.closing {
		return errUnsent
	}
	if len(s.out) > highWater+s.maxFrame+maxBacklog {
		return fmt.Errorf("%w: the broker has not read %d bytes", tanda.ErrDisconnected, len(s.out))
	}
	if len(s.out) == 0 {
		link.Notify(s.wake)
	}
	s.out, err = firewire.Append(s.out, op, header, payload, s.maxFrame)
	return link.Invalid(err)
}

// await blocks while busy is true and the session lasts.
func (s *session) await(ctx context.Context, busy func() bool) error {
	for s.err == nil && !s.closing && ctx.Err() == nil && busy() {
		s.changed.Wait(ctx, &s.mu)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// call waits for room, sends a request and waits for its reply.
func (s *session) call(ctx context.Context, c *call) error {
	s.mu.Lock()
	err := s.await(ctx, func() bool { return len(s.out) > highWater || len(s.calls) >= s.maxInFlight })
	if err == nil {
		err = s.queueCall(c)
	}
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return c.wait(ctx)
}

// start sends a request at once.
func (s *session) start(c *call) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queueCall(c)
}

func (s *session) queueCall(c *call) error {
	s.lastID++
	c.header.ID, c.done = s.lastID, make(chan struct{})
	err := s.queue(c.op, &c.header, nil)
	if err == nil {
		s.calls[c.header.ID] = c
	}
	return err
}

// publish queues a message. It requests a confirm unless c is nil.
func (s *session) publish(ctx context.Context, header *publish, body []byte, c *Confirmation) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.await(ctx, func() bool {
		return s.paused || len(s.out) > highWater || c != nil && len(s.confirms.waiting) >= s.maxInFlight
	})
	if err != nil {
		return err
	}
	if c != nil {
		header.Seq = s.confirms.nextSeq()
	}
	if err = s.queue(firewire.Publish, header, body); err == nil && c != nil {
		s.confirms.waiting = append(s.confirms.waiting, c)
	}
	return err
}

// route directs the deliveries of a subscription ID to sub. With nil, the session requeues them.
func (s *session) route(id uint64, sub *Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sub == nil {
		delete(s.subs, id)
	} else {
		s.subs[id] = sub
	}
}

// flush exchanges the write buffer for an empty one.
func (s *session) flush(empty []byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.out
	if s.out = empty; len(out) > highWater {
		s.changed.Broadcast()
	}
	return out
}

// age implements the callback of [link.WatchRequests]. A broker may read no request during a pause,
// so the deadlines start again after it.
func (s *session) age() (oldest int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.calls {
		if c.ticks++; s.paused {
			c.ticks = 0
		}
		oldest = max(oldest, c.ticks)
	}
	return oldest
}

// receive handles a frame. An error ends the connection.
func (s *session) receive(f firewire.Frame) error {
	var e event
	switch f.Op {
	case firewire.Ping:
		s.send(firewire.Pong, nil)
		return nil
	case firewire.OK, firewire.GetOK, firewire.Error, firewire.Close, firewire.Flow,
		firewire.Confirm, firewire.Return, firewire.Deliver, firewire.Cancelled:
		if err := f.Decode(&e); err != nil {
			return err
		}
	default:
		return nil
	}
	switch {
	case f.Op == firewire.Close:
		s.send(firewire.Close, &event{Code: 200})
		return fmt.Errorf("the broker closed the connection: %s (%v)", e.Message, e.Code)
	case f.Op == firewire.Error && e.Fatal:
		return fmt.Errorf("the broker ended the connection: %s (%v)", e.Message, e.Code)
	case f.Op == firewire.Deliver || f.Op == firewire.Cancelled:
		return s.onSubscription(f, &e)
	case f.Op == firewire.OK || f.Op == firewire.GetOK || f.Op == firewire.Error:
		s.onReply(f, &e)
	default:
		s.onPublishing(f.Op, &e)
	}
	return nil
}

func (s *session) onReply(f firewire.Frame, e *event) {
	s.mu.Lock()
	c := s.calls[e.ID]
	delete(s.calls, e.ID)
	s.changed.Broadcast()
	s.mu.Unlock()
	if c == nil {
		if f.Op == firewire.Error {
			s.log.Warn("the broker refused a frame that has no reply", "error", e.err())
		}
		return
	}
	if c.reply = *e; f.Op == firewire.Error {
		c.err = e.err()
	} else if c.accepted != nil {
		c.accepted(s, e, f.Payload)
	}
	close(c.done)
}

func (s *session) onSubscription(f firewire.Frame, e *event) error {
	s.mu.Lock()
	sub := s.subs[e.Sub]
	s.mu.Unlock()
	switch {
	case f.Op == firewire.Cancelled && sub != nil:
		s.route(e.Sub, nil)
		sub.end(e.err())
	case f.Op == firewire.Deliver && sub != nil:
		return sub.deliver(newDelivery(s, e, f.Payload))
	case f.Op == firewire.Deliver:
		s.send(firewire.Nack, &settlement{Tag: e.Tag, Requeue: true})
	}
	return nil
}

func (s *session) onPublishing(op firewire.Op, e *event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case op == firewire.Flow:
		s.paused = e.Pause
	case op == firewire.Return:
		s.confirms.returned(e.Seq, fmt.Errorf("%w: %w", ErrUnroutable, e.err()))
	case e.Nack:
		s.confirms.nack(e.Seq, fmt.Errorf("%w: %w", ErrNacked, e.err()))
	default:
		s.confirms.confirm(e.Upto)
	}
	s.changed.Broadcast()
}

// finish waits for the pending confirms, and then sends close.
func (s *session) finish(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.await(ctx, func() bool { return len(s.confirms.waiting) > 0 })
	s.queue(firewire.Close, &event{Code: 200}, nil)
	s.closing = true
	s.changed.Broadcast()
	return err
}

// fail ends the session. It keeps the confirmations that the client may resend.
func (s *session) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		err = tanda.ErrClosed
	}
	s.err = err
	for _, c := range s.calls {
		c.err = link.Unknown(err)
		close(c.done)
	}
	s.calls = nil
	s.confirms.fail(link.Unknown(err))
	s.changed.Broadcast()
}
