package fila

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

const (
	maxNodes  = 64
	maxRoutes = 4096
	// promptDelay limits the backoff early in an outage, so that calls that wait find a node that is back.
	promptDelay = 500 * time.Millisecond
)

// pool keeps the connections to the nodes, and chooses one for each request.
type pool struct {
	link.Reconnector
	opts     Options
	upgrade  *upgrade // Nil for the addresses of Fila listeners.
	login    *link.TokenLogin[*conn]
	listener listener
	tasks    link.Group
	rotate   chan struct{} // Asks for another default node.
	// closing ends when Close begins. alive ends when no request can succeed any more.
	closing, alive   context.Context
	beginClose, kill context.CancelCauseFunc

	mu      sync.Mutex
	changed link.Cond
	addrs   []string // The seeds, then the addresses from redirects.
	nodes   map[string]*node
	open    map[link.Target]*conn
	home    *conn             // Takes the requests without a known leader. Nil while reconnecting.
	lost    error             // Why home is nil.
	leaders map[string]string // The address for each queue.
}

type node struct {
	conn    *conn         // The latest choice among the IP addresses of a name.
	dialed  chan struct{} // Closed when the latest attempt to connect in the background has ended.
	dialing bool
	failed  time.Time // When an attempt to connect last failed.
}

// listener receives the results of the requests on all connections.
type listener interface {
	answered(*conn, *batch)
	failed(*conn, []*request, error)
}

func newPool(opts Options, upgrade *upgrade) *pool {
	p := &pool{
		Reconnector: link.NewReconnector(opts.Reconnect, opts.Logger),
		opts:        opts,
		upgrade:     upgrade,
		rotate:      make(chan struct{}, 1),
		nodes:       map[string]*node{},
		open:        map[link.Target]*conn{},
		leaders:     map[string]string{},
	}
	p.login = link.NewTokenLogin[*conn](opts.Token, Unauthorized, p.Log)
	p.alive, p.kill = context.WithCancelCause(context.Background())
	p.closing, p.beginClose = context.WithCancelCause(p.alive)
	return p
}

func (p *pool) start(ctx context.Context, addrs string, l listener) error {
	p.listener = l
	for addr := range strings.SplitSeq(addrs, ",") {
		// A URL may contain a password, so the error omits the value.
		if strings.ContainsAny(addr, "@/") || p.node(strings.TrimSpace(addr)) == nil {
			return fmt.Errorf("%w: expected at most %d addresses of the form host:port, separated by commas",
				tanda.ErrInvalid, maxNodes)
		}
	}
	home, err := p.moveHome(ctx, connector{})
	if err != nil {
		p.close(ctx)
		return err
	}
	p.tasks.Go(func() { p.supervise(home) })
	return nil
}

// node returns the state of addr, or nil if addr is malformed or the pool is full.
func (p *pool) node(addr string) *node {
	if _, _, err := net.SplitHostPort(addr); err == nil && p.nodes[addr] == nil && len(p.addrs) < maxNodes {
		p.nodes[addr] = &node{dialed: make(chan struct{})}
		close(p.nodes[addr].dialed)
		p.addrs = append(p.addrs, addr)
	}
	return p.nodes[addr]
}

// supervise replaces the default connection until the client ends.
func (p *pool) supervise(home *conn) {
	move := func() error {
		c, err := p.moveHome(p.closing, connector{previous: home.target, inCluster: home.inCluster})
		if err == nil {
			home = c
		}
		return err
	}
	var lastLoss time.Time
	for p.alive.Err() == nil {
		select {
		case <-p.alive.Done():
			continue
		case <-p.rotate:
			move()
			continue
		case <-home.draining:
		case <-home.done:
		}
		// A node that ends each new connection must not cause a busy loop.
		delays := p.delays(home.isDraining() && time.Since(lastLoss) > promptDelay)
		lastLoss = time.Now()
		if err := p.Redial(p.closing, p.awaitLoss(), delays, move, isFatal); err != nil {
			link.Await(p.alive, home.done) // A draining connection may still get replies.
			p.stop(err)
		} else {
			p.Report(tanda.Connected, nil)
		}
	}
	p.Report(tanda.Closed, context.Cause(p.alive))
}

// delays returns the backoff for an outage that begins now.
func (p *pool) delays(startAtOnce bool) func(attempt int) time.Duration {
	start := time.Now()
	return func(attempt int) time.Duration {
		switch {
		case startAtOnce && attempt == 0:
			return 0
		case time.Since(start) < p.Wait:
			return link.Backoff(p.MinDelay, min(p.MaxDelay, max(p.MinDelay, promptDelay)), attempt)
		}
		return p.Delay(attempt)
	}
}

func isFatal(err error) bool {
	return errors.Is(err, Unauthorized) || errors.Is(err, UnsupportedVersion) || errors.Is(err, tanda.ErrInvalid)
}

func (p *pool) awaitLoss() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.home != nil {
		p.changed.Wait(context.Background(), &p.mu)
	}
	return p.lost
}

// moveHome finds a node that serves, beginning after r.previous.
func (p *pool) moveHome(ctx context.Context, r connector) (*conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r.addrs, r.probe = slices.Clone(p.addrs), true
	c, err := p.connect(ctx, r)
	if err == nil {
		p.home = c
		p.changed.Broadcast()
	}
	return c, err
}

