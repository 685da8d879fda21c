package firemq

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

// supervisor keeps a connection, and restores the client's state on each new one.
type supervisor struct {
	link.Reconnector
	endpoints []*endpoint
	previous  link.Target // The target of the latest connection.
	login     *link.TokenLogin[*conn]
	opts      Options
	topology  *topology
	ctx       context.Context // Ends when the client closes.
	cancel    context.CancelCauseFunc
	done      chan struct{}

	mu      sync.Mutex
	changed link.Cond
	conn    *conn // Nil from a loss until the first pass of the recovery has ended.
	lost    error // Why conn is nil.
	lastSub uint64
	subs    map[uint64]*Subscription
}

func supervise(ctx context.Context, endpoints []*endpoint, opts *Options) (s *supervisor, err error) {
	s = &supervisor{
		Reconnector: link.NewReconnector(opts.Reconnect, opts.Logger),
		endpoints:   endpoints,
		opts:        *opts,
		topology:    newTopology(),
		done:        make(chan struct{}),
		subs:        map[uint64]*Subscription{},
	}
	s.login = link.NewTokenLogin[*conn](opts.Token, AccessRefused, s.Log)
	if s.conn, err = s.dial(ctx); err != nil {
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	go s.run(s.conn)
	return s, nil
}

func (s *supervisor) dial(ctx context.Context) (*conn, error) {
	d := link.Dialer[*conn]{Previous: s.previous, Timeout: s.opts.DialTimeout, Discard: (*conn).abort}
	for _, e := range s.endpoints {
		d.Addrs = append(d.Addrs, e.addr)
	}
	c, err := s.login.Open(ctx, func(token string) (*conn, error) {
		d.Open = func(ctx context.Context, a *link.Attempt) (*conn, error) {
			return dial(ctx, a, s.endpoints[slices.Index(d.Addrs, a.Addr)], token, &s.opts, s.Log)
		}
		return d.Dial(ctx)
	})
	if err == nil {
		s.previous = c.target
	}
	return c, err
}

// with calls use with the current session, and again with the next one if use has sent nothing.
func (s *supervisor) with(ctx context.Context, use func(*session) error) error {
	for c := (*conn)(nil); ; {
		var err error
		if c, err = s.after(ctx, c); err != nil {
			return err
		}
		if err = use(c.session); err != errUnsent {
			return err
		}
	}
}

// after waits for a connection other than failed.
func (s *supervisor) after(ctx context.Context, failed *conn) (*conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for waiting := false; s.ctx.Err() == nil; waiting = true {
		if s.conn != nil && s.conn != failed {
			return s.conn, nil
		}
		if !waiting {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeoutCause(ctx, s.Wait, errUnsent)
			defer cancel()
		}
		if err := s.changed.Wait(ctx, &s.mu); err == errUnsent && s.lost != nil {
			return nil, s.lost
		} else if err != nil {
			return nil, err
		}
	}
	return nil, context.Cause(s.ctx)
}

// setConn refuses a connection after the start of close, which would not see it.
func (s *supervisor) setConn(c *conn, lost error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c != nil && s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	s.conn, s.lost = c, lost
	s.changed.Broadcast()
	return nil
}

func (s *supervisor) run(c *conn) {
	defer close(s.done)
	for {
		<-c.done
		s.setConn(nil, c.err)
		next, r, err := s.reconnect(c)
		if err != nil {
			s.cancel(err)
			break
		}
		c = next
		s.finishRecovery(c, r)
	}
	s.setConn(nil, nil) // Wakes the calls that wait for a connection.
	cause := context.Cause(s.ctx)
	failAll(c.confirms.waiting, cause)
	for _, sub := range s.subscriptions() {
		sub.end(cause)
	}
	s.Report(tanda.Closed, cause)
}

// reconnect gives callers a new connection after the first pass of its recovery.
func (s *supervisor) reconnect(old *conn) (c *conn, r *recovery, err error) {
	unconfirmed := old.confirms.waiting
	resending, stopResending := context.WithCancel(s.ctx)
	defer stopResending()
	expiry := time.AfterFunc(s.Wait, func() {
		failAll(unconfirmed, old.err)
		stopResending()
	})
	defer expiry.Stop()
	s.detach()
	err = s.Redial(s.ctx, old.err, s.Delay, func() (err error) {
		if c, err = s.dial(s.ctx); err != nil {
			return err
		}
		r = newRecovery(s.topology, c.session, old)
		if err = r.pass(s.ctx, s.subscriptions()); err == nil {
			err = s.resend(resending, c.session, unconfirmed)
		}
		if err == nil {
			err = s.setConn(c, nil)
		}
		if err != nil {
			c.abort()
			s.detach()
		}
		return err
	}, func(err error) bool { return errors.Is(err, AccessRefused) })
	return c, r, err
}

// finishRecovery restores the locked queues while callers use c.
func (s *supervisor) finishRecovery(c *conn, r *recovery) {
	switch err := r.retry(s.ctx, c.done); {
	case s.ctx.Err() != nil: // An abort would interrupt the closing handshake.
	case err != nil:
		s.Log.Warn("cannot restore a locked or missing queue", "error", err)
		c.abort()
	default:
		s.Report(tanda.Connected, nil)
	}
}

// detach drops the buffered deliveries of a failed connection, which the broker has requeued.
func (s *supervisor) detach() {
	for _, sub := range s.subscriptions() {
		sub.detach()
	}
}

// resend gives up when ctx ends, because a broker that pauses publishers still serves other calls.
func (s *supervisor) resend(ctx context.Context, session *session, unconfirmed []*Confirmation) error {
	for _, c := range unconfirmed {
		if c.resolved.Load() {
			continue
		}
		err := session.publish(ctx, s.topology.address(c.resend), c.resend.Body, c)
		if errors.Is(err, tanda.ErrInvalid) {
			c.resolve(link.Unknown(err))
		} else if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

func failAll(unconfirmed []*Confirmation, cause error) {
	for _, c := range unconfirmed {
		c.resolve(link.Unknown(cause))
	}
}

func (s *supervisor) subscriptions() []*Subscription {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.subs))
}

func (s *supervisor) nextSubID() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastSub++
	return s.lastSub
}

// remember restores sub after each reconnect, until forget.
func (s *supervisor) remember(sub *Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subs[sub.header.Sub] = sub
}

// forget also forgets an auto-delete queue that has lost its last subscription.
func (s *supervisor) forget(sub *Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.subs[sub.header.Sub] == nil {
		return
	}
	delete(s.subs, sub.header.Sub)
	queue := sub.header.Queue
	for _, other := range s.subs {
		if other.header.Queue == queue {
			return
		}
	}
	s.topology.update(func() {
		if s.topology.queues[queue].AutoDelete {
			s.topology.removeQueue(queue)
		}
	})
}

func (s *supervisor) close(ctx context.Context) (err error) {
	s.cancel(tanda.ErrClosed)
	s.mu.Lock()
	c := s.conn
	s.changed.Broadcast()
	s.mu.Unlock()
	if c != nil {
		err = c.close(ctx)
	}
	<-s.done
	return err
}
