package link

import (
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// watchSignals returns a shutdown, a function that signals it after a delay, and a channel that is
// closed once it no longer catches signals.
func watchSignals(t *testing.T) (*shutdown, func(time.Duration), <-chan struct{}) {
	s := newShutdown(t.Context(), time.Hour)
	t.Cleanup(s.endGrace)
	signals, released := make(chan os.Signal, 1), make(chan struct{})
	go func() {
		defer close(released)
		s.watch(signals)
	}()
	return s, func(delay time.Duration) {
		time.Sleep(delay)
		signals <- os.Interrupt
		synctest.Wait()
	}, released
}

func TestSignalsWithinHalfASecondCountOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, signal, released := watchSignals(t)
		for _, delay := range []time.Duration{0, 0, 499 * time.Millisecond} {
			if signal(delay); s.running.Err() == nil || s.grace.Err() != nil {
				t.Fatalf("the workers have %v, their handlers %v", s.running.Err(), s.grace.Err())
			}
		}
		if signal(time.Millisecond); s.grace.Err() == nil {
			t.Fatal("a later signal has not ended the grace period")
		}
		<-released
	})
}

func TestARepeatOfTheLastSignalCannotEndTheProcess(t *testing.T) {
	for name, end := range map[string]func(*shutdown, func(time.Duration)){
		"the workers stop": func(s *shutdown, _ func(time.Duration)) { s.endGrace() },
		"a second signal":  func(_ *shutdown, signal func(time.Duration)) { signal(time.Second) },
	} {
		synctest.Test(t, func(t *testing.T) {
			s, signal, released := watchSignals(t)
			signal(0)
			end(s, signal)
			start := time.Now()
			if <-released; time.Since(start) != 500*time.Millisecond {
				t.Errorf("after %s, signals were caught for %v", name, time.Since(start))
			}
		})
	}
}
