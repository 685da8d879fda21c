package jobs

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"tanda.invalid/tanda/fila"
)

// Middleware wraps each send and each run of a client. Either function may be nil.
type Middleware struct {
	// Send may change the message's headers, and its tenant in FairnessKey. The idempotency key and
	// the unique key then move to that tenant, unless the middleware has replaced them. A change to
	// a header that [Header] refuses has no effect. For [Definition.Prepare], a schedule, a batch
	// or a continuation, next sends nothing, and returns an empty receipt. A schedule takes only
	// the tenant from the changed message.
	Send func(ctx context.Context, m fila.Message, next SendFunc) (fila.Receipt, error)
	// Run is called on the handler's goroutine. next decodes the arguments, calls the handler, and
	// sends its continuation.
	Run func(ctx context.Context, run *Run, next RunFunc) error

	_ struct{}
}

// SendFunc continues a send.
type SendFunc func(ctx context.Context, m fila.Message) (fila.Receipt, error)

// RunFunc continues a run.
type RunFunc func(ctx context.Context, run *Run) error

// chain has the outermost middleware first.
type chain []Middleware

func (c chain) wrapSend(send SendFunc) SendFunc {
	for _, it := range slices.Backward(c) {
		if next := send; it.Send != nil {
			send = func(ctx context.Context, m fila.Message) (fila.Receipt, error) {
				return it.Send(ctx, m, next)
			}
		}
	}
	return send
}

// collect passes m through the middleware to add, instead of sending it.
func (c chain) collect(ctx context.Context, m fila.Message, add func(fila.Message)) error {
	_, err := c.wrapSend(func(_ context.Context, m fila.Message) (fila.Receipt, error) {
		add(m)
		return fila.Receipt{}, nil
	})(ctx, m)
	return err
}

// prepare returns m as the middleware leaves it.
func (c chain) prepare(ctx context.Context, m fila.Message) (fila.Message, error) {
	initial := originOf(m)
	var prepared atomic.Pointer[fila.Message] // A middleware may continue in another goroutine.
	m.Headers = maps.Clone(m.Headers)
	if err := c.collect(ctx, m, func(m fila.Message) { prepared.Store(&m) }); err != nil {
		return fila.Message{}, fmt.Errorf("preparing the job %q: %w", initial.name, err)
	} else if prepared.Load() == nil {
		return fila.Message{}, invalid("a middleware has dropped the job %q; let it call next or "+
			"return an error", initial.name)
	}
	return initial.reconcile(*prepared.Load()), nil
}

// withTenant takes only the tenant from the middleware. A header such as a trace's belongs to the
// call that sets a schedule, and not to each occurrence.
func (c chain) withTenant(ctx context.Context, m fila.Message) (fila.Message, error) {
	initial := originOf(m)
	prepared, err := c.prepare(ctx, m)
	m.FairnessKey = prepared.FairnessKey
	return initial.reconcile(m), err
}

func (c chain) wrapRun(handle RunFunc) RunFunc {
	for _, it := range slices.Backward(c) {
		if next := handle; it.Run != nil {
			handle = func(ctx context.Context, run *Run) error { return it.Run(ctx, run, next) }
		}
	}
	return handle
}
