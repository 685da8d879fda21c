package jobs

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/internal/testenv"
	"tanda.invalid/tanda/manage"
)

// serve answers requests in turn, each with "STATUS BODY". It cuts the connections of later ones.
func serve(t *testing.T, answers ...string) (*broker, *atomic.Int32) {
	requests := new(atomic.Int32)
	addr := testenv.Listen(t, func(c net.Conn) {
		http.ReadRequest(bufio.NewReader(c))
		if n := int(requests.Add(1)); n <= len(answers) {
			status, body, _ := strings.Cut(answers[n-1], " ")
			fmt.Fprintf(c, "HTTP/1.1 %s X\r\n\r\n%s", status, body)
		}
	})
	b, err := newBroker("http://"+addr, Options{})
	if err != nil {
		t.Fatal(err)
	}
	return b, requests
}

func TestSettingsAreCachedAndOutlastAnOutage(t *testing.T) {
	b, requests := serve(t, `200 {"cost_header":"price"}`)
	m := fila.Message{Queue: "q", Headers: map[string]string{costHeader: "2"}}
	check := func(wantRequests int32) {
		got, err := b.adapt(t.Context(), m)
		if got.Headers["price"] != "2" || len(got.Headers) != 1 || requests.Load() != wantRequests {
			t.Errorf("got %v and %v after %d requests", got.Headers, err, requests.Load())
		}
	}
	check(1)
	check(1)
	b.queues.cache.Store("q", cachedSettings{CostHeader: "price"})
	if _, err := b.queues.read(t.Context(), "q"); err != nil {
		t.Error(err)
	}
	check(4) // The client repeats a GET twice after its connection is cut.
}

// hold passes the connection of each request to the test, which answers it.
func hold(t *testing.T) (*broker, <-chan net.Conn) {
	requests := make(chan net.Conn, 10)
	b, err := newBroker("http://"+testenv.Listen(t, func(c net.Conn) {
		http.ReadRequest(bufio.NewReader(c))
		requests <- c
		testenv.Ignore(c)
	}), Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.close(t.Context()) })
	return b, requests
}

func TestRequestsForAQueueHaveTheirOwnTimeout(t *testing.T) {
	b, _ := hold(t)
	b.queues.timeout = time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
	defer cancel()
	_, readErr := b.queues.read(ctx, "q")
	for _, err := range []error{readErr, b.queues.create(ctx, "q")} {
		if !errors.Is(err, tanda.ErrDisconnected) || !tanda.Retryable(err) {
			t.Error(err)
		}
	}
}

