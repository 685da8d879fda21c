package jobs

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tanda.invalid/tanda/fila"
)

// continuation is the result of [Run.ContinueWith].
type continuation struct {
	parts []Entry
	then  Entry
}

func (*continuation) Error() string {
	return "the continuation was not sent; return it from the job's handler"
}

func (c *continuation) send(ctx context.Context, parent *Run, middleware chain) error {
	b, err := c.batch(ctx, parent.Tenant, middleware)
	if err == nil {
		err = parent.store.continueWith(ctx, parent.Delivery, b)
	}
	if err != nil {
		return fmt.Errorf("continuing the job %q: %w", parent.Name, err)
	}
	return nil
}

// batch returns a permanent error for a mistake that each attempt would repeat.
func (c *continuation) batch(ctx context.Context, tenant string, middleware chain) (batch, error) {
	var all []fila.Message
	for _, entry := range append(slices.Clip(c.parts), c.then) {
		if entry.message == nil {
			err := invalid("job %d is empty; use Definition.Entry", len(all))
			return batch{}, fila.Permanent(err)
		}
		m, err := entry.message(ctx)
		if err != nil {
			return batch{}, fila.Permanent(err)
		}
		if m, err = middleware.prepare(ctx, m); err != nil {
			return batch{}, err
		}
		all = append(all, m)
	}
	b := batch{jobs: all[:len(c.parts)], final: &all[len(c.parts)]}
	b.id.Queue, b.id.FairnessKey = all[0].Queue, tenant
	return b, fila.Permanent(checkContinuation(b, all))
}

func checkContinuation(b batch, all []fila.Message) error {
	for i, m := range all {
		switch name, isPart := m.Headers[NameHeader], i < len(b.jobs); {
		case m.FairnessKey != b.id.FairnessKey:
			return invalid("the job %q has %s, but its parent has %s; let it inherit the tenant",
				name, describeTenant(m.FairnessKey), describeTenant(b.id.FairnessKey))
		case m.IdempotencyKey != "" || m.Headers[batchHeader] != "":
			return invalid("the job %q has its own idempotency key or batch; "+
				"remove IdempotencyKey, Track and Batch, and track the parent", name)
		case isPart && m.Queue != b.id.Queue:
			return invalid("the parts have the queues %q and %q; define them on one queue",
				b.id.Queue, m.Queue)
		case !isPart && m.Delay != 0:
			return invalid("the final job %q cannot have the Delay %v; remove it", name, m.Delay)
		}
	}
	return nil
}

// asParts returns the jobs with the keys that make a repeated part a duplicate.
func (b batch) asParts(name string) []fila.Message {
	parts := slices.Clone(b.jobs)
	for i := range parts {
		m := &parts[i]
		m.IdempotencyKey, m.Headers = fmt.Sprint(name, ":", i), maps.Clone(m.Headers)
		m.Headers[batchHeader], m.Headers[trackHeader] = name, m.IdempotencyKey
	}
	return parts
}
