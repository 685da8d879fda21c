package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"time"

	"tanda.invalid/tanda"
)

// ErrShutdown is the cause with which a worker cancels handlers that outlast its shutdown timeout.
var ErrShutdown = errors.New("the worker's shutdown timeout has passed")

// ErrNilHandler refuses a handler that would fail every message.
var ErrNilHandler = Invalid(errors.New("the handler is nil; pass a function"))

// ShutdownTimeout is the default time that running handlers get after a stop.
const ShutdownTimeout = 30 * time.Second

// Worker takes the deliveries of a subscription, and stops together with its pool of handlers.
type Worker struct {
	pool *HandlerPool
	done chan struct{}
	err  error
}

// Subscription is the part of a subscription that a worker uses.
type Subscription[T any] interface {
	Next(context.Context) (T, error)
	Close(context.Context) error
}

// StartWorker calls dispatch for each delivery, which starts a task in this or another pool.
func StartWorker[T any](pool *HandlerPool, log *slog.Logger, sub Subscription[T], dispatch func(T)) *Worker {
	w := &Worker{pool: pool, done: make(chan struct{})}
	close(pool.subscribed)
	go func() {
		defer close(w.done)
		for !pool.IsStopping() && w.err == nil {
			if item, err := sub.Next(pool.accepting); err == nil {
				dispatch(item)
			} else if !pool.IsStopping() {
				w.err = err
				if err != tanda.ErrClosed {
					log.Error("the worker has stopped", "error", err)
				}
			}
		}
		pool.stop()
		sub.Close(pool.handlers)
		pool.Close()
	}()
	return w
}

// Stopping returns a channel that is closed when the worker takes no more deliveries.
func (w *Worker) Stopping() <-chan struct{} { return w.pool.accepting.Done() }

// Done returns a channel that is closed when the last handler has returned.
func (w *Worker) Done() <-chan struct{} { return w.done }

// Shutdown waits for the handlers, and cancels them when ctx ends.
func (w *Worker) Shutdown(ctx context.Context) error {
	w.pool.stop()
	if Await(ctx, w.done) != nil {
		w.pool.abort(ErrShutdown)
		<-w.done
	}
	return w.err
}

// Run waits until ctx or the subscription ends, and then shuts the worker down.
func (w *Worker) Run(ctx context.Context, timeout time.Duration) error {
	Await(ctx, w.done)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), Default(timeout, ShutdownTimeout))
	defer cancel()
	return w.Shutdown(ctx)
}

// RunHandler calls handler in a goroutine, and logs its failure. Once ctx ends, RunHandler returns
// its cause without waiting, because a cancelled handler may return nil although its work is
// unfinished. returned is closed after the handler.
func RunHandler(ctx context.Context, log *slog.Logger, handler func() error) (returned <-chan struct{}, _ error) {
	var outcome Outcome
	done := make(chan struct{})
	go CallHandler(handler, func(o Outcome) {
		outcome = o
		close(done)
	})
	Await(ctx, done)
	if cause := context.Cause(ctx); cause != nil {
		LogCancellation(log, cause)
		return done, cause
	}
	if outcome.Err != nil {
		outcome.LogFailure(log)
	}
	return done, outcome.Err
}

// CallHandler calls handler, and passes its outcome to then. It cannot return the outcome, because
// the goroutine only runs deferred calls after [runtime.Goexit].
func CallHandler(handler func() error, then func(Outcome)) {
	outcome := Outcome{Err: errGoexit}
	defer func() {
		if v := recover(); v != nil {
			outcome.Err = Recovered(v)
		}
		then(outcome)
	}()
	outcome.Err = handler()
}

// Outcome is how a handler ended. A panic and [runtime.Goexit] are errors.
type Outcome struct{ Err error }

// LogFailure logs the error with attrs, and with the stack of a panic.
func (o Outcome) LogFailure(log *slog.Logger, attrs ...any) {
	attrs = withStack(o.Err, attrs...)
	log.With("error", Truncate(ErrorText(o.Err))).Error("the handler failed", attrs...)
}

func withStack(err error, attrs ...any) []any {
	if p, ok := errors.AsType[*panicError](err); ok {
		return append(attrs, "stack", p.stack)
	}
	return attrs
}

// Recovered converts the result of recover to an error, whose stack LogFailure logs.
func Recovered(value any) error {
	return &panicError{fmt.Sprintf("panic: %v", value), string(debug.Stack())}
}

type panicError struct{ text, stack string }

func (e *panicError) Error() string { return e.text }

// LogCancellation logs why a handler's context has ended.
func LogCancellation(log *slog.Logger, cause error, attrs ...any) {
	log.With("error", cause).Warn("the handler was cancelled", attrs...)
}

var errGoexit = errors.New("the handler ended its goroutine without returning")

// ErrorText is err.Error(), but survives a nil pointer inside err.
func ErrorText(err error) string { return fmt.Sprint(err) }

// Truncate keeps a long or malformed error text from failing a nack or filling a log.
func Truncate(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), 4096)], "?")
}
