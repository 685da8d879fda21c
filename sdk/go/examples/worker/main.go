// Worker enqueues jobs for two tenants and processes them with a throttle and a retry.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sync/atomic"
	"time"

	"tanda.invalid/tanda/fila"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	client, err := fila.Dial(ctx, cmp.Or(os.Getenv("TANDA_ADDR"), "127.0.0.1:5555"), nil)
	check(err)
	defer client.Close(ctx)

	if _, err := client.Admin().CreateQueue(ctx, fila.QueueConfig{Name: "go-mail"}); !errors.Is(err, fila.QueueAlreadyExists) {
		check(err)
	}
	jobs := []fila.Message{
		{Queue: "go-mail", FairnessKey: "acme", Payload: []byte("welcome")},
		{Queue: "go-mail", FairnessKey: "acme", Payload: []byte("invoice")},
		{Queue: "go-mail", FairnessKey: "globex", Payload: []byte("reminder")},
	}
	for _, result := range client.Producer().EnqueueBatch(ctx, jobs) {
		check(result.Err)
	}

	opts := &fila.WorkOptions{Concurrency: 4, Throttles: []fila.Throttle{{
		Name:   "go-smtp",
		Limits: []fila.Limit{{Deliveries: 10, Per: time.Second}},
		Key:    []fila.KeyPart{{Kind: fila.KeyFairness}},
	}}}
	working, stop := context.WithCancel(ctx)
	defer stop()
	var sent atomic.Int64
	check(client.Consumer().Work(working, "go-mail", opts, func(_ context.Context, d *fila.Delivery) error {
		if string(d.Payload) == "invoice" && d.Attempt == 1 {
			return fila.RetryAfter(50*time.Millisecond, errors.New("the mail server is busy"))
		}
		fmt.Printf("sent %s for %s in attempt %d\n", d.Payload, d.FairnessKey, d.Attempt)
		if sent.Add(1) == int64(len(jobs)) {
			stop()
		}
		return nil
	}))
	check(client.Admin().DeleteQueue(ctx, "go-mail"))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
