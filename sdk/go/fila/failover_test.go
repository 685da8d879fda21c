package fila

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/testenv"
)

func enqueue(t *testing.T, client *Client) *PendingEnqueue {
	pending, err := client.Producer().EnqueueAsync(t.Context(), Message{Queue: "q"})
	if err != nil {
		t.Fatal(err)
	}
	return pending
}

func TestAfterDisconnectRepliesAreReadAndOnlyTheCapabilityRepeatsASend(t *testing.T) {
	testenv.CheckGoroutines(t)
	for _, capabilities := range []uint32{plainBroker, resumingBroker} {
		addr, sessions := listen(t, handshakeReply{Capabilities: capabilities})
		client := connect(t, addr, &Options{Reconnect: tanda.Reconnect{MinDelay: time.Hour, MaxDelay: time.Hour}})
		old := receive(t, sessions)
		answered, first := enqueue(t, client), old.expect(filawire.Enqueue)
		unanswered, _ := enqueue(t, client), old.expect(filawire.Enqueue)
		old.send(filawire.Disconnect, 0)
		next := receive(t, sessions)
		old.confirm(first)
		if _, err := answered.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		old.Close()
		if capabilities == resumingBroker {
			next.confirm(next.expect(filawire.Enqueue))
		}
		_, err := unanswered.Wait(t.Context())
		if (err == nil) != (capabilities == resumingBroker) || err != nil && !errors.Is(err, tanda.ErrOutcomeUnknown) {
			t.Errorf("capabilities %#x: %v", capabilities, err)
		}
	}
}

