// Fanout sends a copy of a message to every subscriber.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"tanda.invalid/tanda/firemq"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	client, err := firemq.Dial(ctx, cmp.Or(os.Getenv("TANDA_FIREMQ_URL"), "fire://127.0.0.1"), nil)
	check(err)
	defer client.Close(ctx)

	check(client.DeclareExchange(ctx, firemq.Exchange{Name: "go-news", Type: "fanout", AutoDelete: true}))
	var subscribers []*firemq.Subscription
	for range 2 {
		queue, err := client.TemporaryQueue(ctx)
		check(err)
		check(client.Bind(ctx, firemq.Binding{Exchange: "go-news", Queue: queue}))
		sub, err := client.Subscribe(ctx, queue, nil)
		check(err)
		subscribers = append(subscribers, sub)
	}

	check(client.Publish(ctx, firemq.Text("go-news", "", "hello")))
	for i, sub := range subscribers {
		d, err := sub.Next(ctx)
		check(err)
		fmt.Println("subscriber", i, "received", d.Text())
		check(d.Ack())
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
