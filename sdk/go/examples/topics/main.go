// Topics selects messages by patterns, in which * is one word and # is any number of words.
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

	check(client.DeclareExchange(ctx, firemq.Exchange{Name: "go-events", Type: "topic", AutoDelete: true}))
	queue, err := client.TemporaryQueue(ctx)
	check(err)
	for _, pattern := range []string{"order.*", "#.failed"} {
		check(client.Bind(ctx, firemq.Binding{Exchange: "go-events", Key: pattern, Queue: queue}))
	}
	for _, key := range []string{"order.created", "user.created", "mail.smtp.failed"} {
		check(client.Publish(ctx, firemq.Message{Exchange: "go-events", Key: key}))
	}

	sub, err := client.Subscribe(ctx, queue, nil)
	check(err)
	for d, err := range sub.All(ctx) {
		check(err)
		fmt.Println("received", d.Key)
		check(d.Ack())
		if d.Key == "mail.smtp.failed" {
			break // Leaving the loop closes the subscription.
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