func TestRepliesAfterDisconnectAreReadWithoutReconnection(t *testing.T) {
	testenv.CheckGoroutines(t)
	addr, sessions := listen(t, handshakeReply{Capabilities: plainBroker})
	client := connect(t, addr, &Options{Reconnect: tanda.Reconnect{Disabled: true}})
	s := receive(t, sessions)
	pending, f := enqueue(t, client), s.expect(filawire.Enqueue)
	s.send(filawire.Disconnect, 0)
	client.pool.awaitLoss()
	s.confirm(f)
	if _, err := pending.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestAReconnectOvertakesAFrozenNodeBehindABalancer(t *testing.T) {
	t.Parallel()
	node, sessions := listen(t, handshakeReply{NodeID: 1, Capabilities: resumingBroker})
	var accepted atomic.Int32
	balancer := testenv.Listen(t, func(c net.Conn) {
		if accepted.Add(1) == 2 {
			testenv.Ignore(c)
		} else {
			testenv.Forward(c, node)
		}
	})
	client := connect(t, balancer, nil)
	receive(t, sessions).Close()
	next := receive(t, sessions)
	pending := enqueue(t, client)
	next.confirm(next.expect(filawire.Enqueue))
	if _, err := pending.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// scriptedWorker has one slot, and a handler that returns what the test sends to results.
type scriptedWorker struct {
	*Worker
	client   *Client
	sessions <-chan *session
	consumer *consumer
	started  chan *Delivery
	results  chan error
	log      testenv.Log
}

func startScriptedWorker(t *testing.T, capabilities uint32) *scriptedWorker {
	addr, sessions := listen(t, handshakeReply{Capabilities: capabilities})
	w := &scriptedWorker{sessions: sessions, started: make(chan *Delivery, 9), results: make(chan error, 9)}
	w.client = connect(t, addr, &Options{
		Reconnect: tanda.Reconnect{MinDelay: time.Millisecond}, Logger: slog.New(slog.NewTextHandler(&w.log, nil)),
	})
	started := make(chan *Worker)
	go func() {
		opts := &WorkOptions{Concurrency: 1, RenewInterval: time.Hour}
		worker, _ := w.client.Consumer().StartWorker(t.Context(), "q", opts, w.handle)
		started <- worker
	}()
	w.consumer = receive(t, sessions).subscriber()
	w.Worker = receive(t, started)
	t.Cleanup(func() {
		w.client.Close(t.Context())
		w.Shutdown(t.Context())
	})
	return w
}

func (w *scriptedWorker) handle(ctx context.Context, d *Delivery) error {
	w.started <- d
	select {
	case err := <-w.results:
		return err
	case <-ctx.Done():
		return nil
	}
}

func TestAResubscriptionNamesItsDeliveriesAndReturnsTheSurplus(t *testing.T) {
	w := startScriptedWorker(t, resumingBroker)
	first, s := w.consumer, w.consumer.session
	first.deliver(1, 0, time.Hour)
	receive(t, w.started)
	first.interrupt()
	second := s.subscriber()
	if first.Worker == 0 || second.Worker != first.Worker || first.Epoch != 1 || second.Epoch != 2 ||
		len(second.Held) != 1 || second.Held[0] != (pair[ID, counts]{ID{1}, counts{1, 1, 0}}) {
		t.Fatalf("got %+v after %+v", second, first)
	}
	second.deliver(2, 0, time.Hour) // A Consume cannot have a credit of 0.
	requeue := s.expect(filawire.Nack)
	if !bytes.HasSuffix(requeue.Body, encode(requeueReason, new(time.Duration), first.Worker, counts{2, 1, 0})) {
		t.Fatalf("sent %q", requeue.Body)
	}
	s.reply(requeue, []Code{0})
	w.results <- nil
	ack := s.expect(filawire.Ack)
	if want := encode([]lease{{"q", ID{1}}}, first.Worker, counts{1, 1, 0}); !bytes.Equal(ack.Body, want) {
		t.Fatalf("sent %q, want %q", ack.Body, want)
	}
	s.reply(ack, []Code{0})
	second.interrupt()
	if third := s.subscriber(); third.Epoch != 3 || len(third.Held) > 0 || w.log.String() != "" {
		t.Fatalf("got %+v; log: %s", third, &w.log)
	}
}

func TestARepeatedNackOutlastsItsLeaseAndIsNoLostLease(t *testing.T) {
	w := startScriptedWorker(t, resumingBroker)
	w.consumer.deliver(1, 0, time.Hour)
	d := receive(t, w.started)
	d.lease.length.Store(0)
	w.results <- errors.New("failure")
	first := w.consumer.session.expect(filawire.Nack)
	w.consumer.session.Close()
	next := receive(t, w.sessions)
	var nack filawire.Frame
	for range 2 { // The nack names its delivery, so the subscription need not wait for its answer.
		if f := receive(t, next.frames); f.Op == filawire.Nack {
			nack = f
		} else if c := next.accept(f); len(c.Held) != 1 {
			t.Errorf("got %+v", c)
		}
	}
	next.reply(nack, []Code{MessageNotFound})
	w.Shutdown(context.Background())
	if !bytes.Equal(nack.Body, first.Body) || strings.Contains(w.log.String(), "cannot settle") {
		t.Fatalf("sent %q after %q; log: %s", nack.Body, first.Body, &w.log)
	}
}

func TestAWorkersAckOutlastsTheWaitOfOtherCalls(t *testing.T) {
	for _, capabilities := range []uint32{plainBroker, resumingBroker} {
		w := startScriptedWorker(t, capabilities)
		w.client.pool.Wait = time.Nanosecond
		w.consumer.deliver(1, 0, time.Hour)
		w.results <- nil
		s := w.consumer.session
		for range 2 {
			s.send(filawire.Error, s.expect(filawire.Ack).ID, Error{Code: NotLeader})
		}
		s.reply(s.expect(filawire.Ack), []Code{0})
	}
}

func TestAnExpiredDeliveryStartsOnlyAfterARenewal(t *testing.T) {
	// The first lease has passed on the wall clock, and the second on the monotonic clock.
	for _, times := range [][2]time.Duration{{2 * time.Hour, time.Hour}, {-time.Hour, 0}} {
		w := startScriptedWorker(t, resumingBroker)
		s := w.consumer.session
		w.consumer.deliver(1, times[0], times[1])
		s.reply(s.expect(filawire.Extend), []result[time.Time]{{Status: MessageNotFound}})
		w.Shutdown(context.Background())
		if len(w.started) > 0 {
			t.Error("the handler started", times)
		}
	}
	w := startScriptedWorker(t, plainBroker)
	s := w.consumer.session
	w.consumer.deliver(1, 2*time.Hour, time.Hour)
	s.reply(s.expect(filawire.Extend), []result[time.Time]{{Value: time.Now().Add(time.Hour)}})
	receive(t, w.started)
}
