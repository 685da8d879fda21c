package fila

import (
	"context"
	"slices"
	"uuid"

	"tanda.invalid/tanda/internal/filawire"
)

// partBytes keeps each request of a batch within the lowest limit that a broker can have, 64 KiB.
// The connection merges the requests up to the actual limit.
const partBytes = 63 << 10

// ID is a message's UUID.
type ID [16]byte

func (id ID) String() string { return uuid.UUID(id).String() }

// Receipt confirms that the broker has stored a message.
type Receipt struct {
	ID ID
	// Duplicate means that the queue already had the message. ID is then that of the original.
	Duplicate bool
}

// Result is the outcome of one message of a batch.
type Result struct {
	Receipt
	Err error
}

// Producer enqueues messages.
type Producer struct{ client *Client }

// Enqueue returns once the broker has stored m.
func (p Producer) Enqueue(ctx context.Context, m Message) (receipt Receipt, err error) {
	r, end, err := p.request(ctx, m)
	if err == nil {
		err = explainRefusal(p.client.requests.call(ctx, r, &receipt), m)
	}
	end(receipt, err)
	return receipt, err
}

// EnqueueAsync is Enqueue without the wait for the broker. It blocks while [Options.MaxInFlight]
// requests are unanswered, there is no connection, or an earlier message to the queue awaits a
// retry; ctx limits only that. Messages that one goroutine sends to a queue keep their order,
// unless one is resent after an unknown outcome.
func (p Producer) EnqueueAsync(ctx context.Context, m Message) (*PendingEnqueue, error) {
	r, end, err := p.request(ctx, m)
	if err == nil {
		err = p.client.requests.submit(ctx, r)
	}
	if err != nil {
		end(Receipt{}, err)
		return nil, err
	}
	pending := (*PendingEnqueue)(r)
	if pool := p.client.pool; pool.opts.Tracer != nil { // The application may never call Wait.
		if await := func() { end(pending.Wait(context.Background())) }; !pool.tasks.Go(await) {
			await()
		}
	}
	return pending, nil
}

// EnqueueBatch enqueues messages, which may have different queues, and returns their results in
// the same order. Each message succeeds or fails separately.
func (p Producer) EnqueueBatch(ctx context.Context, messages []Message) []Result {
	type part struct {
		*request
		indexes []int
		refused error
	}
	results := make([]Result, len(messages))
	ends := make([]func(Receipt, error), len(messages))
	var parts []*part
	var last *part
	for i, m := range messages {
		var r *request
		if r, ends[i], results[i].Err = p.request(ctx, m); results[i].Err != nil {
			continue
		}
		if last == nil || last.repeatable != r.repeatable || last.items == batchItems ||
			len(last.body)+len(r.body) > partBytes {
			// All parts take the same route, which keeps them in order.
			r.queue, r.abandoned = messages[0].Queue, ctx.Done()
			last = &part{request: r}
			parts = append(parts, last)
		} else {
			last.body = append(last.body, r.body...)
			last.items++
			if !slices.Contains(last.queues, m.Queue) {
				last.queues = append(last.queues, m.Queue)
			}
		}
		last.indexes = append(last.indexes, i)
	}
	var refused error
	for _, part := range parts {
		if refused == nil {
			refused = p.client.requests.submit(ctx, part.request)
		}
		part.refused = refused
	}
	for _, part := range parts {
		for item, i := range part.indexes {
			if results[i].Err = part.refused; part.refused == nil {
				err := part.waitItem(ctx, item, &results[i].Receipt)
				results[i].Err = explainRefusal(err, messages[i])
			}
		}
	}
	for i, end := range ends {
		end(results[i].Receipt, results[i].Err)
	}
	return results
}

// request encodes m and starts its span, which the caller must end even after an error.
func (p Producer) request(ctx context.Context, m Message) (r *request, end func(Receipt, error), err error) {
	headers, end := p.client.tracer.StartSend(ctx, m)
	for name, value := range headers {
		m.setHeader(name, value)
	}
	opts := &p.client.pool.opts
	if err := m.prepare(opts); err != nil {
		return nil, end, err
	}
	body := make([]byte, 0, len(m.Queue)+len(m.Payload)+16)
	r = &request{op: filawire.Enqueue, queue: m.Queue, body: body, repeatable: opts.Resend && m.IdempotencyKey != ""}
	r.queues = []string{m.Queue}
	return r, end, r.add(m)
}

// PendingEnqueue is the future result of [Producer.EnqueueAsync].
type PendingEnqueue request

// Done returns a channel that is closed once Wait no longer blocks.
func (p *PendingEnqueue) Done() <-chan struct{} { return p.done }

// Wait returns the result.
func (p *PendingEnqueue) Wait(ctx context.Context) (receipt Receipt, err error) {
	err = (*request)(p).wait(ctx, &receipt)
	return receipt, explainMissingQueue(err, p.queue)
}
