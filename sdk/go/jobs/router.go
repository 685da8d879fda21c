package jobs

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
)

// Job is one run of a job, with its arguments.
type Job[Args any] struct {
	Args Args
	Run
}

// Run describes one run of a job.
type Run struct {
	// Name is the definition's current name, even if the job was sent with a former one.
	Name, Tenant string
	// Attempt is 1 for the first run. IsLast means that no retry follows a failure.
	Attempt int
	IsLast  bool
	// Delivery has the job's ID and headers.
	Delivery *fila.Delivery

	_ struct{}
}

type route struct {
	*policy
	handle RunFunc // Includes the middleware.
}

// router passes the deliveries of one queue to the handlers of one worker.
type router struct {
	queue       string
	routes      map[string]route // By current and former name.
	pool        *link.HandlerPool
	timeout     time.Duration
	maxAttempts int // The queue's limit, or 0. It is set before the pool runs a handler.
	log         *slog.Logger
}

func (r *router) has(name string) bool {
	_, ok := r.routes[name]
	return ok
}

func (r *router) route(name string) link.Route[*fila.Delivery] {
	chosen := link.Route[*fila.Delivery]{Pool: r.pool, Handler: r.handle, Timeout: r.timeout, Job: name}
	if route, ok := r.routes[name]; ok {
		chosen.Job, chosen.OnTimeout = route.name, route.onTimeout
		chosen.Timeout = cmp.Or(route.timeout, r.timeout)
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
	if route.attempts > 0 && attempt > route.attempts {
		return fila.Permanent(fmt.Errorf(
			"the job %q has used its %d attempts; the last one may have crashed or timed out",
			route.name, route.attempts))
	}
	defer func() {
		if value := recover(); value != nil {
			result = link.Recovered(value)
		}
		result = route.apply(result, attempt)
	}()
	return route.run(ctx, d, r.maxAttempts)
}

// onTimeout applies the definition's attempts and backoff, although the handler has not returned.
func (r route) onTimeout(d *fila.Delivery, timeout error) error {
	return r.apply(timeout, int(d.Attempt))
}

func (r route) run(ctx context.Context, d *fila.Delivery, maxAttempts int) error {
	run := &Run{Name: r.name, Tenant: d.FairnessKey, Attempt: int(d.Attempt), Delivery: d}
	run.IsLast = r.attempts > 0 && run.Attempt >= r.attempts ||
		maxAttempts > 0 && run.Attempt >= maxAttempts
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
