package link

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

const (
	logBurst  = 10
	logWindow = time.Minute
)

// limitedHandler passes on each message at most logBurst times in logWindow, and the excess at the
// debug level. Messages must be constants. A panic of the application's handler goes no further.
type limitedHandler struct {
	slog.Handler
	mu      *sync.Mutex
	windows map[string]window
}

type window struct {
	ends  time.Time
	count int
}

// Limited limits how often a logger repeats each message.
func Limited(log *slog.Logger) *slog.Logger {
	return slog.New(limitedHandler{log.Handler(), new(sync.Mutex), map[string]window{}})
}

// Enabled leaves the decision to Handle, which may change the level.
func (limitedHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h limitedHandler) Handle(ctx context.Context, r slog.Record) error {
	r = r.Clone()
	h.mu.Lock()
	w := h.windows[r.Message]
	if !r.Time.Before(w.ends) {
		if w.count > logBurst {
			r.Add("omitted", w.count-logBurst)
		}
		w = window{ends: r.Time.Add(logWindow)}
	}
	w.count++
	h.windows[r.Message] = w
	h.mu.Unlock()
	if w.count == logBurst {
		r.Add("note", "similar lines are omitted for up to a minute")
	} else if w.count > logBurst {
		r.Level = slog.LevelDebug
	}
	var err error
	failure := Contain(func() {
		if h.Handler.Enabled(ctx, r.Level) {
			err = h.Handler.Handle(ctx, r)
		}
	})
	if failure != nil && w.count <= logBurst {
		fmt.Fprintf(os.Stderr, "tanda: %s (the logger failed: %q)\n", r.Message, failure)
	}
	return err
}

func (h limitedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	// After a failure, the records only lack these attributes.
	Contain(func() { h.Handler = h.Handler.WithAttrs(attrs) })
	return h
}