func TestOldSettingsServeWhileTheyAreRefreshed(t *testing.T) {
	b, requests := hold(t)
	b.queues.cache.Store("q", cachedSettings{CostHeader: "old"})
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
	defer cancel()
	if got, err := b.queues.settings(ctx, "q"); got.CostHeader != "old" {
		t.Fatal(got, err)
	}
	c := <-requests
	fmt.Fprint(c, "HTTP/1.1 200 X\r\n\r\n", `{"cost_header":"new"}`)
	c.Close()
	for got := (manage.JobSettings{}); got.CostHeader != "new"; got, _ = b.queues.settings(ctx, "q") {
		if err := link.Sleep(ctx, time.Millisecond); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAContextLimitsTheWaitForAnotherCallersRequest(t *testing.T) {
	b, requests := hold(t)
	m := fila.Message{Queue: "q", IdempotencyKey: "k"}
	go b.adapt(t.Context(), m)
	<-requests
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := b.adapt(ctx, m); err != context.DeadlineExceeded {
		t.Fatal(err)
	}
}

func TestSettingsAndCreationOutlastAProxysErrors(t *testing.T) {
	b, _ := serve(t, "502", `404 {"error":{"code":"queue_not_found"}}`, "504", "201 {}", "200 {}")
	err := b.queues.ensure(t.Context(), "q", func() error {
		return b.queues.require(t.Context(), "q", func(manage.JobSettings) error { return nil })
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestAfterACreationNoCallSharesAReadThatBeganBeforeIt(t *testing.T) {
	b, _ := serve(t, "201 {}", "200 {}")
	b.queues.reading.DoChan("q", func() (any, error) {
		<-t.Context().Done()
		return manage.JobSettings{}, manage.QueueNotFound
	})
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
	defer cancel()
	calls := 0
	err := b.queues.ensure(ctx, "q", func() error {
		if calls++; calls == 1 {
			return fila.QueueNotFound
		}
		_, err := b.queues.read(ctx, "q")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestAnInterruptedCreationLeavesNoSendInDoubt(t *testing.T) {
	b, requests := hold(t)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-requests
		cancel()
	}()
	err := b.queues.ensure(ctx, "q", func() error { return fila.QueueNotFound })
	if !errors.Is(err, context.Canceled) || errors.Is(err, tanda.ErrOutcomeUnknown) {
		t.Fatal(err)
	}
}

func TestCallsShareACreationThatOutlastsItsFirstCaller(t *testing.T) {
	b, requests := hold(t)
	var exists atomic.Bool
	use := func() error {
		if exists.Load() {
			return nil
		}
		return fila.QueueNotFound
	}
	first, cancel := context.WithCancel(t.Context())
	results, began, refuse := make(chan error), make(chan struct{}), make(chan struct{})
	go func() { results <- b.queues.ensure(first, "q", use) }()
	creation := <-requests
	go func() { results <- b.queues.ensure(t.Context(), "q", use) }()
	go func() { // This call gets its refusal only after the creation.
		wait := sync.OnceFunc(func() { close(began); <-refuse })
		results <- b.queues.ensure(t.Context(), "q", func() error { defer wait(); return use() })
	}()
	<-began
	cancel()
	if err := <-results; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	exists.Store(true)
	fmt.Fprint(creation, "HTTP/1.1 201 X\r\n\r\n{}")
	creation.Close()
	second := <-results
	close(refuse)
	if err := errors.Join(second, <-results); err != nil || len(requests) > 0 {
		t.Errorf("%d further requests; error %v", len(requests), err)
	}
}

func TestTheFirstSendOutlastsAProxysErrors(t *testing.T) {
	b, _ := serve(t, "502", "503", `401 {"error":{"code":"unauthorized"}}`)
	if _, err := b.send(t.Context(), fila.Message{Queue: "q"}); !errors.Is(err, fila.Unauthorized) {
		t.Fatal(err)
	}
}

func TestTheFirstSendOutlastsClosedConnections(t *testing.T) {
	var connections atomic.Int32
	b, _ := newBroker("http://"+testenv.Listen(t, func(c net.Conn) {
		switch connections.Add(1) {
		case 1:
			c.(*net.TCPConn).SetLinger(0) // The client gets a reset.
		case 2:
			http.ReadRequest(bufio.NewReader(c))
		default:
			http.ReadRequest(bufio.NewReader(c))
			fmt.Fprint(c, "HTTP/1.1 401 X\r\n\r\n")
		}
	}), Options{})
	if _, err := b.send(t.Context(), fila.Message{Queue: "q"}); !errors.Is(err, fila.Unauthorized) {
		t.Fatal(err)
	}
}

func TestCloseEndsTheHTTPConnections(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		var closed atomic.Bool
		b, _ := newBroker("http://"+network.Listen(func(c net.Conn) {
			http.ReadRequest(bufio.NewReader(c))
			fmt.Fprint(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
			testenv.Ignore(c)
			closed.Store(true)
		}), Options{})
		_, err := b.queues.read(t.Context(), "q")
		b.close(t.Context())
		if synctest.Wait(); err != nil || !closed.Load() {
			t.Errorf("closed: %v; error %v", closed.Load(), err)
		}
	})
}

func TestASendNeedsTheRouteOfTheSettings(t *testing.T) {
	b, _ := serve(t, `404 {"error":{"code":"not_found"}}`)
	_, err := b.adapt(t.Context(), fila.Message{Queue: "q"})
	if !strings.Contains(fmt.Sprint(err), "upgrade the broker") {
		t.Error(err)
	}
}

func TestAnIgnoredUniqueKeyNamesAllItsSettings(t *testing.T) {
	m := fila.Message{Queue: "q", Headers: map[string]string{uniqueHeader: "k"}}
	_, err := headersFor(m, manage.JobSettings{})
	for _, want := range []string{
		`ordering-key: ["header:tanda-unique"]`, "missing-ordering-key: unordered", "debounce: 0",
		"dead-letter queue are empty", "new queue",
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q is missing in: %v", want, err)
		}
	}
}

func TestAQueueThatLosesFailedJobsIsRefusedUntilItIsChanged(t *testing.T) {
	b, requests := serve(t, `200 {"loses_failed_jobs":true}`, "200 {}")
	_, err := b.adapt(t.Context(), fila.Message{Queue: "q"})
	if !strings.Contains(fmt.Sprint(err), "tanda queue update q --dead-letter-queue true") {
		t.Error(err)
	}
	for range 2 {
		if _, err := b.adapt(t.Context(), fila.Message{Queue: "q"}); err != nil || requests.Load() != 2 {
			t.Error(err, requests.Load())
		}
	}
}

func TestTheFakeKeepsTheScheduleOfAnotherTenantOrJob(t *testing.T) {
	store := &fakeSchedules{jobs: map[string]fila.Message{}}
	for _, test := range []struct {
		job, tenant string
		isTaken     bool
	}{
		{"summary", "", false}, {"report", "acme", false},
		{"report", "globex", true}, {"report", "", true}, {"backup", "acme", true},
	} {
		job := fila.Message{Queue: "q", FairnessKey: test.tenant, Headers: map[string]string{NameHeader: test.job}}
		err := store.put(t.Context(), schedule{name: "daily", job: job, jobNames: []string{test.job, "summary"}})
		if errors.Is(err, manage.ScheduleTaken) != test.isTaken {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
