// The code of docs/guides/results.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"tanda.invalid/guides/internal/example"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/jobs"
)

type Page struct {
	Text string `json:"text"`
}

type Document struct {
	Pages []string `json:"pages"`
}

var Count = jobs.Define[Page]("count", jobs.Queue("pages")).Returns[int]()

func count(ctx context.Context, job *jobs.Job[Page]) (int, error) {
	if err := job.Progress(map[string]string{"stage": "counting"}); err != nil {
		return 0, err
	}
	return len(strings.Fields(job.Args.Text)), nil
}

var Notify = jobs.Define[jobs.DeadLetter]("notify", jobs.Queue("documents"))

var Total = jobs.Define[struct{}]("total", jobs.Queue("documents")).Returns[int]()

func total(ctx context.Context, job *jobs.Job[struct{}]) (sum int, _ error) {
	for words, err := range job.PartResults(ctx, Count) {
		if err != nil {
			return 0, err
		}
		sum += words
	}
	return sum, nil
}

var Split = jobs.Define[Document]("split", jobs.Queue("documents"), jobs.OnDeadLetter(Notify)).Returns[int]()

func split(ctx context.Context, job *jobs.Job[Document]) (int, error) {
	if len(job.Args.Pages) == 0 {
		return 0, fila.Permanent(errors.New("the document is empty"))
	}
	var parts []jobs.Entry
	for _, text := range job.Args.Pages {
		parts = append(parts, Count.Entry(Page{Text: text}))
	}
	return 0, job.ContinueWith(parts, Total.Entry(struct{}{}))
}

func countWords(ctx context.Context, client *jobs.Client) (int, error) {
	sent, err := Count.Send(ctx, client, Page{Text: "one two"},
		jobs.Tenant("acme"), jobs.IdempotencyKey("page-7"), jobs.Track())
	if err != nil {
		return 0, err
	}
	return Count.Result(ctx, client, sent.TrackingID) // The context has the timeout.
}

func printReports(ctx context.Context, client *jobs.Client) error {
	for report, err := range client.Watch(ctx, Count.TrackingID("page-7", "acme")) {
		if err != nil {
			return err
		}
		fmt.Println(report.State)
	}
	return nil
}

func main() { example.Main(run) }

func run(ctx context.Context, client *jobs.Client) error {
	notified := make(chan string, 1)
	worker := jobs.NewWorker(client, nil)
	Count.Handle(worker, count)
	Total.Handle(worker, total)
	Split.Handle(worker, split)
	Notify.Handle(worker, func(_ context.Context, job *jobs.Job[jobs.DeadLetter]) error {
		notified <- fmt.Sprintf("%s has failed for %s", job.Args.Name, job.Tenant)
		return nil
	})
	defer example.Start(ctx, worker)()

	fmt.Println("words:", example.Must(countWords(ctx, client)))
	example.Check(printReports(ctx, client))

	sent := example.Must(Count.Send(ctx, client, Page{Text: "later"}, jobs.Track(), jobs.Delay(time.Hour)))
	_, err := client.ForceCancel(ctx, sent.TrackingID)
	example.Check(err)
	fmt.Println(example.Must(client.Status(ctx, sent.TrackingID)))

	document := Document{Pages: []string{"one two", "three"}}
	sent = example.Must(Split.Send(ctx, client, document, jobs.Tenant("acme"), jobs.Track()))
	fmt.Println("total:", example.Must(Split.Result(ctx, client, sent.TrackingID)))

	example.Must(Split.Send(ctx, client, Document{}, jobs.Tenant("acme")))
	fmt.Println(<-notified)
	return nil
}
