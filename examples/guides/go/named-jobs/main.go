// The code of docs/guides/named-jobs.md.
package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"tanda.invalid/guides/internal/example"
	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/manage"
)

type ResizeArgs struct {
	Asset string `json:"asset"`
	Width int    `json:"width"`
}

var Resize = jobs.Define[ResizeArgs]("resize", jobs.Queue("media"))

func resize(ctx context.Context, job *jobs.Job[ResizeArgs]) error {
	fmt.Printf("resizing %s to %d for %s\n", job.Args.Asset, job.Args.Width, job.Tenant)
	return nil
}

type ScanArgs struct {
	Library string `json:"library"`
}

var Scan = jobs.Define[ScanArgs]("scan", jobs.Queue("libraries")).
	Unique(func(args ScanArgs) string { return args.Library })

func main() { example.Check(run(context.Background())) }

func run(ctx context.Context) error {
	client, err := jobs.NewClient("", nil)
	if err != nil {
		return err
	}
	defer client.Close(ctx)

	_, err = Resize.Send(ctx, client, ResizeArgs{Asset: "a1", Width: 200}, jobs.Tenant("acme"))
	if err != nil {
		return err
	}

	rate := jobs.Rate{Limit: 10, Per: time.Second, EachTenant: true}
	if err := client.Queue("media", jobs.Limits{Rate: rate, RunningPerTenant: 4}); err != nil {
		return err
	}
	if err := client.ApplyQueues(ctx); err != nil { // In a deployment.
		return err
	}

	sent, err := Resize.Send(ctx, client, ResizeArgs{Asset: "a2", Width: 200}, jobs.Track())
	if err != nil {
		return err
	}
	state, err := client.Status(ctx, sent.TrackingID)
	if err != nil {
		return err
	}
	fmt.Println(state) // waiting
	_, err = client.Cancel(ctx, sent.TrackingID)
	if err != nil {
		return err
	}

	status := func(it jobs.Receipt) jobs.State {
		return example.Must(client.Status(ctx, it.TrackingID))
	}
	var scans [3]jobs.Receipt
	for i := range scans {
		scans[i] = example.Must(Scan.Send(ctx, client, ScanArgs{Library: "photos"}, jobs.Track()))
	}
	scanner := jobs.NewWorker(client, nil)
	Scan.Handle(scanner, func(context.Context, *jobs.Job[ScanArgs]) error { return nil })
	stop := example.Start(ctx, scanner)
	latest := scans[2].TrackingID
	limited, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	state, err = client.Wait(limited, latest)
	stop()
	fmt.Println("latest scan:", example.Must(state, err))

	var libraries []string
	for i := range 300 {
		libraries = append(libraries, fmt.Sprint(i))
	}
	example.Check(scanAll(ctx, client, libraries))
	fmt.Println("waiting scans:", len(example.Must(Scan.Waiting(ctx, client, 1000))))

	// A job without a key has no handle, so a dry run counts it.
	example.SignalWhen(func() bool {
		tenant := "acme"
		filter, dryRun := manage.Filter{FairnessKey: &tenant}, &manage.RemoveOptions{DryRun: true}
		return example.Must(client.Manage().Remove(ctx, "media", filter, dryRun)).Matched == 0
	}, syscall.SIGTERM)

	worker := jobs.NewWorker(client, &jobs.WorkerOptions{Concurrency: 8})
	Resize.Handle(worker, resize)
	err = worker.Run(ctx)

	fmt.Println("tracked job:", status(sent))
	fmt.Println("scans:", status(scans[0]), status(scans[1]), status(scans[2]))
	return err
}

func scanAll(ctx context.Context, client *jobs.Client, libraries []string) error {
	var entries []jobs.Entry
	for _, library := range libraries {
		entries = append(entries, Scan.Entry(ScanArgs{Library: library}))
	}
	_, err := client.SendMany(ctx, entries...)
	return err
}
