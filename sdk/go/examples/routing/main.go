// Routing selects messages by their exact key, and detects those that no queue receives.
package main

import (
	"cmp"
	"context"
	"errors"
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

	check(client.DeclareExchange(ctx, firemq.Exchange{Name: "go-logs", Type: "direct", AutoDelete: true}))
	queue, err := client.TemporaryQueue(ctx)
	check(err)
	check(client.Bind(ctx, firemq.Binding{Exchange: "go-logs", Key: "error", Queue: queue}))

	for _, level := range []string{"info", "error"} {
		m := firemq.Text("go-logs", level, "a line of level "+level)
		m.Mandatory = true
		if err := client.Publish(ctx, m); errors.Is(err, firemq.ErrUnroutable) {
			fmt.Println("no queue is bound to", level)
		} else {
			check(err)
		}
	}

	d, err := client.Get(ctx, queue)
	check(err)
	fmt.Println("received", d.Text())
	check(d.Ack())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
