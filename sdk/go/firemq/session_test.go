package firemq

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/firewire"
)

func feed(t *testing.T, s *session, op firewire.Op, e event) {
	f, _ := firewire.Split(encode(op, &e)[4:])
	if err := s.receive(f); err != nil {
		t.Fatal(err)
	}
}

// tryPublish needs the clock of synctest, on which only a blocked publish reaches the deadline.
func tryPublish(s *session) (*Confirmation, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	c := &Confirmation{done: make(chan struct{})}
	return c, s.publish(ctx, &publish{}, nil, c)
}

func TestEachPublishGetsItsOwnResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(1<<20, 10, slog.Default())
		var sent [4]*Confirmation
		for i := range sent {
			sent[i], _ = tryPublish(s)
		}
		feed(t, s, firewire.Return, event{Seq: 2, Code: NoRoute})
		feed(t, s, firewire.Confirm, event{Seq: 3, Nack: true, Code: ResourceError})
		feed(t, s, firewire.Confirm, event{Seq: 99, Nack: true})
		feed(t, s, firewire.Confirm, event{Upto: 2})
		s.fail(io.EOF)
		for i, want := range [][]error{{nil}, {ErrUnroutable, NoRoute}, {ErrNacked, ResourceError}, {tanda.ErrOutcomeUnknown}} {
			for _, target := range want {
				if err := sent[i].Wait(t.Context()); !errors.Is(err, target) {
					t.Errorf("publish %d gave %v, want %v", i+1, err, target)
				}
			}
		}
	})
}

func TestPublishesWaitForRoomAndDuringAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(1<<20, 1, slog.Default())
		expect := func(when string, want error) {
			if _, err := tryPublish(s); err != want {
				t.Fatalf("%s: error %v, want %v", when, err, want)
			}
		}
		expect("at first", nil)
		expect("at the limit", context.DeadlineExceeded)
		feed(t, s, firewire.Confirm, event{Seq: 1, Nack: true})
		feed(t, s, firewire.Flow, event{Pause: true})
		expect("during a pause", context.DeadlineExceeded)
		feed(t, s, firewire.Flow, event{})
		expect("afterwards", nil)
	})
}

func TestDeletionsCascadeInTheTopology(t *testing.T) {
	top := newTopology()
	for _, name := range []string{"outer", "inner"} {
		top.exchanges[name] = Exchange{Name: name, AutoDelete: true}.request()
	}
	top.exchanges["kept"] = Exchange{Name: "kept"}.request()
	for _, b := range []Binding{
		{Exchange: "outer", ToExchange: "inner"}, {Exchange: "inner", Queue: "q"}, {Exchange: "kept", Queue: "q"},
	} {
		top.bindings[bindingID(b.request())] = b.request()
	}
	top.removeQueue("q")
	if _, kept := top.exchanges["kept"]; !kept || len(top.exchanges) != 1 || len(top.bindings) != 0 {
		t.Fatalf("left %v and %v", top.exchanges, top.bindings)
	}
}
