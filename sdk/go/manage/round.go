package manage

import (
	"context"
	"errors"
	"net/http"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

const (
	// A load balancer may pass another attempt to another node, so a silent host gets a few more.
	// So does a host that closes a connection without an answer.
	maxRepeats  = 2
	repeatDelay = 2 * time.Second
)

// round tries the hosts for one request. Only the attempts of a GET overlap.
type round struct {
	hosts    *hosts
	method   string
	exchange func(context.Context, *attempt)
}

// run returns the attempt that a host has served, or else the one that failed last.
func (r round) run(ctx context.Context) *attempt {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	count := len(r.hosts.addrs)
	first := r.hosts.start()
	ended := make(chan *attempt, count+maxRepeats)
	var latest *attempt
	var started, running int
	start := func() {
		host := (first + started) % count
		latest = &attempt{host: host, hostAnswered: &r.hosts.answered[host], started: time.Now()}
		started++
		running++
		go func(a *attempt) {
			r.exchange(ctx, a)
			ended <- a
		}(latest)
	}
	mayRepeat := func() bool { return r.method == http.MethodGet && started < count+maxRepeats }
	ticker := time.NewTicker(link.ConnectDelay / 2)
	defer ticker.Stop()
	for start(); ; {
		select {
		case <-ticker.C:
			if mayRepeat() && latest.isOverdue(started >= count) {
				r.hosts.failed(latest.host)
				start()
			}
		case a := <-ended:
			running--
			hasNext := started < count || mayRepeat() && !a.responding.Load() && link.ClosedByPeer(a.err)
			if !r.movesOn(ctx, a) || !hasNext && running == 0 {
				return a
			}
			a.failed = true
			if hasNext {
				start()
			}
		}
	}
}

// movesOn records how the host has done, and reports whether another one may get the request.
func (r round) movesOn(ctx context.Context, a *attempt) bool {
	if a.status != 0 && !errors.Is(a.err, tanda.ErrDisconnected) && !isUnserved(a.err) && !isGatewayError(a.err) {
		r.hosts.worked(a.host)
		return false
	}
	if errors.Is(a.err, tanda.ErrInvalid) {
		return false
	}
	r.hosts.failed(a.host)
	return ctx.Err() == nil && !errors.Is(a.err, tanda.ErrOutcomeUnknown)
}
