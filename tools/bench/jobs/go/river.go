package main

import (
	"context"
	"log/slog"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

type riverLibrary struct {
	driver *riverpgxv5.Driver
	client *river.Client[pgx.Tx]
}

func (job) Kind() string { return "job" }

func newRiver(ctx context.Context, url string) library {
	driver := riverpgxv5.New(must(pgxpool.New(ctx, url+"&pool_max_conns=100")))
	must(must(rivermigrate.New(driver, nil)).Migrate(ctx, rivermigrate.DirectionUp, nil))
	return riverLibrary{driver, must(river.NewClient(driver, riverConfig()))}
}

func riverConfig() *river.Config {
	return &river.Config{
		// The default allows only ten fetches, and ten notifications of new jobs, in a second.
		FetchCooldown:     river.FetchCooldownMin,
		FetchPollInterval: 20 * time.Millisecond,
		Logger:            slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
}

func (l riverLibrary) send(ctx context.Context, j job) { must(l.client.Insert(ctx, j, nil)) }

func (l riverLibrary) startWorker(ctx context.Context, concurrency int, handle func(job)) {
	config := riverConfig()
	config.Queues = map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: concurrency}}
	config.Workers = river.NewWorkers()
	river.AddWorker(config.Workers, river.WorkFunc(func(_ context.Context, j *river.Job[job]) error {
		handle(j.Args)
		return nil
	}))
	check(must(river.NewClient(l.driver, config)).Start(ctx))
}
