// Rpc sends a request and receives the reply on a temporary queue.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"tanda.invalid/tanda/firemq"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	client, err := firemq.Dial(ctx, cmp.Or(os.Getenv("TANDA_FIREMQ_URL"), "fire://127.0.0.1"), nil)
	check(err)
	defer client.Close(ctx)

	_, err = client.DeclareQueue(ctx, firemq.Queue{Name: "go-upper", Transient: true, AutoDelete: true})
	check(err)
	serving, stop := context.WithCancel(ctx)
	stopped := make(chan error)
	go func() {
		stopped <- client.Work(serving, "go-upper", nil, func(ctx context.Context, request *firemq.Delivery) error {
			reply := firemq.Text("", request.ReplyTo, strings.ToUpper(request.Text()))
			reply.CorrelationID = request.CorrelationID
			reply.AllowUnroutable = true // The requester may have gone, together with its queue.
			return client.Publish(ctx, reply)
		})
	}()

	replyQueue, err := client.TemporaryQueue(ctx)
	check(err)
	replies, err := client.Subscribe(ctx, replyQueue, &firemq.SubscribeOptions{NoAck: true})
	check(err)
	request := firemq.Text("", "go-upper", "hello")
	request.ReplyTo, request.CorrelationID = replyQueue, rand.Text()
	check(client.Publish(ctx, request))
	for reply, err := range replies.All(ctx) {
		check(err)
		if reply.CorrelationID == request.CorrelationID {
			fmt.Println("the reply is", reply.Text())
			break
		}
	}
	stop()
	check(<-stopped)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
