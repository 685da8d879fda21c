// Package link has the parts that both clients use and that know no protocol.
package link

import (
	"context"
	"sync"
	"time"
)

// Cond is a condition variable whose wait ends with a context. The caller's mutex guards it.
type Cond struct{ changed chan struct{} }

// Wait unlocks mu until the next Broadcast, or returns the cause of ctx.
func (c *Cond) Wait(ctx context.Context, mu sync.Locker) error {
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	changed := c.changed
	mu.Unlock()
	defer mu.Lock()
	return Await(ctx, changed)
}

// Broadcast wakes all waiters.
func (c *Cond) Broadcast() {
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// Group counts running tasks. Unlike a [sync.WaitGroup], it refuses tasks once it is closed.
type Group struct {
	mu     sync.Mutex
	tasks  int
	closed bool
	idle   Cond
}

// Add counts a task, or reports that the group is closed.
func (g *Group) Add() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.tasks++
	}
	return !g.closed
}

// Done ends a task.
func (g *Group) Done() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.tasks--; g.tasks == 0 {
		g.idle.Broadcast()
	}
}

// Go runs f as a task in a goroutine, or reports that the group is closed.
func (g *Group) Go(f func()) bool {
	if !g.Add() {
		return false
	}
	go func() {
		defer g.Done()
		f()
	}()
	return true
}

// Close refuses further tasks and waits for those that run.
func (g *Group) Close(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	for g.tasks > 0 {
		if err := g.idle.Wait(ctx, &g.mu); err != nil {
			return err
		}
	}
	return nil
}

// Await waits for done, or returns the cause of ctx. It prefers done if both are ready.
func Await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	default:
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Sleep waits for d, or returns the cause of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Notify signals a channel of capacity 1 without blocking.
func Notify(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
