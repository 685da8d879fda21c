package fila

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/internal/testenv"
)

type replier func(op filawire.Op, fields ...any)

func peer(t *testing.T, script func(f filawire.Frame, reply replier) bool) string {
	return testenv.Listen(t, scripted(script))
}

// scripted answers handshakes and pings, and passes other frames to script, which can cut the
// connection by returning false.
func scripted(script func(f filawire.Frame, reply replier) bool) func(net.Conn) {
	return func(c net.Conn) {
		for {
			raw, err := link.ReadFrame(c, 1<<20)
			if err != nil {
				return
			}
			f, _, _ := new(filawire.Assembler).Add(raw)
			reply := func(op filawire.Op, fields ...any) {
				c.Write(filawire.Frame{Op: op, ID: f.ID, Body: encode(fields...)}.Append(nil, 64))
			}
			switch f.Op {
			case filawire.Handshake:
				reply(filawire.HandshakeOK, handshakeReply{Version: 1, MaxFrame: 64 << 10, Capabilities: 1})
			case filawire.Ping:
				reply(filawire.Pong)
			default:
				if !script(f, reply) {
					return
				}
			}
		}
	}
}

func connect(t *testing.T, addr string, opts *Options) *Client {
	client, err := Dial(t.Context(), addr, opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(context.Background()) })
	return client
}

func deliveries(n int, length time.Duration) []Delivery {
	list := make([]Delivery, n)
	for i := range list {
		now := time.Now().Add(time.Hour) // The broker's clock may differ.
		list[i] = Delivery{ID: ID{byte(i)}, Queue: "q", LeasedAt: now, LeaseExpiresAt: now.Add(length)}
	}
	return list
}

func TestWorkerSettlesByTheHandlersResult(t *testing.T) {
	for name, test := range map[string]struct {
		handler Handler
		op      filawire.Op
		fields  []any
	}{
		"nil": {func(context.Context, *Delivery) error { return nil }, filawire.Ack, nil},
		"panic": {
			func(context.Context, *Delivery) error { panic("oops") },
			filawire.Nack, []any{"panic: oops", false},
		},
		"Goexit": {
			func(context.Context, *Delivery) error { runtime.Goexit(); return nil },
			filawire.Nack, []any{"the handler ended its goroutine without returning", false},
		},
		"own settlement": {
			func(ctx context.Context, d *Delivery) error { return d.Nack(ctx, "later") },
			filawire.Nack, []any{"later", false},
		},
		"permanent": {
			func(context.Context, *Delivery) error { return fmt.Errorf("a: %w", Permanent(errors.New("b"))) },
			filawire.Nack, []any{"tanda:reject:a: b", true, time.Duration(0)},
		},
		"invalid JSON": {
			func(_ context.Context, d *Delivery) error { return d.JSON(new(int)) },
			filawire.Nack, []any{"tanda:reject:the payload is not valid JSON", true, time.Duration(0)},
		},
		"JSON of another type": {
			func(context.Context, *Delivery) error { return (&Delivery{Payload: []byte("1.5")}).JSON(new(int)) },
			filawire.Nack, []any{"tanda:reject:the payload does not fit the type int", true, time.Duration(0)},
		},
		"text of a rejection": {
			func(context.Context, *Delivery) error { return RetryAfter(0, errors.New("tanda:reject:a")) },
			filawire.Nack, []any{" tanda:reject:a", true, time.Duration(0)},
		},
		"text of a requeue": {
			func(context.Context, *Delivery) error { return RetryAfter(0, errors.New("tanda:requeue")) },
			filawire.Nack, []any{" tanda:requeue", true, time.Duration(0)},
		},
		"another worker's cause": {
			func(context.Context, *Delivery) error { return ErrLeaseLost },
			filawire.Nack, []any{"the lease has ended", false},
		},
		"delay": {
			func(context.Context, *Delivery) error { return RetryAfter(time.Second, errors.New("busy\xff")) },
			filawire.Nack, []any{"busy?", true, time.Second},
		},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.CheckGoroutines(t)
			ctx, stop := context.WithCancel(t.Context())
			settled := make(chan filawire.Frame, 1)
			client := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
				switch f.Op {
				case filawire.Consume:
					reply(f.Op.Reply(), "consumer")
					reply(filawire.Delivery, deliveries(1, time.Minute))
				case filawire.Ack, filawire.Nack:
					settled <- f
					stop()
					reply(f.Op.Reply(), []Code{0})
				}
				return true
			}), nil)
			if err := client.Consumer().Work(ctx, "q", nil, nil); !errors.Is(err, tanda.ErrInvalid) {
				t.Fatalf("a nil handler gave %v", err)
			}
			if err := client.Consumer().Work(ctx, "q", nil, test.handler); err != nil {
				t.Fatal(err)
			}
			want := append(encode([]lease{{First: "q"}}), encode(test.fields...)...)
			if f := <-settled; f.Op != test.op || !bytes.Equal(f.Body, want) {
				t.Fatalf("sent %#x %q, want %#x %q", f.Op, f.Body, test.op, want)
			}
		})
	}
}