// connect adds the connection that r chooses to the pool. It unlocks mu while it dials.
func (p *pool) connect(ctx context.Context, r connector) (*conn, error) {
	r.opts, r.upgrade, r.open, r.start = &p.opts, p.upgrade, maps.Clone(p.open), p.run
	p.mu.Unlock()
	c, err := p.login.Open(ctx, func(token string) (*conn, error) { return r.dial(ctx, token) })
	p.mu.Lock()
	if err != nil {
		return nil, err
	}
	// A concurrent call may have connected to the same target.
	if other := p.open[c.target]; other != nil && other != c {
		r.discard(c)
		c = other
	}
	if err := cmp.Or(context.Cause(p.alive), c.checkOpen()); err != nil {
		r.discard(c)
		return nil, err
	}
	p.open[c.target], p.nodes[c.target.Addr].conn = c, c
	p.changed.Broadcast()
	return c, nil
}

// run starts the goroutines of a connection, or closes it if the pool has closed.
func (p *pool) run(c *conn) error {
	watch := func() { link.WatchRequests(c.socket, c.done, p.opts.RequestTimeout, c.age) }
	write := func() { c.write(p.alive) }
	if p.tasks.Go(write) && p.tasks.Go(watch) && p.tasks.Go(func() { p.serve(c) }) {
		return nil
	}
	c.socket.Close()
	close(c.done)
	return context.Cause(p.alive)
}

func (p *pool) serve(c *conn) {
	cause := c.read(p.listener.answered, p.drain)
	if c.isDraining() {
		cause = errDisconnect
	}
	err := p.remove(c, cause)
	p.listener.failed(c, c.fail(err), err)
}

// drain moves new and unsent requests to other connections, while c receives its last replies.
func (p *pool) drain(c *conn) {
	err := p.remove(c, errDisconnect)
	if !p.tasks.Go(func() { c.closeAfterDrain(p.alive) }) {
		c.socket.Close()
	}
	p.listener.failed(c, c.drain(err), err)
}

// remove stops routing to c, and returns the error for its requests.
func (p *pool) remove(c *conn, cause error) error {
	err := link.Disconnected(fmt.Errorf("%s: %w", c.target.Addr, cause))
	if p.alive.Err() != nil {
		err = context.Cause(p.alive)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[c.target] == c {
		delete(p.open, c.target)
	}
	if n := p.nodes[c.target.Addr]; n.conn == c {
		n.conn = nil
	}
	if p.home == c {
		p.home, p.lost = nil, err
	}
	p.changed.Broadcast()
	return err
}

// homeAddr returns the address of the default connection, or "" during a reconnect.
func (p *pool) homeAddr() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.home == nil {
		return ""
	}
	return p.home.target.Addr
}

// route returns the connection to the queue's leader if there is one, and otherwise the default
// connection, for which it waits.
func (p *pool) route(ctx context.Context, queue string) (*conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for waiting := false; p.alive.Err() == nil; waiting = true {
		if n := p.nodes[p.leaders[queue]]; n != nil && n.conn != nil {
			return n.conn, nil
		}
		if p.home != nil {
			return p.home, nil
		}
		if !waiting {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeoutCause(ctx, p.Wait, p.lost)
			defer cancel()
		}
		if err := p.changed.Wait(ctx, &p.mu); err != nil {
			return nil, err
		}
	}
	return nil, context.Cause(p.alive)
}

// redirect records the queue's leader, and connects to it in the background. It returns a channel
// that is closed once that has succeeded or failed, or nil if it ignores addr.
func (p *pool) redirect(queue, addr string) <-chan struct{} {
	if p.upgrade != nil {
		addr = p.upgrade.host(addr) // The node forwards requests to a leader that the URL lacks.
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.node(addr)
	if n == nil {
		return nil
	}
	if len(p.leaders) >= maxRoutes {
		clear(p.leaders)
	}
	p.leaders[queue] = addr
	if n.conn != nil || n.dialing || time.Since(n.failed) < time.Second {
		return n.dialed
	}
	n.dialed = make(chan struct{})
	n.dialing = p.tasks.Go(func() {
		p.mu.Lock()
		_, err := p.connect(p.closing, connector{addrs: []string{addr}})
		if n.dialing = false; err != nil {
			n.failed = time.Now()
		}
		close(n.dialed)
		p.mu.Unlock()
		if err != nil && p.closing.Err() == nil {
			p.Log.Warn("cannot reach a queue's leader", "queue", queue, "error", err)
		}
	})
	return n.dialed
}

// leadsElsewhere reports whether the pool has a connection other than m to the queue's leader.
func (p *pool) leadsElsewhere(queue string, m *mux) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.nodes[p.leaders[queue]]
	return n != nil && n.conn != nil && n.conn.mux != m
}

// avoid directs later requests to another node. It keeps c open for the requests in flight.
func (p *pool) avoid(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.leaders, func(_, addr string) bool { return addr == c.target.Addr })
	if p.home == c {
		link.Notify(p.rotate)
	}
}

// stop fails all requests with cause.
func (p *pool) stop(cause error) {
	p.kill(cause)
	for _, c := range p.conns() {
		c.socket.Close()
	}
}

// close disconnects, and waits for all goroutines.
func (p *pool) close(ctx context.Context) {
	p.kill(tanda.ErrClosed)
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, c := range p.conns() {
		link.Notify(c.leave)
		link.Await(ctx, c.done)
	}
	p.stop(tanda.ErrClosed)
	p.tasks.Close(context.Background())
}

// conns returns the open connections. It also wakes the callers of route, so that they see a stop.
func (p *pool) conns() []*conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changed.Broadcast()
	return slices.Collect(maps.Values(p.open))
}
