// Worker enqueues jobs for two tenants, and processes them with a throttle and a cooldown.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	client, err := fila.Dial(ctx, cmp.Or(os.Getenv("TANDA_ADDR"), "127.0.0.1:5555"), nil)
	check(err)
	defer client.Close(ctx)

	manager, err := manage.New(cmp.Or(os.Getenv("TANDA_HTTP_URL"), "http://127.0.0.1:15672"), nil)
	check(err)
	defer manager.Close()
	// A failed job is retried for over an hour.
	_, err = manager.EnsureQueue(ctx, "go-mail", manage.Settings{"max-attempts": 20, "retry-max-ms": 10 * time.Minute, "retry-jitter": 20})
	check(err)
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
		if status, header := post(d.FairnessKey); status == http.StatusTooManyRequests {
			seconds, err := strconv.Atoi(header.Get("Retry-After"))
			if err != nil {
				seconds = 30
			}
			// The tenant's jobs wait without using an attempt, and the other tenants continue.
			return fila.CoolDown(time.Duration(seconds)*time.Second, errors.New("HTTP 429"))
		}
		fmt.Printf("sent %s for %s in attempt %d\n", d.Payload, d.FairnessKey, d.Attempt)
		if sent.Add(1) == int64(len(jobs)) {
			stop()
		}
		return nil
	}))
	check(client.Admin().DeleteQueue(ctx, "go-mail"))
}

var refused atomic.Bool

// post simulates an HTTP request. The first one for acme gets a 429.
func post(tenant string) (status int, header http.Header) {
	if tenant == "acme" && !refused.Swap(true) {
		return http.StatusTooManyRequests, http.Header{"Retry-After": {"1"}}
	}
	return http.StatusOK, nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
