// Bench compares the confirmed publishes per second of the SDK and of amqp091-go.
//
// Each client sends persistent 100-byte messages to a new durable queue over one connection, with
// the same number in flight. The clients take turns, and the results are medians of three rounds.
package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/firemq"
)

var (
	inFlight = flag.Int("in-flight", 1000, "unconfirmed messages")
	duration = flag.Duration("duration", 1500*time.Millisecond, "length of one round of one client")

	ctx  = context.Background()
	body = make([]byte, 100)
)

type result struct{ perSecond, cpuMicros float64 }

func main() {
	flag.Parse()
	clients := []struct {
		name        string
		run         func(queue string) result
		rates, cpus []float64
	}{{name: "amqp091-go", run: runAMQP}, {name: "fila", run: runFila}, {name: "firemq", run: runFireMQ}}
	for range 3 {
		for i := range clients {
			c := &clients[i]
			r := c.run("bench-" + rand.Text())
			c.rates, c.cpus = append(c.rates, r.perSecond), append(c.cpus, r.cpuMicros)
		}
	}
	median := func(values []float64) float64 { return slices.Sorted(slices.Values(values))[1] }
	fmt.Printf("%d in flight\n%-12s %12s %6s %16s\n", *inFlight, "client", "confirmed/s", "ratio", "CPU µs/message")
	for _, c := range clients {
		rate := median(c.rates)
		fmt.Printf("%-12s %12.0f %6.2f %16.2f\n", c.name, rate, rate/median(clients[0].rates), median(c.cpus))
	}
}

func runAMQP(queue string) result {
	conn := must(amqp.Dial(os.Getenv("TANDA_AMQP_URL")))
	defer conn.Close()
	ch := must(conn.Channel())
	must(ch.QueueDeclare(queue, true, false, false, false, nil))
	defer ch.QueueDelete(queue, false, false, false)
	check(ch.Confirm(false))
	m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
	return measure(
		func() *amqp.DeferredConfirmation {
			return must(ch.PublishWithDeferredConfirm("", queue, false, false, m))
		},
		func(c *amqp.DeferredConfirmation) {
			if !c.Wait() {
				log.Fatal("the broker nacked a message")
			}
		})
}

func runFila(queue string) result {
	client := must(fila.Dial(ctx, os.Getenv("TANDA_ADDR"), &fila.Options{MaxInFlight: *inFlight}))
	defer client.Close(ctx)
	must(client.Admin().CreateQueue(ctx, fila.QueueConfig{Name: queue}))
	defer client.Admin().DeleteQueue(ctx, queue)
	m := fila.Message{Queue: queue, Payload: body}
	return measure(
		func() *fila.PendingEnqueue { return must(client.Producer().EnqueueAsync(ctx, m)) },
		func(p *fila.PendingEnqueue) { must(p.Wait(ctx)) })
}

func runFireMQ(queue string) result {
	client := must(firemq.Dial(ctx, os.Getenv("TANDA_FIREMQ_URL"), &firemq.Options{MaxInFlight: *inFlight}))
	defer client.Close(ctx)
	must(client.DeclareQueue(ctx, firemq.Queue{Name: queue}))
	defer client.DeleteQueue(ctx, queue)
	m := firemq.Message{Key: queue, Body: body}
	return measure(
		func() *firemq.Confirmation { return must(client.PublishAsync(ctx, m)) },
		func(c *firemq.Confirmation) { check(c.Wait(ctx)) })
}

// measure keeps a window full: it waits for the oldest message before it sends the next.
func measure[T any](send func() T, wait func(T)) result {
	start, cpu := time.Now(), cpuTime()
	window := make([]T, *inFlight)
	for i := range window {
		window[i] = send()
	}
	sent := len(window)
	for ; time.Since(start) < *duration; sent += len(window) {
		for i := range window {
			wait(window[i])
			window[i] = send()
		}
	}
	for _, pending := range window {
		wait(pending)
	}
	return result{float64(sent) / time.Since(start).Seconds(), float64((cpuTime() - cpu).Microseconds()) / float64(sent)}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
