package manage

import (
	"context"
	"io"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"tanda.invalid/tanda/internal/link"
)

// attempt is a request to one host.
type attempt struct {
	host         int
	hostAnswered *atomic.Pointer[time.Time] // All attempts on the host share it.
	started      time.Time
	connected    atomic.Pointer[time.Time] // Nil while the attempt waits for a connection.
	responding   atomic.Bool
	failed       bool // The round has moved on from it.

	status int
	body   []byte
	// protocol is the one to upgrade to, or "". The status 101 then sets socket.
	protocol string
	socket   io.ReadWriteCloser
	err      error // It is also set for a status of 300 or above.
}

// track returns the request's context, which records its progress, and ends once it has waited for
// timeout.
func (a *attempt) track(ctx context.Context, timeout time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		// net/http asks for another connection only if the request has had no effect.
		GetConn: func(string) { a.connected.Store(nil) },
		GotConn: func(httptrace.GotConnInfo) { a.connected.Store(new(time.Now())) },
		GotFirstResponseByte: func() {
			a.responding.Store(true)
			a.hostAnswered.Store(new(time.Now()))
		},
	}))
	go func() {
		for left := timeout; left > 0 && link.Sleep(ctx, left) == nil; {
			left = timeout - a.waited()
		}
		cancel(context.DeadlineExceeded)
	}()
	return ctx, func() { cancel(nil) }
}

func (a *attempt) isConnected() bool { return a.connected.Load() != nil }

// waited returns the time since the attempt got its connection. Until then, each response of the
// host restarts the count, so that a long queue for the connections is not taken for a silent host.
func (a *attempt) waited() time.Duration {
	if connected := a.connected.Load(); connected != nil {
		return time.Since(*connected)
	}
	if answered := a.hostAnswered.Load(); answered != nil && answered.After(a.started) {
		return time.Since(*answered)
	}
	return time.Since(a.started)
}

func (a *attempt) isOverdue(wouldRepeat bool) bool {
	switch waited := a.waited(); {
	case a.responding.Load() && !a.failed:
		return false
	case wouldRepeat:
		return waited >= repeatDelay
	case a.isConnected():
		return waited >= link.HandshakeDelay
	default:
		return waited >= link.ConnectDelay
	}
}
