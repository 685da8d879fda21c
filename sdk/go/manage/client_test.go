package manage

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/testenv"
)

// A new field in one of these released structs would break the unkeyed literals of applications.
var (
	_ = Filter{"", nil, nil, "", ""}
	_ = RemoveOptions{0, 0, false}
	_ = MessageInfo{"", "", nil, History{}}
)

// serve answers requests in turn, each with "STATUS BODY". It cuts the connections of later ones.
func serve(t *testing.T, answers ...string) (*Client, <-chan string) {
	testenv.CheckGoroutines(t)
	requests := make(chan string, 10)
	addr := testenv.Listen(t, func(c net.Conn) {
		r, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return
		}
		body, _ := io.ReadAll(r.Body)
		if requests <- fmt.Sprintf("%s %s %s", r.Method, r.RequestURI, body); len(requests) <= len(answers) {
			status, text, _ := strings.Cut(answers[len(requests)-1], " ")
			fmt.Fprintf(c, "HTTP/1.1 %s X\r\nLocation: /\r\n\r\n%s", status, text)
		}
	})
	client, err := New("http://"+addr+"/mq/", &Options{VHost: "/", APIKey: "hunter2"})
	if err != nil || strings.Contains(fmt.Sprintf("%+v", client), "hunter2") {
		t.Fatal(client, err)
	}
	return client, requests
}

func TestDurationsAreSentAsMilliseconds(t *testing.T) {
	client, requests := serve(t, "201 {}", "204")
	settings := Settings{"expires": time.Hour, "throttles": []Settings{{"window_ms": time.Second}}, "ttl-header": nil}
	_, err := client.EnsureQueue(t.Context(), "q", settings)
	if err := errors.Join(err, client.PauseKey(t.Context(), "q", "", time.Nanosecond)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`{"expires":3600000,"priority-header":"tanda-priority","throttles":[{"window_ms":1000}],"ttl-header":null}`,
		`PUT /mq/api/queues/%2F/q/pause {"fairness_key":"","duration_ms":1}`,
	} {
		if got := <-requests; !strings.HasSuffix(got, want) {
			t.Errorf("sent %s, want %s", got, want)
		}
	}
}

func TestShowDecodesPayloadsAndTimes(t *testing.T) {
	for encoding, payload := range map[string]string{"base64": "\xff", "string": "/w=="} {
		client, _ := serve(t, `200 {"id":"i","queue":"q","history":{"since_ms":1,"events":[{"at_ms":2,"event":"nacked"}]},
			"message":{"payload":"/w==","payload_encoding":"`+encoding+`","enqueued_at_ms":3,"due_at_ms":null}}`)
		want := MessageInfo{
			ID: "i", Queue: "q", Message: &Message{Payload: []byte(payload), EnqueuedAt: time.UnixMilli(3)},
			History: History{Since: time.UnixMilli(1), Events: []Event{{At: time.UnixMilli(2), Kind: "nacked"}}},
		}
		if got, err := client.Show(t.Context(), "q", ByID("i")); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v with %+v, error %v", got, got.Message, err)
		}
	}
}

func TestFailuresMatchTheirErrors(t *testing.T) {
	const running = `201 {"id":"1","state":"running"}`
	for i, test := range []struct {
		want    error
		answers []string
	}{
		{QueueNotFound, []string{`404 {"error":{"code":"queue_not_found"}}`}},
		{Code("bad_request"), []string{`400 {"error":"bad_request","reason":"no"}`}},
		{Code(""), []string{"200 <html>"}},
		{Code(""), []string{"307"}},
		{tanda.ErrDisconnected, []string{"200 " + strings.Repeat(" ", maxResponse+1)}},
		{tanda.ErrOutcomeUnknown, nil},
		{tanda.ErrOutcomeUnknown, []string{running}},
		{tanda.ErrOutcomeUnknown, []string{`503 {"error":{"code":"outcome_unknown"}}`}},
		{RemovalFailed, []string{running, `200 {"state":"failed"}`}},
	} {
		client, _ := serve(t, test.answers...)
		if _, err := client.Remove(t.Context(), "q", Filter{State: "ready"}, nil); !errors.Is(err, test.want) {
			t.Errorf("case %d: got %v, want %q", i, err, test.want)
		}
	}
}

