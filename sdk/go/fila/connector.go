package fila

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

// connector chooses one connection for the pool, which is either open already or new.
type connector struct {
	addrs    []string
	previous link.Target
	// probe prefers a node that is ready.
	probe bool
	// inCluster means that the previous node belongs to a cluster.
	inCluster bool

	opts    *Options
	upgrade *upgrade
	open    map[link.Target]*conn
	// start runs the goroutines of a new connection, or closes it.
	start func(*conn) error
}

func (r connector) dial(ctx context.Context, token string) (*conn, error) {
	var probed atomic.Bool
	c, err := link.Dialer[*conn]{
		Addrs:    r.addrs,
		Previous: r.previous,
		Known:    slices.Collect(maps.Keys(r.open)),
		Timeout:  r.opts.DialTimeout,
		Balanced: r.inCluster || r.upgrade != nil,
		Discard:  r.discard,
		Open: func(ctx context.Context, a *link.Attempt) (*conn, error) {
			c, err := r.connect(ctx, a, token)
			if err == nil && r.probe {
				probed.Store(true)
				if err = c.checkReady(ctx); err != nil {
					r.discard(c)
				}
			}
			return c, err
		},
	}.Dial(ctx)
	if probed.Load() && errors.As(err, new(*Error)) && tanda.Retryable(err) {
		// A node that is not ready still reports the status of its cluster.
		r.probe = false
		return r.dial(ctx, token)
	}
	return c, err
}

func (r connector) connect(ctx context.Context, a *link.Attempt, token string) (*conn, error) {
	if c := r.open[a.Target]; c != nil && c.checkOpen() == nil {
		return c, nil
	}
	c, err := dial(ctx, a, token, r.opts, r.upgrade)
	if err != nil {
		return nil, err
	}
	return c, r.start(c)
}

func (r connector) discard(c *conn) {
	if r.open[c.target] != c {
		c.socket.Close()
	}
}
