package firemq

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/firewire"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/internal/testenv"
)

func encode(op firewire.Op, header any) []byte {
	raw, err := firewire.Append(nil, op, header, nil, 1<<20)
	if err != nil {
		panic(err)
	}
	return raw
}

// connect dials a peer that accepts every request, and then passes each frame to script. The script
// can cut the connection by returning false.
func connect(t *testing.T, opts *Options, script func(c net.Conn, f firewire.Frame) bool) *Client {
	testenv.CheckGoroutines(t)
	addr := testenv.Listen(t, func(c net.Conn) {
		c.Read(make([]byte, len("FMQ1")))
		for {
			raw, err := link.ReadFrame(c, 1<<20)
			f, _ := firewire.Split(raw)
			var e event
			switch f.Decode(&e); {
			case err != nil || f.Op == firewire.Close:
				return
			case f.Op == firewire.Hello:
				c.Write(encode(firewire.Welcome, &welcome{Version: 1}))
			case e.ID != 0 && f.Op != firewire.Get:
				c.Write(encode(firewire.OK, &event{ID: e.ID}))
			}
			if !script(c, f) {
				return
			}
		}
	})
	client, err := Dial(t.Context(), "fire://"+addr, opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(context.Background()) })
	return client
}

func TestWorkerSettlesByTheHandlersResult(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	settled := make(chan string, 3)
	client := connect(t, nil, func(c net.Conn, f firewire.Frame) bool {
		var s settlement
		switch f.Decode(&s); f.Op {
		case firewire.Subscribe, firewire.Credit:
			if tag := len(settled); tag < 3 {
				c.Write(encode(firewire.Deliver, &event{Sub: 1, Tag: uint64(tag + 1), Key: fmt.Sprint(tag)}))
			}
		case firewire.Ack, firewire.Nack:
			if settled <- fmt.Sprint(f.Op == firewire.Ack, s.Requeue); len(settled) == 3 {
				stop()
			}
		}
		return true
	})
	err := client.Work(ctx, "q", &WorkOptions{Concurrency: 1}, func(_ context.Context, d *Delivery) error {
		if d.Key == "2" {
			panic("oops")
		}
		return map[string]error{"1": fmt.Errorf("wrapped: %w", ErrReject)}[d.Key]
	})
	if got := <-settled + ", " + <-settled + ", " + <-settled; err != nil || got != "true false, false false, false true" {
		t.Fatalf("acked and requeued: %s; error %v", got, err)
	}
}

func TestAbandonedGetRequeuesItsMessage(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	abandoned, requeued := make(chan struct{}), make(chan settlement, 1)
	client := connect(t, nil, func(c net.Conn, f firewire.Frame) bool {
		var s settlement
		switch f.Decode(&s); f.Op {
		case firewire.Get:
			cancel()
			<-abandoned
			c.Write(encode(firewire.GetOK, &event{ID: 1, Tag: 7}))
		case firewire.Nack:
			requeued <- s
		}
		return true
	})
	_, err := client.Get(ctx, "q")
	close(abandoned)
	if s := <-requeued; !errors.Is(err, context.Canceled) || s != (settlement{Tag: 7, Requeue: true}) {
		t.Fatalf("sent %+v; error %v", s, err)
	}
}

func TestCloseDuringAReconnect(t *testing.T) {
	states := make(chan tanda.State, 2)
	client := connect(t, &Options{Resend: true, Reconnect: tanda.Reconnect{
		MinDelay: time.Hour, MaxDelay: time.Hour,
		OnChange: func(state tanda.State, _ error) { states <- state },
	}}, func(_ net.Conn, f firewire.Frame) bool { return f.Op != firewire.Publish })
	confirmation, err := client.PublishAsync(t.Context(), Message{})
	if state := <-states; err != nil || state != tanda.Reconnecting {
		t.Fatalf("state %s, error %v", state, err)
	}
	if err, state := client.Close(t.Context()), <-states; err != nil || state != tanda.Closed {
		t.Fatalf("state %s, error %v", state, err)
	}
	if err := confirmation.Wait(t.Context()); !errors.Is(err, tanda.ErrOutcomeUnknown) {
		t.Fatalf("the unconfirmed publish gave %v", err)
	}
}

