// The code of docs/guides/costs.md.
package main

import (
	"context"
	"fmt"
	"time"

	"tanda.invalid/guides/internal/example"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/manage"
)

type Document struct {
	Name string `json:"document"`
}

var Summarize = jobs.Define[Document]("summarize", jobs.Queue("llm"))

func main() { example.Main(run) }

func run(ctx context.Context, client *jobs.Client) error {
	_, err := client.Manage().EnsureQueue(ctx, "llm", manage.Settings{
		"cost-header": "tanda-cost",
		"throttles": []map[string]any{
			{"name": "tpm", "max_deliveries": 200_000, "window_ms": time.Minute, "counts": "cost"},
			{"name": "calls", "max_deliveries": 60, "window_ms": time.Minute, "key": []string{"fairness-key"}},
		},
	})
	example.Check(err)

	limits := []fila.Limit{{Deliveries: 600, Per: time.Minute}}
	err = client.Manage().SetBucketLimits(ctx, "calls", []string{"acme"}, limits)
	example.Check(err)

	_, err = Summarize.Send(ctx, client, Document{Name: "contract"}, jobs.Tenant("acme"), jobs.Cost(150_000))
	example.Check(err)

	report, err := Summarize.Send(ctx, client, Document{Name: "report"}, jobs.Tenant("acme"), jobs.Cost(80_000))
	example.Check(err)

	runs := make(chan string, 2)
	worker := jobs.NewWorker(client, nil)
	Summarize.Handle(worker, func(_ context.Context, job *jobs.Job[Document]) error {
		runs <- fmt.Sprintf("summarized the %s of %s", job.Args.Name, job.Tenant)
		return nil
	})
	defer example.Start(ctx, worker)()
	fmt.Println(<-runs)

	example.Until(func() bool {
		info := example.Must(client.Manage().Show(ctx, "llm", manage.ByID(report.ID.String())))
		return info.Message != nil && info.Message.State == "throttled"
	})
	fmt.Println("the report is throttled")
	return nil
}