func TestOnlyARequestWithoutEffectMovesToTheNextHost(t *testing.T) {
	for answer, moves := range map[string]bool{"no_quorum": true, "outcome_unknown": false} {
		first, _ := serve(t, `503 {"error":{"code":"`+answer+`"}}`)
		second, requests := serve(t, "201 {}")
		_, err := join(t, first, second).CreateQueue(t.Context(), "q", nil)
		if (err == nil) != moves || (len(requests) == 1) != moves {
			t.Errorf("after %s: %v", answer, err)
		}
	}
}

func TestAGatewayErrorIsRetryableAndOnlyAGetMovesOn(t *testing.T) {
	for _, status := range []string{"502", "504"} {
		first, _ := serve(t, status, status, status)
		_, err := first.JobSettings(t.Context(), "q")
		if !tanda.Retryable(err) || errors.Is(err, tanda.ErrOutcomeUnknown) {
			t.Errorf("GET: %v", err)
		}
		second, requests := serve(t, "200 {}")
		_, err = join(t, first, second).CreateQueue(t.Context(), "q", nil)
		if !tanda.Retryable(err) || !errors.Is(err, tanda.ErrOutcomeUnknown) || len(requests) > 0 {
			t.Errorf("POST: %v", err)
		}
		if _, err := join(t, first, second).JobSettings(t.Context(), "q"); err != nil {
			t.Errorf("GET with a second host: %v", err)
		}
	}
}

func TestASilentHostIsOvertakenAndThenAvoided(t *testing.T) {
	second, _ := serve(t, "200 {}", "201 {}")
	silent, _ := New("http://"+testenv.Listen(t, testenv.Ignore), nil)
	client := join(t, silent, second)
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
	defer cancel()
	_, read := client.JobSettings(ctx, "q")
	_, created := client.CreateQueue(ctx, "q", nil)
	if err := errors.Join(read, created); err != nil {
		t.Fatal(err)
	}
}

func TestAHostThatOutlastsTheCallersDeadlineIsAvoided(t *testing.T) {
	second, _ := serve(t, "201 {}")
	ctx, cancel := context.WithCancelCause(t.Context())
	silent, _ := New("http://"+testenv.Listen(t, func(c net.Conn) {
		http.ReadRequest(bufio.NewReader(c))
		cancel(context.DeadlineExceeded)
		testenv.Ignore(c)
	}), nil)
	client := join(t, silent, second)
	if _, err := client.CreateQueue(ctx, "q", nil); !errors.Is(err, tanda.ErrOutcomeUnknown) {
		t.Fatal(err)
	}
	if _, err := client.CreateQueue(t.Context(), "q", nil); err != nil {
		t.Fatal(err)
	}
}

// join returns a client for the hosts of two others.
func join(t *testing.T, first, second *Client) *Client {
	host := func(c *Client) string { return strings.Split(c.api.bases[0], "/")[2] }
	client, err := New("http://"+host(first)+","+host(second), nil)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func TestRequestsFollowEachMoveOfTheFilaConnection(t *testing.T) {
	var connected string
	h := hosts{addrs: []string{"a:1", "a:2", "b:1"}, connected: func() string { return connected }}
	expect := func(addr string, want int) {
		t.Helper()
		if connected = addr; h.start() != want {
			t.Errorf("with %q, a request starts at host %d, want %d", addr, h.start(), want)
		}
	}
	expect("a:2", 1)
	expect("b:5555", 2)
	h.failed(2)
	expect("b:5555", 0)
	expect("", 0)
	expect("c:1", 0)
}
