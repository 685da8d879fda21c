// The code of docs/guides/schedules.md.
package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"tanda.invalid/guides/internal/example"
	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/manage"
)

type ReportArgs struct {
	Kind string `json:"kind"`
}

var Report = jobs.Define[ReportArgs]("report", jobs.Queue("reports"))

func main() { example.Main(run) }

func run(ctx context.Context, client *jobs.Client) error {
	everySecond := manage.ScheduleSpec{Every: time.Second}
	err := Report.Schedule(ctx, client, "acme-live", everySecond, ReportArgs{Kind: "live"}, jobs.Tenant("acme"))
	if err != nil {
		return err
	}
	runs := make(chan string, 100)
	worker := jobs.NewWorker(client, nil)
	Report.Handle(worker, func(_ context.Context, job *jobs.Job[ReportArgs]) error {
		schedule := job.Delivery.Headers["x-schedule"]
		runs <- fmt.Sprintf("the schedule %s sent the %s report of %s", schedule, job.Args.Kind, job.Tenant)
		return nil
	})
	defer example.Start(ctx, worker)()
	fmt.Println(<-runs)
	example.Check(client.Manage().DeleteSchedule(ctx, "reports", "acme-live"))

	weekdays := manage.ScheduleSpec{Cron: "0 9 * * mon-fri", TimeZone: "Europe/Berlin"}
	err = Report.Schedule(ctx, client, "acme-daily", weekdays, ReportArgs{Kind: "daily"}, jobs.Tenant("acme"))
	if err != nil {
		return err
	}

	old := Report.ScheduleEntry("old", manage.ScheduleSpec{Cron: "@daily"}, ReportArgs{Kind: "old"})
	example.Must(client.SetSchedules(ctx, "shop", old))
	deleted, err := client.SetSchedules(ctx, "shop",
		Report.ScheduleEntry("sales", manage.ScheduleSpec{Cron: "@daily"}, ReportArgs{Kind: "sales"}),
		Report.ScheduleEntry("stock", manage.ScheduleSpec{Cron: "@hourly"}, ReportArgs{Kind: "stock"}),
	)
	fmt.Println("deleted:", strings.Join(example.Must(deleted, err), " "))

	for _, it := range example.Must(client.Manage().Schedules(ctx, "reports", manage.ScheduleFilter{})) {
		fmt.Printf("%s runs at %s in %s\n", it.Name, it.Cron, it.TimeZone)
	}
	return nil
}
