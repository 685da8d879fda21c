// The code of docs/guides/delays.md.
package main

import (
	"context"
	"fmt"
	"time"

	"tanda.invalid/guides/internal/example"
	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/manage"
)

type Reminder struct {
	User string `json:"user"`
}

var Remind = jobs.Define[Reminder]("remind", jobs.Queue("reminders"))

func main() { example.Main(run) }

func run(ctx context.Context, client *jobs.Client) error {
	sent, err := Remind.Send(ctx, client, Reminder{User: "ada"}, jobs.Delay(time.Hour))
	if err != nil {
		return err
	}

	// A later job overtakes the delayed one, which runs only after its release.
	example.Must(Remind.Send(ctx, client, Reminder{User: "bob"}))
	reminded := make(chan string, 2)
	worker := jobs.NewWorker(client, &jobs.WorkerOptions{Concurrency: 1})
	Remind.Handle(worker, func(_ context.Context, job *jobs.Job[Reminder]) error {
		reminded <- job.Args.User
		return nil
	})
	defer example.Start(ctx, worker)()
	fmt.Println("reminding", <-reminded)
	example.Must(client.Manage().Release(ctx, "reminders", manage.ByID(sent.ID.String())))
	fmt.Println("reminding", <-reminded)
	return nil
}
