package link

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"tanda.invalid/tanda"
)

// The times after which another attempt overlaps one that has no answer.
const (
	ConnectDelay = 250 * time.Millisecond // RFC 8305, section 5.
	// A password check takes time, and each overlapping attempt would be another login.
	HandshakeDelay = time.Second
)

const maxOverlaps = 3

var lookupHost = func(ctx context.Context, host string) ([]string, error) {
	return net.DefaultResolver.LookupHost(ctx, host)
}

// Target is an address as the application or the broker gave it, with one of its IP addresses.
// Both have the form host:port.
type Target struct{ Addr, IP string }

// Attempt connects to one target, or looks an address up if the target has no IP address.
type Attempt struct {
	Target
	repeat   bool
	deadline time.Time
	overlaps int         // The further attempts on this target that its silence has caused.
	accepted atomic.Bool // The node has accepted the TCP connection.
}

// Dialer finds a node that serves, with overlapping attempts on every IP address of every host.
type Dialer[C any] struct {
	Addrs []string
	// Previous is the target after which the attempts start.
	Previous Target
	// Known targets need no look-up, so they work without DNS.
	Known []Target
	// Timeout limits each attempt. The default is 10 s.
	Timeout time.Duration
	// Balanced means that a target may be a load balancer. A silent one then gets further attempts,
	// which may reach other nodes.
	Balanced bool
	Open     func(context.Context, *Attempt) (C, error)
	// Discard receives each connection that succeeds but loses.
	Discard func(C)
}

// Dial runs one round of attempts, and returns when all of them have ended.
func (d Dialer[C]) Dial(ctx context.Context) (none C, err error) {
	d.Known = slices.DeleteFunc(slices.Clone(d.Known), func(t Target) bool { return t == d.Previous })
	r := round[C]{Dialer: d, results: make(chan result[C]), failure: tanda.ErrDisconnected}
	for _, addr := range after(d.Addrs, d.Previous.Addr) {
		for _, target := range append(d.Known, Target{Addr: addr}) {
			if target.Addr == addr {
				r.waiting = append(r.waiting, &Attempt{Target: target})
			}
		}
	}
	defer r.discardLosers()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for len(r.waiting)+len(r.running) > 0 {
		switch ended := r.advance(ctx); {
		case ended == nil:
		case ended.err != nil:
			if ctx.Err() != nil {
				return none, Disconnected(context.Cause(ctx))
			}
			if fatal := r.onFailure(ended); fatal {
				return none, ended.err
			}
		case ended.IP == "":
			r.waiting = append(ended.found, r.waiting...)
		default:
			return ended.conn, nil
		}
	}
	return none, r.failure
}

// round is the state of one call of Dial.
type round[C any] struct {
	Dialer[C]
	waiting, running, notReady []*Attempt
	results                    chan result[C]
	// The attempt that came furthest has the most useful error.
	failure  error
	progress int
}

type result[C any] struct {
	*Attempt
	conn  C
	found []*Attempt
	err   error
}

// advance starts the next attempt, and waits until one has ended or another is due.
func (r *round[C]) advance(ctx context.Context) *result[C] {
	var started *Attempt
	if len(r.waiting) > 0 {
		started, r.waiting = r.waiting[0], r.waiting[1:]
		if started.deadline.IsZero() {
			started.deadline = time.Now().Add(Default(r.Timeout, 10*time.Second))
		}
		r.running = append(r.running, started)
		go r.run(ctx, started)
	}
	for _, delay := range []time.Duration{ConnectDelay, HandshakeDelay - ConnectDelay} {
		select {
		case ended := <-r.results:
			r.running = slices.DeleteFunc(r.running, func(a *Attempt) bool { return a == ended.Attempt })
			return &ended
		case <-time.After(delay):
		}
		if len(r.waiting) > 0 && !started.accepted.Load() {
			return nil
		}
	}
	// An election ends long before the attempt on a dead node does.
	if len(r.waiting) == 0 && slices.ContainsFunc(r.running, func(a *Attempt) bool { return !a.repeat }) {
		r.waiting, r.notReady = r.notReady, nil
		r.overlapSilent()
	}
	return nil
}

func (r *round[C]) overlapSilent() {
	for _, a := range r.running {
		if r.Balanced && !a.repeat && a.accepted.Load() && a.overlaps < maxOverlaps {
			a.overlaps++
			r.waiting = append(r.waiting, &Attempt{Target: a.Target, repeat: true, deadline: a.deadline})
		}
	}
}

func (r *round[C]) run(ctx context.Context, a *Attempt) {
	ctx, cancel := context.WithDeadline(ctx, a.deadline)
	defer cancel()
	ended := result[C]{Attempt: a}
	if a.IP == "" {
		ended.found, ended.err = r.resolve(ctx, a.Addr)
	} else {
		ended.conn, ended.err = r.Open(ctx, a)
	}
	r.results <- ended
}

func (r *round[C]) resolve(ctx context.Context, addr string) (found []*Attempt, err error) {
	host, port, err := net.SplitHostPort(addr)
	ips := []string{host}
	if host != "" {
		ips, err = lookupHost(ctx, host)
	}
	var targets []Target
	for _, ip := range ips {
		targets = append(targets, Target{addr, net.JoinHostPort(ip, port)})
	}
	for _, target := range after(targets, r.Previous) {
		if !slices.Contains(r.Known, target) {
			found = append(found, &Attempt{Target: target})
		}
	}
	return found, Disconnected(err)
}

func (r *round[C]) onFailure(ended *result[C]) (fatal bool) {
	progress := 0
	if errors.As(ended.err, new(interface{ Retryable() bool })) {
		progress = 2
		r.notReady = append(r.notReady, &Attempt{Target: ended.Target, repeat: true})
	} else if ended.accepted.Load() {
		progress = 1
	}
	if progress >= r.progress {
		r.failure, r.progress = ended.err, progress
	}
	return !tanda.Retryable(ended.err)
}

func (r *round[C]) discardLosers() {
	for range r.running {
		if ended := <-r.results; ended.err == nil && ended.IP != "" {
			r.Discard(ended.conn)
		}
	}
}

// after rotates items so that they end with last, if they contain it.
func after[T comparable](items []T, last T) []T {
	first := slices.Index(items, last) + 1
	return slices.Concat(items[first:], items[:first])
}