func TestRefusalOfAResentMessageHasAnUnknownOutcome(t *testing.T) {
	var cut atomic.Bool
	client := connect(t, &Options{Resend: true}, func(c net.Conn, f firewire.Frame) bool {
		if f.Op == firewire.Publish && cut.Load() {
			c.Write(encode(firewire.Confirm, &event{Seq: 1, Nack: true, Code: PreconditionFailed}))
		}
		return f.Op != firewire.Publish || cut.Swap(true)
	})
	if err := client.Publish(t.Context(), Message{}); !errors.Is(err, ErrNacked) || !errors.Is(err, tanda.ErrOutcomeUnknown) {
		t.Fatalf("the publish gave %v", err)
	}
}

func TestPausedResendDoesNotBlockTheReconnect(t *testing.T) {
	var cut atomic.Bool
	states := make(chan tanda.State, 3)
	client := connect(t, &Options{Resend: true, Reconnect: tanda.Reconnect{
		MinDelay: time.Millisecond, Wait: 200 * time.Millisecond,
		OnChange: func(state tanda.State, _ error) { states <- state },
	}}, func(c net.Conn, f firewire.Frame) bool {
		if f.Op == firewire.Hello && cut.Load() {
			c.Write(encode(firewire.Flow, &event{Pause: true}))
		}
		return f.Op != firewire.Publish || cut.Swap(true)
	})
	// The reply to the restored declaration follows the pause.
	client.DeclareExchange(t.Context(), Exchange{Name: "e"})
	if err := client.Publish(t.Context(), Message{}); !errors.Is(err, tanda.ErrOutcomeUnknown) {
		t.Errorf("the publish gave %v", err)
	}
	<-states
	select {
	case <-states:
	case <-time.After(time.Minute):
	}
	if _, err := client.PurgeQueue(t.Context(), "q"); err != nil {
		t.Fatalf("a request during the pause gave %v", err)
	}
}

func TestUnansweredRequestEndsTheConnection(t *testing.T) {
	client := connect(t, &Options{RequestTimeout: 20 * time.Millisecond}, func(net.Conn, firewire.Frame) bool { return true })
	if _, err := client.Get(t.Context(), "q"); !errors.Is(err, tanda.ErrOutcomeUnknown) || !strings.Contains(err.Error(), "no reply") {
		t.Fatalf("the request gave %v", err)
	}
}

func TestPauseRestartsTheDeadlines(t *testing.T) {
	s := newSession(1<<20, 1, nil)
	s.start(&call{op: firewire.Get})
	for _, want := range []int{1, 2, 0, 0, 1} {
		s.onPublishing(firewire.Flow, &event{Pause: want == 0})
		if got := s.age(); got != want {
			t.Fatalf("the age is %d, want %d", got, want)
		}
	}
}

func TestURLListsHosts(t *testing.T) {
	e, err := parseHosts("fire://u:a,b@h:1,[::1]/x,y", &Options{})
	if err != nil || fmt.Sprintln(e[0].addr, e[1].addr, e[1].hello.Auth.Password, e[1].hello.Vhost) != "h:1 [::1]:5673 a,b x,y\n" {
		t.Fatalf("got %v, %v", e, err)
	}
}

func TestURLs(t *testing.T) {
	for url, want := range map[string]string{
		"fire://h":                    "h:5673 false   guest guest",
		"fires://u:p%40@[::1]/a%2Fb":  "[::1]:5674 true  a/b u p@",
		"ws://h/?vhost=dev":           "h:15672 false http://h:15672/fire dev guest guest",
		"wss://u:@h:1/proxy/fire?x=1": "h:1 true http://h:1/proxy/fire  u ",
	} {
		e, err := parseEndpoint(url, &Options{})
		if err != nil {
			t.Fatal(err)
		}
		auth := e.hello.Auth
		if got := fmt.Sprintln(e.addr, e.tls != nil, e.webSocket, e.hello.Vhost, auth.User, auth.Password); got != want+"\n" {
			t.Errorf("%s gave %q, want %q", url, got, want)
		}
	}
	for _, url := range []string{
		"amqp://u:hunter2@h", "fire://u:hunter2%@h", "fire://u:hunter2", "fire://u:1/hunter2@h", "u:hunter2@h", "fire://",
		"fire://u:hunter2@h?vhost=dev", "fire://h,/v", "fire://a,fire://b",
	} {
		if _, err := parseHosts(url, &Options{}); !errors.Is(err, tanda.ErrInvalid) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s gave %v", url, err)
		}
	}
	if _, err := parseEndpoint("fire://h", &Options{TLS: &tls.Config{}}); !errors.Is(err, tanda.ErrInvalid) {
		t.Errorf("TLS options without TLS gave %v", err)
	}
}
