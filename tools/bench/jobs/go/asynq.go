package main

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"github.com/hibiken/asynq"
)

type asynqLibrary struct {
	redis  asynq.RedisClientOpt
	client *asynq.Client
}

func newAsynq(_ context.Context, address string) library {
	// With a connection for each sender or handler, all of them can share a sync.
	redis := asynq.RedisClientOpt{Addr: address, PoolSize: 128}
	return asynqLibrary{redis, asynq.NewClient(redis)}
}

func (l asynqLibrary) send(ctx context.Context, j job) {
	task := asynq.NewTask(j.Kind(), must(json.Marshal(j)))
	must(l.client.EnqueueContext(ctx, task, asynq.TaskID(strconv.Itoa(j.Number))))
}

func (l asynqLibrary) startWorker(_ context.Context, concurrency int, handle func(job)) {
	server := asynq.NewServer(l.redis, asynq.Config{
		Concurrency:       concurrency,
		TaskCheckInterval: 20 * time.Millisecond,
		LogLevel:          asynq.WarnLevel,
	})
	check(server.Start(asynq.HandlerFunc(func(_ context.Context, task *asynq.Task) error {
		var j job
		check(json.Unmarshal(task.Payload(), &j))
		handle(j)
		return nil
	})))
}
