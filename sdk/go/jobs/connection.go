package jobs

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/singleflight"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
)

// connection dials at its first use, and again after a failure that ends a Fila client.
type connection struct {
	dial    func(context.Context, *fila.Options) (*fila.Client, error)
	opts    fila.Options
	alive   context.Context // Ends before close is called.
	dialing singleflight.Group
	mu      sync.Mutex // Makes close wait for a dial.
	current atomic.Pointer[fila.Client]
	ended   atomic.Bool // The client in current has stopped reconnecting.
}

func (c *connection) get(ctx context.Context) (*fila.Client, error) {
	if client := c.current.Load(); client != nil && !c.ended.Load() {
		return client, nil
	}
	return share(ctx, &c.dialing, "", c.replace)
}

// getForSend is get, but outlasts a brief outage.
func (c *connection) getForSend(ctx context.Context) (client *fila.Client, err error) {
	err = outlast(ctx, isBriefOutage, func() (err error) {
		client, err = c.get(ctx)
		return err
	})
	return client, err
}

// addr returns the address of the connected node, or "".
func (c *connection) addr() string {
	if client := c.current.Load(); client != nil {
		return connectedAddr(client)
	}
	return ""
}

func (c *connection) replace() (*fila.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.alive.Err() != nil {
		return nil, tanda.ErrClosed
	}
	if previous := c.current.Load(); previous != nil {
		if !c.ended.Load() {
			return previous, nil
		}
		c.current.Store(nil)
		previous.Close(c.alive)
	}
	c.ended.Store(false)
	opts := c.opts
	opts.Reconnect.OnChange = func(state tanda.State, _ error) {
		c.ended.Store(state == tanda.Closed)
	}
	client, err := c.dial(c.alive, &opts)
	c.current.Store(client)
	return client, err
}

func (c *connection) close(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if client := c.current.Swap(nil); client != nil {
		return client.Close(ctx)
	}
	return nil
}

// share gives concurrent callers the result of one call of f, which outlasts a caller that gives
// up.
func share[T any](
	ctx context.Context, group *singleflight.Group, key string, f func() (T, error),
) (none T, _ error) {
	select {
	case result := <-group.DoChan(key, func() (any, error) { return f() }):
		return result.Val.(T), result.Err
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}
