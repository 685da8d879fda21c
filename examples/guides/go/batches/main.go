// The code of docs/guides/batches.md.
package main

import (
	"context"
	"fmt"

	"tanda.invalid/guides/internal/example"
	"tanda.invalid/tanda/jobs"
)

type Page struct {
	Number int `json:"page"`
}

type Document struct {
	Upload string `json:"upload"`
}

var (
	Convert  = jobs.Define[Page]("convert", jobs.Queue("pages"))
	Assemble = jobs.Define[Document]("assemble", jobs.Queue("documents"))
)

func send(ctx context.Context, client *jobs.Client, upload string) error {
	pages := []Page{{Number: 1}, {Number: 2}, {Number: 3}}
	final := Assemble.Final(Document{Upload: upload})
	return Convert.SendBatch(ctx, client, upload, pages, final, jobs.Tenant("acme"))
}

func printProgress(ctx context.Context, client *jobs.Client, upload string) error {
	batch, err := Convert.Batch(client, upload, "acme").Counts(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("%d of %d jobs have completed\n", batch.Completed, batch.Total)
	return nil
}

func cancel(ctx context.Context, client *jobs.Client, upload string) error {
	isCancelled, err := Convert.Batch(client, upload, "acme").Cancel(ctx)
	if isCancelled {
		fmt.Println(upload, "is cancelled")
	}
	return err
}

func main() { example.Main(run) }

func run(ctx context.Context, client *jobs.Client) error {
	example.Check(send(ctx, client, "doc-7"))
	example.Check(printProgress(ctx, client, "doc-7"))

	assembled := make(chan string, 1)
	worker := jobs.NewWorker(client, nil)
	Convert.Handle(worker, func(context.Context, *jobs.Job[Page]) error { return nil })
	Assemble.Handle(worker, func(_ context.Context, job *jobs.Job[Document]) error {
		assembled <- fmt.Sprintf("assembled %s, with %d failed pages", job.Args.Upload, job.Batch.Failed)
		return nil
	})
	stop := example.Start(ctx, worker)
	fmt.Println(<-assembled)
	stop()
	example.Check(printProgress(ctx, client, "doc-7"))

	example.Check(send(ctx, client, "doc-9"))
	return cancel(ctx, client, "doc-9")
}
