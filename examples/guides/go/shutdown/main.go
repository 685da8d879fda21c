// The code of docs/guides/shutdown.md.
package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"tanda.invalid/guides/internal/example"
	"tanda.invalid/tanda/jobs"
)

type ExportArgs struct {
	Rows int `json:"rows"`
}

var Export = jobs.Define[ExportArgs]("export", jobs.Queue("exports"))

var hasStarted atomic.Bool

func writeRow(int) {
	hasStarted.Store(true)
	time.Sleep(10 * time.Millisecond)
}

func export(ctx context.Context, job *jobs.Job[ExportArgs]) error {
	for row := range job.Args.Rows {
		if err := ctx.Err(); err != nil {
			return err
		}
		writeRow(row)
	}
	return nil
}

func main() { example.Main(run) }

func run(ctx context.Context, client *jobs.Client) error {
	sent := example.Must(Export.Send(ctx, client, ExportArgs{Rows: 1_000_000}, jobs.Track()))
	// The second signal ends the grace period.
	example.SignalWhen(hasStarted.Load, syscall.SIGTERM, syscall.SIGINT)

	worker := jobs.NewWorker(client, &jobs.WorkerOptions{
		Concurrency:     16,
		ShutdownTimeout: 20 * time.Second,
	})
	Export.Handle(worker, export)
	err := worker.Run(ctx)

	fmt.Println("after the shutdown:", example.Must(client.Status(ctx, sent.TrackingID)))
	return err
}
