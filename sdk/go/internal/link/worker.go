package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"
)

// ErrShutdown is the cause with which a worker cancels handlers that outlast its shutdown timeout.
var ErrShutdown = errors.New("the worker's shutdown timeout has passed")

// Worker runs a goroutine for each delivery of a subscription.
type Worker struct {
	stop  context.CancelFunc
	abort context.CancelCauseFunc
	done  chan struct{}
	err   error
}

// Subscription is the part of a subscription that a worker uses.
type Subscription[T any] interface {
	Next(context.Context) (T, error)
	Close(context.Context) error
}

// StartWorker gives the handlers the values of ctx, but not its cancellation. Their channel is
// closed when the worker takes no more deliveries.
func StartWorker[T any](ctx context.Context, sub Subscription[T], handle func(context.Context, <-chan struct{}, T)) *Worker {
	handlers, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	receiving, stop := context.WithCancel(handlers)
	w := &Worker{stop: stop, abort: abort, done: make(chan struct{})}
	go func() {
		defer close(w.done)
		defer abort(nil)
		var running Group
		for receiving.Err() == nil && w.err == nil {
			if item, err := sub.Next(receiving); err == nil {
				running.Go(func() { handle(handlers, receiving.Done(), item) })
			} else if receiving.Err() == nil {
				w.err = err
			}
		}
		stop()
		sub.Close(handlers)
		running.Close(context.Background())
	}()
	return w
}

// Done returns a channel that is closed when the last handler has returned.
func (w *Worker) Done() <-chan struct{} { return w.done }

// Shutdown waits for the handlers, and cancels them when ctx ends.
func (w *Worker) Shutdown(ctx context.Context) error {
	w.stop()
	if Await(ctx, w.done) != nil {
		w.abort(ErrShutdown)
		<-w.done
	}
	return w.err
}

// Run waits until ctx or the subscription ends, and then shuts the worker down.
func (w *Worker) Run(ctx context.Context, timeout time.Duration) error {
	Await(ctx, w.done)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), Default(timeout, 30*time.Second))
	defer cancel()
	return w.Shutdown(ctx)
}

// Recover calls handler and turns its panic into an error.
func Recover(log *slog.Logger, handler func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			log.Error("handler panicked", "panic", v, "stack", string(debug.Stack()))
			err = fmt.Errorf("panic: %v", v)
		}
	}()
	return handler()
}
