//go:build unix

package fila

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/testenv"
)

// twoWorkers is a call of RunWorkers for the queues "a" and "b", each with one running handler.
type twoWorkers struct {
	frames chan filawire.Frame // The cancellations and settlements.
	finish chan struct{}       // Closing it lets the handlers return.
	failA  func()              // Ends the subscription of "a".
	result chan error
}

func runTwoWorkers(ctx context.Context, t *testing.T, timeout time.Duration) *twoWorkers {
	w := &twoWorkers{frames: make(chan filawire.Frame, 8), finish: make(chan struct{}), result: make(chan error, 1)}
	subscribed := make(chan replier, 1)
	client := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
		switch f.Op {
		case filawire.Consume:
			list := deliveries(1, time.Hour)
			filawire.Decode(f.Body, &list[0].Queue)
			reply(f.Op.Reply(), "consumer")
			reply(filawire.Delivery, list)
			if list[0].Queue == "a" {
				subscribed <- reply
			}
		case filawire.Ack, filawire.Nack:
			var count uint32
			filawire.Decode(f.Body, &count)
			for range count {
				w.frames <- f
			}
			reply(f.Op.Reply(), make([]Code, count))
		case filawire.Cancel:
			w.frames <- f
		}
		return true
	}), &Options{Logger: slog.New(slog.DiscardHandler)})
	started := make(chan struct{})
	handler := func(ctx context.Context, _ *Delivery) error {
		started <- struct{}{}
		select {
		case <-w.finish:
		case <-ctx.Done():
		}
		return nil
	}
	opts := WorkOptions{RenewInterval: time.Hour}
	go func() {
		w.result <- client.Consumer().RunWorkers(ctx, timeout, WorkerConfig{"a", handler, opts}, WorkerConfig{"b", handler, opts})
	}()
	<-started
	<-started
	w.failA = func() { (<-subscribed)(filawire.Error, Error{Code: QueueNotFound}) }
	return w
}

func (w *twoWorkers) expect(t *testing.T, count int, op filawire.Op) {
	t.Helper()
	for range count {
		if f := <-w.frames; f.Op != op || op == filawire.Nack && !bytes.Contains(f.Body, []byte(requeueReason)) {
			t.Fatalf("got the opcode %#x with %q, want %#x", f.Op, f.Body, op)
		}
	}
}

func TestOneSignalLetsTheHandlersFinish(t *testing.T) {
	// The signal also ends the context, which must not count as a second one.
	ctx, stop := signal.NotifyContext(t.Context(), syscall.SIGTERM)
	defer stop()
	w := runTwoWorkers(ctx, t, time.Hour)
	syscall.Kill(os.Getpid(), syscall.SIGTERM)
	w.expect(t, 2, filawire.Cancel)
	close(w.finish)
	w.expect(t, 2, filawire.Ack)
	if err := <-w.result; err != nil {
		t.Fatal(err)
	}
}

func TestASecondSignalEndsTheGracePeriod(t *testing.T) {
	w := runTwoWorkers(t.Context(), t, time.Hour)
	syscall.Kill(os.Getpid(), syscall.SIGINT)
	w.expect(t, 2, filawire.Cancel)
	time.Sleep(600 * time.Millisecond) // An earlier signal would count as a repeat.
	syscall.Kill(os.Getpid(), syscall.SIGTERM)
	w.expect(t, 2, filawire.Nack)
	if err := <-w.result; err != nil {
		t.Fatal(err)
	}
}

func TestAFailedWorkerStopsTheOthersWhileItsHandlerRuns(t *testing.T) {
	w := runTwoWorkers(t.Context(), t, time.Hour)
	w.failA()
	w.expect(t, 1, filawire.Cancel)
	close(w.finish)
	w.expect(t, 2, filawire.Ack)
	if err := <-w.result; !errors.Is(err, QueueNotFound) || !strings.Contains(err.Error(), `"a"`) {
		t.Fatal(err)
	}
}

func TestTheGracePeriodFollowsTheEndOfTheContext(t *testing.T) {
	_, unregister := signal.NotifyContext(t.Context(), os.Interrupt)
	unregister() // The first use of package signal starts a permanent goroutine.
	testenv.CheckGoroutines(t)
	ctx, stop := context.WithCancel(t.Context())
	w := runTwoWorkers(ctx, t, time.Millisecond)
	stop()
	if err := <-w.result; err != nil {
		t.Fatal(err)
	}
	for nacks := 0; nacks < 2; {
		if f := <-w.frames; f.Op == filawire.Nack {
			nacks++
		} else if f.Op == filawire.Ack {
			t.Fatal("the worker has acked the message of a cancelled handler")
		}
	}
}

func TestAWorkerThatCannotStartStopsTheOthers(t *testing.T) {
	consumer := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
		if f.Op == filawire.Consume {
			reply(f.Op.Reply(), "consumer")
		}
		return true
	}), nil).Consumer()
	valid := WorkerConfig{Queue: "a", Handler: func(context.Context, *Delivery) error { return nil }}
	for _, workers := range [][]WorkerConfig{nil, {valid, {Queue: "b"}}} {
		if err := consumer.RunWorkers(t.Context(), 0, workers...); !errors.Is(err, tanda.ErrInvalid) || errors.Is(err, context.Canceled) {
			t.Errorf("%d workers gave %v", len(workers), err)
		}
	}
}
