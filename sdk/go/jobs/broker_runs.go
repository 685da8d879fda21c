package jobs

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

const continuationNotFound = manage.Code("continuation_not_found")

// brokerRuns is the [runStore] of a broker.
type brokerRuns struct{ *broker }

type continuationReply struct {
	Batch  string
	Closed bool
}

func (brokerRuns) setProgress(d *fila.Delivery, json []byte) { setProgress(d, json) }

func (brokerRuns) setResult(d *fila.Delivery, result storedResult) {
	setResult(d, result.JSON, result.WhyMissing)
}

func (b brokerRuns) continueWith(ctx context.Context, d *fila.Delivery, next batch) error {
	err := b.sendContinuation(ctx, d, next)
	refusal, ok := errors.AsType[*manage.Error](err)
	if ok && (refusal.Status == http.StatusBadRequest || refusal.Code == "continuation_conflict") {
		return fila.Permanent(err)
	}
	return err
}

func (b brokerRuns) sendContinuation(ctx context.Context, d *fila.Delivery, next batch) error {
	final, err := b.finalJob(ctx, next)
	if err != nil {
		return err
	}
	if queue := next.id.Queue; queue != final.Queue {
		if err := b.queues.ensureExists(ctx, queue); err != nil {
			return err
		}
	}
	var reply continuationReply
	body := map[string]any{
		"queue": next.id.Queue, "parts": len(next.jobs), "then": finalJobRequest(final),
	}
	post := func(path ...string) error {
		return callRoute(ctx, b.api, http.MethodPost, routeOf(d, path...), leaseOf(d), body, &reply)
	}
	if err := post("continuation"); err != nil || reply.Closed {
		return err
	}
	if err := b.sendParts(ctx, next.asParts(reply.Batch)); err != nil {
		return err
	}
	return post("continuation", "close")
}

func (b brokerRuns) sendParts(ctx context.Context, parts []fila.Message) error {
	client, err := b.fila.getForSend(ctx)
	if err != nil {
		return err
	}
	if parts, err = b.adaptAll(ctx, parts); err != nil {
		return err
	}
	for i, result := range client.Producer().EnqueueBatch(ctx, parts) {
		if result.Err != nil {
			return fmt.Errorf("part %d: %w", i, result.Err)
		}
	}
	return nil
}

// hasContinued reports whether an earlier attempt of the job has sent its whole continuation.
func (b brokerRuns) hasContinued(ctx context.Context, d *fila.Delivery) (bool, error) {
	if _, ok := d.Headers[continuedHeader]; !ok {
		return false, nil
	}
	var reply continuationReply
	err := b.get(ctx, routeOf(d, "continuation"), leaseOf(d), &reply)
	if err != nil && !errors.Is(err, continuationNotFound) {
		return false, fmt.Errorf("reading the continuation of an earlier attempt: %w", err)
	}
	return reply.Closed, nil
}

func (b brokerRuns) partResults(
	ctx context.Context, d *fila.Delivery, from int,
) (page resultPage, err error) {
	query := leaseOf(d)
	query.Set("batch", d.Headers["x-batch"])
	query.Set("batch_queue", d.Headers["x-batch-queue"])
	query.Set("from", fmt.Sprint(from))
	err = b.get(ctx, routeOf(d, "part-results"), query, &page)
	return page, err
}

// get outlasts a short outage, which would otherwise cost the job an attempt.
func (b brokerRuns) get(ctx context.Context, path []string, query url.Values, result any) error {
	return outlast(ctx, tanda.Retryable, func() error {
		return callRoute(ctx, b.api, http.MethodGet, path, query, nil, result)
	})
}

func routeOf(d *fila.Delivery, rest ...string) []string {
	return append([]string{"queues", d.Queue, "messages", d.ID.String()}, rest...)
}

func leaseOf(d *fila.Delivery) url.Values {
	return url.Values{"attempt": {fmt.Sprint(d.Attempt)}, "redrives": {fmt.Sprint(d.Redrives)}}
}
