package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"
)

// ErrShutdown is the cause with which a worker cancels handlers that outlast its shutdown timeout.
var ErrShutdown = errors.New("the worker's shutdown timeout has passed")

// Work runs handle in a goroutine for each result of next. When next fails or ctx ends, it calls
// stop and waits for the goroutines, whose context it cancels after timeout.
func Work[T any](ctx context.Context, timeout time.Duration,
	next func(context.Context) (T, error), handle func(context.Context, T), stop func(context.Context),
) error {
	handlers, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abort(nil)
	var running sync.WaitGroup
	for {
		item, err := next(ctx)
		if err != nil {
			if ctx.Err() != nil {
				err = nil
			}
			defer time.AfterFunc(Default(timeout, 30*time.Second), func() { abort(ErrShutdown) }).Stop()
			stop(handlers)
			running.Wait()
			return err
		}
		running.Add(1)
		go func() {
			defer running.Done()
			handle(handlers, item)
		}()
	}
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
