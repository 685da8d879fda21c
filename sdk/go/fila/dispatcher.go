package fila

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
)

const (
	maxOverloads    = 8
	maxRetryAfter   = 30 * time.Second
	firstRetryDelay = 25 * time.Millisecond
)

// dispatcher limits the requests in flight, and retries them until they have a result.
type dispatcher struct {
	pool    *pool
	pending link.Group
	// Enqueues have their own slots, so that a blocked producer does not delay lease renewals.
	enqueueSlots, otherSlots chan struct{}
	order                    sendOrder
}

func newDispatcher(p *pool, limit int) *dispatcher {
	limit = link.Default(limit, 1024)
	return &dispatcher{
		pool:         p,
		enqueueSlots: make(chan struct{}, limit),
		otherSlots:   make(chan struct{}, limit),
		order:        sendOrder{queues: map[string]*queueOrder{}},
	}
}

// submit starts r. If it returns an error, it has sent nothing.
func (d *dispatcher) submit(ctx context.Context, r *request) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if !d.pending.Add() {
		return tanda.ErrClosed
	}
	select {
	case d.slots(r) <- struct{}{}:
	case <-ctx.Done():
		d.pending.Done()
		return context.Cause(ctx)
	}
	r.done = make(chan struct{})
	if r.op == filawire.Nack && r.lease.nacked.Swap(true) {
		r.lease = nil // A concurrent nack owns the lease.
		d.finish(r, leaseEnded())
		return r.err
	}
	err := d.send(ctx, r)
	if err != nil && r.persists(err) {
		d.startRetry([]*request{r}, firstRetryDelay, err)
		return nil
	} else if err != nil {
		d.finish(r, err)
	}
	return err
}

// call submits r and waits for its results.
func (d *dispatcher) call(ctx context.Context, r *request, results ...any) error {
	r.abandoned = ctx.Done()
	if err := d.submit(ctx, r); err != nil {
		return err
	}
	return r.wait(ctx, results...)
}

func (d *dispatcher) slots(r *request) chan struct{} {
	if r.op == filawire.Enqueue {
		return d.enqueueSlots
	}
	return d.otherSlots
}

func (d *dispatcher) send(ctx context.Context, r *request) error {
	for {
		c, err := d.pool.route(ctx, r.queue)
		if err == nil && r.lease != nil && !r.lease.allowsRequest(c.resume) {
			err = leaseEnded()
		}
		if err == nil && r.prepare != nil {
			err = r.prepare(c.mux)
		}
		if err != nil {
			return err
		}
		if sent, err := d.order.send(ctx, c, r); sent || err != nil {
			return err
		}
	}
}

func (d *dispatcher) finish(r *request, err error) {
	r.body, r.err = nil, r.failure(err)
	r.updateLease()
	d.order.finish(r)
	close(r.done)
	<-d.slots(r)
	d.pending.Done()
}

func (d *dispatcher) answered(c *conn, b *batch) {
	if b.err != nil {
		unknown := errors.Is(b.err, tanda.ErrOutcomeUnknown)
		for _, r := range b.requests {
			r.uncertain = r.uncertain || unknown
		}
		d.failed(c, b.requests, b.err)
		return
	}
	for _, hint := range b.hints {
		d.pool.redirect(hint.Queue, hint.Addr)
	}
	for _, r := range b.requests {
		d.finish(r, nil)
	}
}

// failed retries the requests that allow it, together and in order, and fails the others.
func (d *dispatcher) failed(c *conn, requests []*request, err error) {
	if errors.Is(err, NodeNotReady) && !isInterruption(err) || errors.Is(err, AuthStateStale) {
		d.pool.avoid(c)
	}
	refusal, ok := errors.AsType[*Error](err)
	redirected := ok && refusal.Code == NotLeader
	var retries, ended []*request
	var delay time.Duration
	for _, r := range requests {
		if redirected {
			d.pool.redirect(r.queue, refusal.Metadata["leader_addr"])
		}
		if after, ok := r.retryAfter(err, time.Now(), d.pool.Wait); ok || r.persists(err) {
			retries, delay = append(retries, r), max(delay, after)
		} else {
			ended = append(ended, r)
		}
	}
	// A retry waits for those with lower numbers, so none of them may come after it.
	slices.SortStableFunc(retries, func(a, b *request) int { return cmp.Compare(a.number, b.number) })
	d.order.retry(retries, err)
	for _, r := range ended {
		d.finish(r, err)
	}
	d.startRetry(retries, delay, err)
}

func (d *dispatcher) startRetry(requests []*request, delay time.Duration, cause error) {
	if len(requests) > 0 && !d.pool.tasks.Go(func() { d.retry(requests, delay, cause) }) {
		d.retry(requests, 0, cause) // The pool has closed, so this fails them at once.
	}
}

func (d *dispatcher) retry(requests []*request, delay time.Duration, cause error) {
	ctx, cancel := context.WithTimeoutCause(d.pool.alive, delay+d.pool.Wait, cause)
	defer cancel()
	link.Sleep(ctx, delay)
	var persistent []*request
	for _, r := range requests {
		select {
		case <-r.abandoned:
			d.finish(r, cause)
		default:
			if err := d.send(ctx, r); err != nil && r.persists(err) {
				persistent = append(persistent, r)
			} else if err != nil {
				d.finish(r, err)
			}
		}
	}
	d.startRetry(persistent, firstRetryDelay, cause)
}

// retryAfter counts an attempt that failed with err, and returns the delay before the next one.
// It reports false if the request must fail. A failover may last for wait.
func (r *request) retryAfter(err error, now time.Time, wait time.Duration) (time.Duration, bool) {
	var refusal *Error
	switch {
	case r.uncertain && !r.repeatable:
		return 0, false
	case errors.As(err, &refusal) && refusal.Metadata["scope"] == "tenant":
		return 0, false // A retry would hold back the enqueues of the queue's other tenants.
	case errors.As(err, &refusal) && refusal.Code == ChannelFull:
		r.overloads++
		ms, _ := strconv.ParseUint(refusal.Metadata["retry_after_ms"], 10, 32)
		asked := min(time.Duration(ms)*time.Millisecond, maxRetryAfter)
		backoff := link.Backoff(50*time.Millisecond, 2*time.Second, r.overloads-1)
		return max(asked, backoff), r.overloads <= maxOverloads
	case isFailover(err):
		if r.failovers++; r.failovers == 1 {
			r.giveUp = now.Add(wait)
		}
		return link.Backoff(firstRetryDelay, 500*time.Millisecond, r.failovers-1), now.Before(r.giveUp)
	}
	return 0, false
}

// isFailover reports whether another connection, or a newly elected leader, may serve a request.
func isFailover(err error) bool {
	return !errors.Is(err, tanda.ErrClosed) && (errors.Is(err, tanda.ErrDisconnected) ||
		errors.Is(err, NotLeader) || errors.Is(err, NodeNotReady) || errors.Is(err, AuthStateStale))
}

// isInterruption reports whether the broker has ended a subscription on a healthy connection.
func isInterruption(err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && refusal.Code == NodeNotReady && refusal.Metadata["resubscribe"] == "now"
}
