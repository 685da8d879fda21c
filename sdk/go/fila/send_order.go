package fila

import (
	"context"
	"slices"
	"sync"

	"tanda.invalid/tanda/internal/link"
)

// sendOrder keeps retries and changes of route from reordering the enqueues of a queue.
//
// While an enqueue waits for its retry, later ones to its queue wait too. The refused frames are
// repeated one at a time. An enqueue that a later one has overtaken in transit fails instead.
type sendOrder struct {
	mu      sync.Mutex
	count   uint64                 // The latest number of an enqueue or a group.
	queues  map[string]*queueOrder // The queues with an enqueue in flight or awaiting a retry.
	changed link.Cond
}

type queueOrder struct {
	conn     *conn // The connection of all enqueues in flight.
	inFlight int
	group    uint64   // The group of the latest enqueue.
	retries  []uint64 // The sorted numbers of the enqueues that await a retry.
	stored   uint64   // The highest number of a stored enqueue.
}

// position is a request's part of the [sendOrder].
type position struct {
	queues   []string // Empty unless the request is an enqueue.
	number   uint64   // 0 before the first attempt.
	group    uint64   // Identifies the enqueues that have failed together; 0 before a retry.
	inFlight bool
	cause    error // Why the last attempt has failed.
}

// send waits for the turn of r, and queues it on c. It reports false if c has failed.
func (o *sendOrder) send(ctx context.Context, c *conn, r *request) (bool, error) {
	if len(r.queues) == 0 {
		return c.send(r) == nil, nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for slices.ContainsFunc(r.queues, func(name string) bool { return o.queues[name].holds(c, r) }) {
		if err := o.changed.Wait(ctx, &o.mu); err != nil {
			return false, err
		}
	}
	for _, name := range r.queues {
		// After an unknown outcome, the first attempt may have kept the order.
		if r.group != 0 && !r.uncertain && o.queues[name].stored > r.number {
			return false, r.cause
		}
	}
	// The lock keeps r from following the pong with which the broker accepts a refused queue again.
	if c.send(r) != nil {
		return false, nil
	}
	if r.number == 0 {
		o.count++
		r.number = o.count
	}
	o.update(r, func(q *queueOrder) { q.conn, q.inFlight, q.group = c, q.inFlight+1, r.group })
	r.inFlight = true
	return true, nil
}

// retry records that requests have failed together, and will be repeated.
func (o *sendOrder) retry(requests []*request, cause error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.count++
	for _, r := range requests {
		r.group, r.cause = o.count, cause
		o.update(r, func(q *queueOrder) {
			at, _ := slices.BinarySearch(q.retries, r.number)
			q.retries = slices.Insert(q.retries, at, r.number)
		})
	}
}

// finish records that r has its result.
func (o *sendOrder) finish(r *request) {
	if len(r.queues) == 0 {
		return
	}
	isStored := false
	for status := range slices.Chunk(r.reply, r.op.ResultSize()) {
		isStored = isStored || status[0] == 0
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.update(r, func(q *queueOrder) {
		if isStored {
			q.stored = max(q.stored, r.number)
		}
	})
}

// update ends the attempt or the wait of r, and applies change to each of its queues.
func (o *sendOrder) update(r *request, change func(*queueOrder)) {
	for _, name := range r.queues {
		q := o.queues[name]
		if q == nil {
			q = new(queueOrder)
			o.queues[name] = q
		}
		if r.inFlight {
			q.inFlight--
		}
		at, wasRetry := slices.BinarySearch(q.retries, r.number)
		if wasRetry {
			q.retries = slices.Delete(q.retries, at, at+1)
		}
		change(q)
		if q.inFlight == 0 && len(q.retries) == 0 {
			delete(o.queues, name)
		}
		if q.inFlight == 0 || wasRetry {
			o.changed.Broadcast()
		}
	}
	r.inFlight = false
}

// holds reports whether r must wait before it uses c.
func (q *queueOrder) holds(c *conn, r *request) bool {
	switch {
	case q == nil:
		return false
	case q.inFlight > 0 && q.conn != c:
		return true
	case r.group == 0:
		return len(q.retries) > 0
	}
	return q.retries[0] != r.number || q.inFlight > 0 && q.group != r.group
}
