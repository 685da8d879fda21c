package firemq

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestLockIsRetriedUntilTheBrokerHasNoticedTheOldConnection(t *testing.T) {
	for paused, wait := range map[bool]time.Duration{false: 75 * time.Second, true: 105 * time.Second} {
		r := newRecovery(newTopology(), nil, &conn{heartbeat: 30 * time.Second, session: &session{paused: paused}})
		r.locked = map[string]bool{}
		locked := &Error{Code: ResourceLocked}
		if final, err := r.classify("q", locked); final != nil || err != nil || !r.locked["q"] || r.lockWait != wait {
			t.Fatalf("a new lock gave %v and %v, with a wait of %v", final, err, r.lockWait)
		}
		r.started = r.started.Add(-wait)
		if final, _ := r.classify("q", locked); !errors.Is(final, ResourceLocked) || !strings.Contains(final.Error(), "another client") {
			t.Fatalf("an old lock gave %v", final)
		}
	}
}

func TestMissingQueueIsRetriedOnce(t *testing.T) {
	r := newRecovery(newTopology(), nil, &conn{session: &session{}})
	for _, retried := range []bool{true, false} {
		r.locked = map[string]bool{}
		if final, _ := r.classify("q", &Error{Code: NotFound}); (final == nil) != retried || r.locked["q"] != retried {
			t.Fatalf("got %v; want a retry: %v", final, retried)
		}
	}
}
