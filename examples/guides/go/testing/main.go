// The code of docs/guides/testing.md.
package main

import (
	"context"
	"fmt"
	"regexp"
	"testing"

	"tanda.invalid/guides/internal/example"
	"tanda.invalid/tanda/jobs"
)

type Email struct {
	To string `json:"to"`
}

var Welcome = jobs.Define[Email]("welcome", jobs.Queue("emails"))

func welcome(_ context.Context, job *jobs.Job[Email]) error {
	fmt.Println("welcoming", job.Args.To)
	return nil
}

func signUp(ctx context.Context, client *jobs.Client, address string) {
	example.Must(Welcome.Send(ctx, client, Email{To: address}))
}

func TestSignUp(t *testing.T) {
	fake := jobs.NewFake()
	signUp(t.Context(), fake.Client, "ada@example.com")
	if sent := Welcome.Sent(fake); len(sent) != 1 || sent[0].Args.To != "ada@example.com" {
		t.Fatalf("sent %v", sent)
	}
	worker := jobs.NewWorker(fake.Client, nil)
	Welcome.Handle(worker, welcome)
	if err := fake.Drain(t.Context(), worker); err != nil {
		t.Fatal(err)
	}
}

// main replaces `go test`, so that this program runs as the others do.
func main() {
	tests := []testing.InternalTest{{Name: "TestSignUp", F: TestSignUp}}
	testing.Main(regexp.MatchString, tests, nil, nil)
}