func TestWorkerCancelsAHandlerWhoseRenewalHasNoAnswer(t *testing.T) {
	testenv.CheckGoroutines(t)
	client := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
		switch f.Op {
		case filawire.Consume:
			reply(f.Op.Reply(), "consumer")
			reply(filawire.Delivery, deliveries(1, 2*time.Second))
		case filawire.Ack, filawire.Nack:
			t.Error("the worker settled a lost lease")
		}
		return true
	}), nil)
	ctx, stop := context.WithCancel(t.Context())
	var cause error
	err := client.Consumer().Work(ctx, "q", nil, func(ctx context.Context, _ *Delivery) error {
		<-ctx.Done()
		cause = context.Cause(ctx)
		stop()
		return cause
	})
	if err != nil || cause != ErrLeaseLost {
		t.Fatalf("error %v, cause %v", err, cause)
	}
	client.Close(ctx)
}

func TestTimeLimitReturnsAStuckJobAfterAShutdown(t *testing.T) {
	testenv.CheckGoroutines(t)
	nacked := make(chan struct{})
	client := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
		switch f.Op {
		case filawire.Consume:
			reply(f.Op.Reply(), "consumer")
			reply(filawire.Delivery, deliveries(1, time.Minute))
		case filawire.Nack:
			close(nacked)
			reply(f.Op.Reply(), []Code{0})
		}
		return true
	}), nil)
	ctx, stop := context.WithCancel(t.Context())
	opts := &WorkOptions{ShutdownTimeout: time.Nanosecond, Timeout: 100 * time.Millisecond}
	err := client.Consumer().Work(ctx, "q", opts, func(context.Context, *Delivery) error {
		stop()
		select {
		case <-nacked:
		case <-time.After(8 * time.Second):
			t.Error("the worker kept the message")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRenewalKeepsALongerExtension(t *testing.T) {
	testenv.CheckGoroutines(t)
	extensions := 0
	client := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
		switch f.Op {
		case filawire.Consume:
			reply(f.Op.Reply(), "consumer")
			reply(filawire.Delivery, deliveries(1, time.Minute))
		case filawire.Extend:
			var items []pair[lease, time.Duration]
			filawire.Decode(f.Body, &items)
			results := make([]result[time.Time], len(items))
			for i, item := range items {
				if item.Second > time.Minute {
					extensions++
				}
				if extensions > 2 {
					results[i].Status = MessageNotFound
				}
			}
			reply(f.Op.Reply(), results)
		}
		return true
	}), nil)
	ctx, stop := context.WithCancel(t.Context())
	var cause error
	opts := &WorkOptions{RenewInterval: time.Millisecond, Timeout: 8 * time.Second}
	err := client.Consumer().Work(ctx, "q", opts, func(ctx context.Context, d *Delivery) error {
		defer stop()
		_, err := d.Extend(ctx, time.Hour)
		<-ctx.Done()
		cause = context.Cause(ctx)
		return err
	})
	if err != nil || cause != ErrLeaseLost {
		t.Fatalf("error %v, cause %v", err, cause)
	}
}

func TestPriorityAndTTLLeaveTheCallersHeaders(t *testing.T) {
	headers := map[string]string{"ttl": "7"}
	m := Message{Headers: headers, Priority: 9, TTL: time.Nanosecond}
	err := m.prepare(&Options{TTLHeader: "ttl"})
	if got := fmt.Sprint(headers, m.Headers); err != nil || got != "map[ttl:7] map[tanda-priority:9 ttl:1]" {
		t.Fatal(got, err)
	}
}

