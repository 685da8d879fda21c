package jobs

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

// watches opens the one connection that serves all watches of a client, at its first use and after
// a failure.
type watches struct {
	api     *manage.Client
	alive   context.Context
	dialing singleflight.Group
	current atomic.Pointer[watchConn]
	// Only replace uses this count of the connections since the broker last answered a watch.
	failures int
}

// follow passes a job's reports to yield. It returns nil once yield returns false, and otherwise
// why the watch or its connection has ended.
func (w *watches) follow(ctx context.Context, job trackedJob, yield func(Report) bool) (err error) {
	conn := w.current.Load()
	if conn.needsReplacement() {
		if conn, err = share(ctx, &w.dialing, "", w.replace); err != nil {
			return err
		}
	}
	return conn.follow(ctx, job, yield)
}

// replace turns a failed dial into a failed connection. All watches get its error during the
// backoff, so their number does not multiply the dials.
func (w *watches) replace() (*watchConn, error) {
	previous := w.current.Load()
	if !previous.needsReplacement() {
		return previous, nil
	} else if previous != nil && previous.hasAnswered.Load() {
		w.failures = 0
	}
	conn := newWatchConn(w.alive)
	socket, err := upgradeRoute(w.alive, w.api, "reports", "tanda-reports")
	conn.keptUntil = time.Now().Add(link.Backoff(20*time.Millisecond, 2*time.Second, w.failures))
	w.failures++
	if err != nil {
		conn.fail(err)
	} else {
		conn.start(socket)
	}
	w.current.Store(conn)
	return conn, nil
}
