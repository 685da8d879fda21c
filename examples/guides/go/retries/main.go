// The code of docs/guides/retries.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"tanda.invalid/guides/internal/example"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/manage"
)

type Webhook struct {
	URL string `json:"url"`
}

// post replaces an HTTP client. The URL's path is the status of the response.
func post(_ context.Context, url string) (int, error) { return strconv.Atoi(url[1:]) }

var Deliver = jobs.Define[Webhook]("deliver", jobs.Queue("webhooks"),
	jobs.Attempts(25), jobs.Backoff(5*time.Second, 10*time.Minute))

func deliver(ctx context.Context, job *jobs.Job[Webhook]) error {
	status, err := post(ctx, job.Args.URL)
	switch {
	case status == 429:
		return fila.CoolDown(30*time.Second, nil)
	case status == 410:
		return fila.Permanent(errors.New("the endpoint is gone"))
	case status >= 300:
		return fmt.Errorf("HTTP %d", status)
	}
	return err
}

func main() { example.Main(run) }

func run(ctx context.Context, client *jobs.Client) error {
	worker := jobs.NewWorker(client, nil)
	Deliver.Handle(worker, deliver)
	defer example.Start(ctx, worker)()

	for _, status := range []string{"410", "429", "503"} {
		sent := example.Must(Deliver.Send(ctx, client, Webhook{URL: "/" + status}, jobs.Tenant(status)))
		var job manage.MessageInfo
		example.Until(func() bool {
			job = example.Must(client.Manage().Show(ctx, "webhooks", manage.ByID(sent.ID.String())))
			return len(job.History.Events) > 0
		})
		fmt.Printf("HTTP %s: %s\n", status, job.History.Events[0].Kind)
	}
	return nil
}
