package link

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"tanda.invalid/tanda"
)

const failuresPerReminder = 8

// Reconnector applies a client's reconnection settings.
type Reconnector struct {
	tanda.Reconnect
	Log      *slog.Logger
	reported tanda.State
}

// NewReconnector fills in the defaults.
func NewReconnector(r tanda.Reconnect, log *slog.Logger) Reconnector {
	r.MinDelay = Default(r.MinDelay, 100*time.Millisecond)
	r.MaxDelay = Default(r.MaxDelay, 5*time.Second)
	r.Wait = Default(r.Wait, 10*time.Second)
	return Reconnector{Reconnect: r, Log: Limited(cmp.Or(log, slog.Default()))}
}

// Redial calls dial after a connection has failed with cause, until dial succeeds, an error is
// fatal, or ctx ends. It waits for delay before each attempt. An error means that the client must
// close. After a success, the caller reports [tanda.Connected] once it has restored its state.
func (r *Reconnector) Redial(
	ctx context.Context, cause error, delay func(attempt int) time.Duration, dial func() error, fatal func(error) bool,
) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if r.Disabled {
		return Closed(cause)
	}
	r.Report(tanda.Reconnecting, cause)
	for attempt := 0; ; attempt++ {
		if err := Sleep(ctx, delay(attempt)); err != nil {
			return err
		}
		err := dial()
		if err == nil {
			return nil
		}
		if fatal(err) {
			return Closed(err)
		}
		if (attempt+1)%failuresPerReminder == 0 && ctx.Err() == nil {
			r.Log.Warn("still reconnecting", "attempt", attempt+1, "error", err)
		}
	}
}

// Delay returns the configured backoff.
func (r *Reconnector) Delay(attempt int) time.Duration {
	return Backoff(r.MinDelay, r.MaxDelay, attempt)
}

// Report announces a change of state. Only the goroutine that calls Redial may call it.
func (r *Reconnector) Report(state tanda.State, cause error) {
	switch {
	case state == tanda.Reconnecting:
		r.Log.Warn("reconnecting", "error", cause)
	case state == tanda.Connected:
		r.Log.Info("reconnected")
	case cause != tanda.ErrClosed: // Close is no failure.
		r.Log.Error("the client has stopped", "error", cause)
	}
	if r.OnChange != nil && state != r.reported {
		r.reported = state
		LogCallbackFailure(r.Log, "OnChange", Contain(func() { r.OnChange(state, cause) }))
	}
}

// Backoff doubles first for each attempt, up to limit, and subtracts up to a quarter as jitter.
func Backoff(first, limit time.Duration, attempt int) time.Duration {
	d := limit
	if first <= limit>>attempt {
		d = first << attempt
	}
	return d - rand.N(d/4+1)
}

// Default returns value if it is positive, and otherwise fallback.
func Default[T ~int | ~int64](value, fallback T) T {
	if value > 0 {
		return value
	}
	return fallback
}

// DefaultBound limits the requests of a shutdown.
const DefaultBound = 10 * time.Second

// Bounded gives ctx a deadline of [DefaultBound] unless it has one.
func Bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, DefaultBound)
}
