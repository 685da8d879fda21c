package fila

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/internal/testenv"
)

// passedJobs is two deliveries that the receiver has passed to the owner, whose only slot one has.
type passedJobs struct {
	receiver, owner *Worker
	handler         context.Context
	result          chan error  // The handler returns what it receives.
	nacks           chan []byte // The body of the frame, once for each delivery.
	log             strings.Builder
}

func passTwoJobs(t *testing.T) *passedJobs {
	testenv.CheckGoroutines(t)
	p := &passedJobs{result: make(chan error), nacks: make(chan []byte, 2)}
	client := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
		switch f.Op {
		case filawire.Consume:
			if reply(f.Op.Reply(), "consumer"); bytes.Contains(f.Body, []byte("receiver")) {
				reply(filawire.Delivery, deliveries(2, time.Hour))
			}
		case filawire.Nack:
			reply(f.Op.Reply(), make([]Code, f.Body[3]))
			for range f.Body[3] {
				p.nacks <- f.Body
			}
		}
		return true
	}), &Options{Logger: slog.New(slog.NewTextHandler(&p.log, nil))})
	started := make(chan context.Context, 2)
	toOwner := route{Pool: link.NewHandlerPool(t.Context(), 1), Job: "export"}
	toOwner.Handler = func(ctx context.Context, _ *Delivery) error {
		started <- ctx
		select {
		case err := <-p.result:
			return err
		case <-ctx.Done():
			return nil
		}
	}
	start := func(queue string, pool *link.HandlerPool) *Worker {
		opts := WorkOptions{RenewInterval: time.Hour}
		w, err := client.Consumer().startRoutingWorker(t.Context(), queue, opts, pool, func(*Delivery) route { return toOwner })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { w.Shutdown(t.Context()) })
		return w
	}
	p.receiver = start("receiver", link.NewHandlerPool(t.Context(), 2))
	p.owner = start("owner", toOwner.Pool)
	p.handler = <-started
	return p
}

func (p *passedJobs) expectNack(t *testing.T, reason string) {
	t.Helper()
	if body := <-p.nacks; !bytes.Contains(body, []byte(reason)) {
		t.Fatalf("got %q, want %q", body, reason)
	}
}

func TestStoppingTheReceiverLeavesAPassedJobRunning(t *testing.T) {
	p := passTwoJobs(t)
	noGrace, cancel := context.WithCancel(t.Context())
	cancel()
	p.receiver.Shutdown(noGrace)
	p.expectNack(t, requeueReason)
	if err := context.Cause(p.handler); err != nil {
		t.Fatal(err)
	}
	p.result <- errors.New("failure")
	p.expectNack(t, "failure")
	p.owner.Shutdown(t.Context())
	if log := p.log.String(); !strings.Contains(log, "the handler failed") || !strings.Contains(log, "job=export") {
		t.Error(log)
	}
}

func TestStoppingTheOwnerGivesAPassedJobItsGracePeriod(t *testing.T) {
	p := passTwoJobs(t)
	grace, endGrace := context.WithCancel(t.Context())
	go p.owner.Shutdown(grace)
	p.expectNack(t, requeueReason)
	select {
	case <-p.handler.Done():
		t.Fatal("the handler was cancelled during the grace period")
	case <-p.owner.Done():
		t.Fatal("the owner did not wait for its handler")
	default:
	}
	endGrace()
	p.expectNack(t, requeueReason)
	<-p.owner.Done()
	if err := context.Cause(p.handler); err != ErrShutdown || p.receiver.pool.IsStopping() {
		t.Error(err)
	}
}
