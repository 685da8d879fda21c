package jobs

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"tanda.invalid/tanda/fila"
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
	b.queues.cache.Store("q", cachedSettings{JobSettings: manage.JobSettings{CostHeader: "price"}})
	check(2)
}

func TestOnlyOptionsNeedANewBroker(t *testing.T) {
	b, requests := serve(t, `404 {"error":{"code":"not_found"}}`)
	if _, err := b.adapt(t.Context(), fila.Message{Queue: "q"}); err != nil || requests.Load() > 0 {
		t.Error(err, requests.Load())
	}
	_, err := b.adapt(t.Context(), fila.Message{Queue: "q", IdempotencyKey: "k"})
	if !strings.Contains(fmt.Sprint(err), "0.1.5") {
		t.Error(err)
	}
}