func TestARefusedMessageReportsItsSize(t *testing.T) {
	producer := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
		reply(f.Op.Reply(), uint32(1), InvalidFrame, Receipt{}, uint16(0))
		return true
	}), nil).Producer()
	m := Message{Queue: "q", Payload: make([]byte, 2000)}
	_, err := producer.Enqueue(t.Context(), m)
	for _, err := range []error{err, producer.EnqueueBatch(t.Context(), []Message{m})[0].Err} {
		if text := fmt.Sprint(err); !errors.Is(err, InvalidFrame) ||
			!strings.Contains(text, "2000 bytes") || !strings.Contains(text, "limits.max_message") {
			t.Error(err)
		}
	}
}

func TestSubscriptionEndsIfTheBrokerIgnoresCredit(t *testing.T) {
	testenv.CheckGoroutines(t)
	client := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
		if f.Op == filawire.Consume {
			reply(f.Op.Reply(), "consumer")
			reply(filawire.Delivery, deliveries(3, time.Minute))
		}
		return true
	}), nil)
	sub, err := client.Consumer().Subscribe(t.Context(), "q", &SubscribeOptions{Prefetch: 2})
	if err != nil {
		t.Fatal(err)
	}
	items := 0
	for _, err = range sub.All(t.Context()) {
		items++
	}
	if items != 3 || !errors.Is(err, InvalidFrame) {
		t.Fatalf("%d items, the last with the error %v", items, err)
	}
}

func TestCloseRequeuesOnlyDeliveriesWhoseLeaseHolds(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		var requeued atomic.Int32
		client := connect(t, network.Listen(scripted(func(f filawire.Frame, reply replier) bool {
			switch f.Op {
			case filawire.Consume:
				reply(f.Op.Reply(), "consumer")
				reply(filawire.Delivery, append(deliveries(2, time.Minute), deliveries(5, time.Millisecond)[2:]...))
			case filawire.Nack:
				var count uint32
				filawire.Decode(f.Body, &count)
				requeued.Add(int32(count))
				reply(f.Op.Reply(), make([]Code, count))
			}
			return true
		})), nil)
		sub, err := client.Consumer().Subscribe(t.Context(), "q", nil)
		if err != nil {
			t.Fatal(err)
		}
		sub.Next(t.Context())
		time.Sleep(5 * time.Millisecond)
		if err := sub.Close(t.Context()); err != nil || requeued.Load() != 1 {
			t.Fatalf("requeued %d deliveries; error %v", requeued.Load(), err)
		}
	})
}

func TestBatchFitsTheBrokersSmallestLimit(t *testing.T) {
	testenv.CheckGoroutines(t)
	client := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
		var messages []Message
		_, err := filawire.Decode(f.Body, &messages) // It fails for a part of a continued body.
		if err == nil {
			reply(f.Op.Reply(), make([]result[Receipt], len(messages)), short[routeHint]{})
		}
		return err == nil
	}), nil)
	messages := make([]Message, 100)
	for i := range messages {
		messages[i] = Message{Queue: "q", Headers: map[string]string{"h": strings.Repeat("x", 3000)}}
	}
	for i, result := range client.Producer().EnqueueBatch(t.Context(), messages) {
		if result.Err != nil {
			t.Fatalf("message %d: %v", i, result.Err)
		}
	}
}

func TestCloseFailsUnansweredRequestsAtItsDeadline(t *testing.T) {
	testenv.CheckGoroutines(t)
	received := make(chan struct{}, 1)
	client := connect(t, peer(t, func(filawire.Frame, replier) bool {
		link.Notify(received)
		return true
	}), &Options{MaxInFlight: 1})
	pending, err := client.Producer().EnqueueAsync(t.Context(), Message{Queue: "q"})
	if err != nil {
		t.Fatal(err)
	}
	<-received
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := client.Producer().EnqueueAsync(ctx, Message{Queue: "q"}); err != context.DeadlineExceeded {
		t.Errorf("an enqueue beyond MaxInFlight returned %v", err)
	}
	if err := client.Close(ctx); err != context.DeadlineExceeded {
		t.Errorf("Close returned %v", err)
	}
	if _, err := pending.Wait(t.Context()); !errors.Is(err, tanda.ErrClosed) || !errors.Is(err, tanda.ErrOutcomeUnknown) {
		t.Errorf("the pending enqueue returned %v", err)
	}
}

