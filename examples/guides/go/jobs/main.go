// The code of docs/guides/jobs.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"tanda.invalid/guides/internal/example"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/manage"
)

type Row struct {
	Row int `json:"row"`
}

var ImportRow = jobs.Define[Row]("import-row", jobs.Queue("imports"))

func cancelImport(ctx context.Context, client *jobs.Client, tenant string) (bool, error) {
	filter := manage.Filter{FairnessKey: &tenant, Headers: []string{"tanda-job:import-row"}}
	removal := manage.RemovalSpec{Filter: filter, Force: true, ForgetKey: true}
	live, err := client.Manage().RemoveWith(ctx, "imports", removal)
	if err != nil {
		return false, err
	}
	dead, err := client.Manage().RemoveWith(ctx, "imports.dlq", removal)
	return live.Skipped+dead.Skipped == 0, err
}

// startImport returns how many jobs the broker has dropped as duplicates.
func startImport(ctx context.Context, client *jobs.Client, tenant string) (duplicates int) {
	for row := range 3 {
		key := jobs.IdempotencyKey(fmt.Sprint(row))
		if example.Must(ImportRow.Send(ctx, client, Row{row}, jobs.Tenant(tenant), key)).Duplicate {
			duplicates++
		}
	}
	return duplicates
}

func main() { example.Main(run) }

func run(ctx context.Context, client *jobs.Client) error {
	// The first row becomes a dead letter, the second one keeps running, and the third one waits.
	var isRunning atomic.Bool
	options := &jobs.WorkerOptions{Concurrency: 1, ShutdownTimeout: time.Millisecond}
	worker := jobs.NewWorker(client, options)
	ImportRow.Handle(worker, func(ctx context.Context, job *jobs.Job[Row]) error {
		if job.Args.Row == 0 {
			return fila.Permanent(errors.New("the row is invalid"))
		}
		isRunning.Store(true)
		<-ctx.Done()
		return ctx.Err()
	})
	startImport(ctx, client, "acme")
	defer example.Start(ctx, worker)()
	example.Until(func() bool {
		return isRunning.Load() && len(example.Must(ImportRow.Failed(ctx, client, 1))) > 0
	})
	startImport(ctx, client, "globex")

	if example.Must(cancelImport(ctx, client, "acme")) {
		fmt.Println("all jobs are gone")
	}
	for _, tenant := range []string{"acme", "globex"} {
		fmt.Printf("duplicates of %s: %d\n", tenant, startImport(ctx, client, tenant))
	}
	return nil
}
