package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

var errOverlap = errors.New("an earlier run of the unique job has not returned")

type route struct {
	*policy
	handle RunFunc // Includes the middleware.
	store  runStore
}

// router passes the deliveries of one queue to the handlers of one worker.
type router struct {
	queue   string
	routes  map[string]route // By current and former name.
	pool    *link.HandlerPool
	timeout time.Duration
	queues  *queues
	runs    brokerRuns
	initial atomic.Value // The manage.JobSettings at the start, in case the cache drops them.
	running sync.Map     // Has the key of each unique job whose handler has not returned.
	log     *slog.Logger
}

func (r *router) has(name string) bool {
	_, ok := r.routes[name]
	return ok
}

// settings returns the queue's latest known settings.
func (r *router) settings() manage.JobSettings {
	if settings, ok := r.queues.cached(r.queue); ok {
		return settings
	}
	settings, _ := r.initial.Load().(manage.JobSettings)
	return settings
}

func (r *router) route(d *fila.Delivery) link.Route[*fila.Delivery] {
	name := d.Headers[NameHeader]
	chosen := link.Route[*fila.Delivery]{Pool: r.pool, Handler: r.handle, Timeout: r.timeout, Job: name}
	if route, ok := r.routes[name]; ok {
		chosen.Job, chosen.OnTimeout = route.name, route.onTimeout
		chosen.Timeout = cmp.Or(route.timeout, r.timeout)
		settings := r.settings()
		_, chosen.IsUnique = d.Headers[settings.UniqueHeader]
		chosen.HasOwnLimit = route.overrides(settings)
	}
	return chosen
}

func (r *router) handle(ctx context.Context, d *fila.Delivery) (result error) {
	name := d.Headers[NameHeader]
	route, ok := r.routes[name]
	if !ok {
		r.log.Warn("postponing a job without a handler", "job", name, "queue", d.Queue, "id", d.ID)
		return postponeUnknown(noHandler(name))
	}
	attempt := int(d.Attempt)
	// A continuation that is complete counts even if the job has no attempt left.
	if hasContinued, err := r.runs.hasContinued(ctx, d); hasContinued || err != nil {
		return route.apply(err, attempt)
	}
	if route.attempts > 0 && attempt > route.attempts {
		return fila.Permanent(fmt.Errorf(
			"the job %q has used its %d attempts; the last one may have crashed or timed out",
			route.name, route.attempts))
	}
	settings := r.settings()
	if key, ok := d.Headers[settings.UniqueHeader]; ok {
		// After a lost lease, the broker can deliver the key's next job while a handler still runs.
		if _, isRunning := r.running.LoadOrStore(key, nil); isRunning {
			return fila.Postpone(time.Second, errOverlap)
		}
		defer r.running.Delete(key)
	}
	defer func() {
		if value := recover(); value != nil {
			result = link.Recovered(value)
		}
		result = route.apply(result, attempt)
	}()
	return route.run(ctx, d, settings)
}

// onTimeout applies the definition's attempts and backoff, although the handler has not returned.
func (r route) onTimeout(d *fila.Delivery, timeout error) error {
	return r.apply(timeout, int(d.Attempt))
}

func (r route) run(ctx context.Context, d *fila.Delivery, queue manage.JobSettings) error {
	run := &Run{
		Name: r.name, Tenant: d.FairnessKey, Attempt: int(d.Attempt), Delivery: d, store: r.store,
	}
	run.IsLast, run.Batch = r.isLast(run.Attempt, queue), finishedBatch(d.Headers)
	return r.handle(context.WithValue(ctx, runKey{}, run), run)
}

// postponeUnknown leaves a job to the newer workers of a deployment.
func postponeUnknown(reason error) error {
	return fila.Postpone(8*time.Second+rand.N(4*time.Second), reason)
}

func (c *Client) warnOfPostponement(d *fila.Delivery, reason error) {
	if c.broker != nil {
		c.broker.log.Warn("postponing a job with an unknown argument",
			"queue", d.Queue, "id", d.ID, "reason", reason)
	}
}

func noHandler(name string) error {
	return fmt.Errorf("the worker has no handler for the job %q in the header %s", name, NameHeader)
}
