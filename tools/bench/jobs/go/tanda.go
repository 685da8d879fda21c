package main

import (
	"context"
	"strconv"
	"time"

	"tanda.invalid/tanda/jobs"
)

var tandaJob = jobs.Define[job]("job")

type tandaLibrary struct{ client *jobs.Client }

// The client reads TANDA_URL, because the address is that of the Fila listener.
func newTanda(context.Context, string) library {
	return tandaLibrary{must(jobs.NewClient("", nil))}
}

func (l tandaLibrary) send(ctx context.Context, j job) {
	key := jobs.IdempotencyKey(strconv.Itoa(j.Number))
	must(tandaJob.Send(ctx, l.client, j, jobs.Tenant(j.Tenant), key))
}

func (l tandaLibrary) startWorker(ctx context.Context, concurrency int, handle func(job)) {
	opts := &jobs.WorkerOptions{Concurrency: concurrency, Timeout: time.Minute, IgnoreSignals: true}
	worker := jobs.NewWorker(l.client, opts)
	tandaJob.Handle(worker, func(_ context.Context, j *jobs.Job[job]) error {
		handle(j.Args)
		return nil
	})
	go func() { check(worker.Run(ctx)) }()
}
