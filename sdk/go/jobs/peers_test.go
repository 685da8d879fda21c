package jobs

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
)

func TestAJobGoesToARunningWorkerOfItsQueueThatHasItsHandler(t *testing.T) {
	var all peers
	var log strings.Builder
	join := func(queue string, timeout time.Duration, names ...string) *router {
		r := &router{queue: queue, routes: map[string]route{}, timeout: timeout, queues: &queues{}}
		r.pool, r.log = link.NewHandlerPool(t.Context(), 1), slog.New(slog.NewTextHandler(&log, nil))
		for _, name := range names {
			r.routes[name] = route{policy: &policy{name: name}}
		}
		all.join(r)
		return r
	}
	expect := func(receiver *router, name string, want *router) {
		t.Helper()
		got := all.route(receiver, &fila.Delivery{Headers: map[string]string{NameHeader: name}})
		if got.Pool != want.pool || got.Timeout != want.timeout || got.Job != name {
			t.Errorf("%s: %+v", name, got)
		}
	}
	join("other", 1, "export")
	first, twin := join("q", 2, "email"), join("q", 3, "email")
	exports := join("q", 4, "export")
	if strings.Count(log.String(), "another queue") != 1 {
		t.Error(&log)
	}
	expect(twin, "email", twin)
	expect(exports, "email", first)
	expect(first, "export", exports)
	expect(first, "unknown", first)
	exports.pool.Close()
	expect(first, "export", first)
	all.leave(first)
	expect(exports, "email", twin)
}
