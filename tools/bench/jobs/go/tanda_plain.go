package main

import (
	"context"
	"strconv"
	"time"

	"tanda.invalid/tanda/fila"
)

// tandaPlainLibrary uses the Fila client without package jobs, to show what that package costs.
type tandaPlainLibrary struct{ client *fila.Client }

func newTandaPlain(ctx context.Context, address string) library {
	return tandaPlainLibrary{must(fila.Dial(ctx, address, nil))}
}

func (l tandaPlainLibrary) send(ctx context.Context, j job) {
	message := must(fila.JSON("jobs", j))
	message.FairnessKey = j.Tenant
	message.IdempotencyKey = strconv.Itoa(j.Number)
	must(l.client.Producer().Enqueue(ctx, message))
}

func (l tandaPlainLibrary) startWorker(ctx context.Context, concurrency int, handle func(job)) {
	opts := &fila.WorkOptions{Concurrency: concurrency, Timeout: time.Minute}
	must(l.client.Consumer().StartWorker(ctx, "jobs", opts, func(_ context.Context, d *fila.Delivery) error {
		var j job
		check(d.JSON(&j))
		handle(j)
		return nil
	}))
}