func TestRouteHintKeepsTheOrderOfMessages(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		var stored atomic.Int32
		store := func(f filawire.Frame, reply replier, hints ...routeHint) bool {
			var messages []Message
			if filawire.Decode(f.Body, &messages); f.Op == filawire.Enqueue {
				for _, m := range messages {
					if n := stored.Add(1); uint32(n) != m.Weight {
						t.Errorf("message %d arrived as number %d", m.Weight, n)
					}
				}
				reply(f.Op.Reply(), make([]result[Receipt], len(messages)), short[routeHint]{hints})
			}
			return true
		}
		var redirected atomic.Bool
		leader := network.Listen(scripted(func(f filawire.Frame, reply replier) bool {
			redirected.Store(true)
			return store(f, reply)
		}))
		client := connect(t, network.Listen(scripted(func(f filawire.Frame, reply replier) bool {
			time.Sleep(5 * time.Millisecond) // Forwarding is slower than the direct route.
			return store(f, reply, routeHint{"q", 2, leader})
		})), nil)
		for n := uint32(1); !redirected.Load(); n++ {
			if _, err := client.Producer().EnqueueAsync(t.Context(), Message{Queue: "q", Weight: n}); err != nil || n > 5000 {
				t.Fatalf("message %d: %v", n, err)
			}
			time.Sleep(time.Millisecond)
		}
	})
}

func TestSecretsAreRedacted(t *testing.T) {
	var text bytes.Buffer
	key := NewAPIKey{Secret: "hunter2"}
	fmt.Fprintf(&text, "%v %#v %+v", key, key, Options{APIKey: key.Secret})
	slog.New(slog.NewJSONHandler(&text, nil)).Info("", "key", key)
	for addr, key := range map[string]Secret{"user:hunter2@127.0.0.1:1": "", "127.0.0.1:1": "hunter2\xff"} {
		_, err := Dial(t.Context(), addr, &Options{APIKey: key})
		if fmt.Fprintln(&text, err); !errors.Is(err, tanda.ErrInvalid) {
			t.Errorf("Dial returned %v", err)
		}
	}
	if strings.Contains(text.String(), "hunter2") {
		t.Fatal(text.String())
	}
}

func TestUnansweredRequestEndsTheConnection(t *testing.T) {
	testenv.CheckGoroutines(t)
	addr := peer(t, func(filawire.Frame, replier) bool { return true })
	client := connect(t, addr, &Options{RequestTimeout: 20 * time.Millisecond})
	_, err := client.Producer().Enqueue(t.Context(), Message{Queue: "q"})
	if !errors.Is(err, tanda.ErrOutcomeUnknown) || !strings.Contains(err.Error(), "no reply") {
		t.Fatalf("the request gave %v", err)
	}
}

func TestMissingQueueErrorsNameTheQueueAndTheRemedy(t *testing.T) {
	client := connect(t, peer(t, func(f filawire.Frame, reply replier) bool {
		if f.Op == filawire.Consume {
			reply(filawire.Error, Error{Code: QueueNotFound, Message: "CONSUME on 'default'"})
		} else if f.Op == filawire.Enqueue {
			results := []any{uint32(f.Body[3])}
			for range f.Body[3] {
				results = append(results, QueueNotFound, Receipt{})
			}
			reply(f.Op.Reply(), append(results, uint16(0))...) // There are no route hints.
		}
		return true
	}), nil)
	ctx, producer := t.Context(), client.Producer()
	_, sent := producer.Enqueue(ctx, Message{Queue: "nope"})
	pending, _ := producer.EnqueueAsync(ctx, Message{Queue: "nope"})
	_, awaited := pending.Wait(ctx)
	batch := producer.EnqueueBatch(ctx, []Message{{Queue: "other"}, {Queue: "nope"}})
	_, subscribed := client.Consumer().Subscribe(ctx, "nope", nil)
	for _, err := range []error{sent, awaited, batch[1].Err, subscribed} {
		text := fmt.Sprint(err)
		if !errors.Is(err, QueueNotFound) || !strings.Contains(text, `"nope"`) ||
			!strings.Contains(text, "EnsureQueue") {
			t.Error(err)
		}
	}
}
