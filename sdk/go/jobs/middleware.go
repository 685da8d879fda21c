package jobs

import (
	"context"
	"slices"

	"tanda.invalid/tanda/fila"
)

// Middleware wraps each send and each run of a client. Either function may be nil.
type Middleware struct {
	// Send may change the message's headers, and its tenant in FairnessKey. The idempotency key and
	// the unique key then move to that tenant, unless the middleware has replaced them. For a job of
	// [Definition.SendBatch], next only adds the message to the batch, and returns an empty receipt.
	Send func(ctx context.Context, m fila.Message, next SendFunc) (fila.Receipt, error)
	// Run is called on the handler's goroutine. next decodes the arguments, and calls the handler.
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

func (c chain) wrapRun(handle RunFunc) RunFunc {
	for _, it := range slices.Backward(c) {
		if next := handle; it.Run != nil {
			handle = func(ctx context.Context, run *Run) error { return it.Run(ctx, run, next) }
		}
	}
	return handle
}
