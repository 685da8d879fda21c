package link

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// repeatWindow is the time in which signals count once. npm and timeout deliver one stop both
// directly and through the process group.
const repeatWindow = 500 * time.Millisecond

// Stoppable is a worker that has started.
type Stoppable interface {
	Stopping() <-chan struct{}
	Shutdown(context.Context) error
}

// Runner runs several workers, and shuts them down together.
type Runner struct {
	// Timeout is the grace period. The default is [ShutdownTimeout].
	Timeout       time.Duration
	IgnoreSignals bool

	workers []func(*shutdown) error
}

// Add registers a worker. If ctx ends before the worker has started, start returns its cause.
func (r *Runner) Add(queue string, start func(ctx context.Context) (Stoppable, error)) {
	r.workers = append(r.workers, func(s *shutdown) error {
		if err := s.work(start); err != nil {
			return fmt.Errorf("the worker of %q: %w", queue, err)
		}
		return nil
	})
}

// Run runs the workers until a signal arrives, ctx ends, or one of them fails.
func (r *Runner) Run(ctx context.Context) error {
	s := newShutdown(ctx, Default(r.Timeout, ShutdownTimeout))
	defer s.endGrace()
	if !r.IgnoreSignals {
		signals := make(chan os.Signal, 2)
		signal.Notify(signals, syscall.SIGTERM, os.Interrupt)
		go s.watch(signals)
	}
	results := make(chan error)
	for _, work := range r.workers {
		go func() { results <- work(s) }()
	}
	var failures []error
	for range r.workers {
		failures = append(failures, <-results)
	}
	return errors.Join(failures...)
}

// shutdown is shared by several workers. They take messages until running ends, and cancel their
// handlers when grace ends.
type shutdown struct {
	running, grace context.Context
	stop, endGrace context.CancelFunc
}

func newShutdown(ctx context.Context, timeout time.Duration) *shutdown {
	s := new(shutdown)
	s.running, s.stop = context.WithCancel(ctx)
	s.grace, s.endGrace = context.WithCancel(context.Background())
	context.AfterFunc(s.running, func() {
		Sleep(s.grace, timeout)
		s.endGrace()
	})
	return s
}

// watch waits for two signals even if the shutdown has begun, because the first signal may also
// have ended the application's context.
func (s *shutdown) watch(signals chan os.Signal) {
	defer signal.Stop(signals)
	var counted time.Time
	// Once signals are no longer caught, a repeat would end the process.
	defer func() { time.Sleep(time.Until(counted.Add(repeatWindow))) }()
	for step := s.stop; ; {
		select {
		case <-signals:
			if time.Since(counted) >= repeatWindow {
				counted = time.Now()
				step()
				step = s.endGrace
			}
		case <-s.grace.Done():
			return
		}
	}
}

func (s *shutdown) work(start func(context.Context) (Stoppable, error)) error {
	defer s.stop()
	w, err := start(s.running)
	if err == nil {
		Await(s.running, w.Stopping())
		s.stop()
		return w.Shutdown(s.grace)
	} else if err == context.Cause(s.running) {
		return nil
	}
	return err
}
