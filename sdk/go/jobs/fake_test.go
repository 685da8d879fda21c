package jobs

import (
	"context"
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tanda.invalid/tanda"
)

type note struct {
	Text string `json:"text"`
}

var errEmpty = errors.New("the text is empty")

func (n *note) Validate() error {
	if n.Text == "" {
		return errEmpty
	}
	return nil
}

func TestDrainRunsChildrenAndThenTheFinalJobThroughTheMiddleware(t *testing.T) {
	page := Define[note]("page")
	child := Define[note]("child")
	join := Define[note]("join", Queue("q"))
	var runs []string
	fake := NewFake(Middleware{Run: func(ctx context.Context, run *Run, next RunFunc) error {
		runs = append(runs, run.Name+" for "+run.Tenant)
		return next(ctx, run)
	}})
	worker, failure := NewWorker(fake.Client, nil), errors.New("no")
	page.Handle(worker, func(ctx context.Context, job *Job[note]) error {
		_, err := child.Send(ctx, fake.Client, job.Args)
		return err
	})
	child.Handle(worker, func(context.Context, *Job[note]) error { return nil })
	join.Handle(worker, func(context.Context, *Job[note]) error { return failure })

	pages, final := []note{{"1"}, {"2"}}, join.Final(note{"all"})
	options := []SendOption{Tenant("a"), IdempotencyKey("k")}
	err := page.SendBatch(t.Context(), fake.Client, "b", pages, final, options...)
	if err != nil {
		t.Fatal(err)
	}
	if err := fake.Drain(t.Context(), worker); !errors.Is(err, failure) {
		t.Error(err)
	}
	want := []string{"page for a", "page for a", "child for a", "child for a", "join for a"}
	if !slices.Equal(runs, want) {
		t.Error(runs)
	}
	if sent := child.Sent(fake); len(sent) != 2 || sent[1].Args != pages[1] {
		t.Error(sent)
	}
	if key := fake.Messages()[1].IdempotencyKey; key != "4:page:1:a:k/1" {
		t.Error(key)
	}
}

func TestDrainLimitsOnlyTheJobsThatHandlersSend(t *testing.T) {
	const waiting, limit = 10_001, 10_000
	for _, children := range []int{limit, limit + 1} {
		fake, poll, runs := NewFake(), Define[note]("poll"), 0
		worker := NewWorker(fake.Client, nil)
		poll.Handle(worker, func(ctx context.Context, job *Job[note]) (err error) {
			if runs++; runs >= waiting && runs < waiting+children {
				_, err = poll.Send(ctx, fake.Client, job.Args)
			}
			return err
		})
		for range waiting {
			poll.Send(t.Context(), fake.Client, note{"x"})
		}
		err := fake.Drain(t.Context(), worker)
		if runs != waiting+limit || (err != nil) != (children > limit) ||
			err != nil && !strings.Contains(err.Error(), `"poll"`) {
			t.Errorf("with %d children: %v after %d runs", children, err, runs)
		}
	}
}

func TestInvalidJobsAreNotSent(t *testing.T) {
	fake := NewFake()
	for i, err := range []error{
		trySend(fake, note{}), trySend(fake, &note{}),
		trySend(fake, (*note)(nil)), trySend(fake, []int{}),
		trySend(fake, note{"x"}, TTL(0)), trySend(fake, note{"x"}, Cost(math.NaN())),
	} {
		if !errors.Is(err, tanda.ErrInvalid) || errors.Is(err, errEmpty) != (i < 2) {
			t.Errorf("case %d: %v", i, err)
		}
	}
	if sent := fake.Messages(); len(sent) > 0 {
		t.Error(sent)
	}
}

func trySend[Args any](fake *Fake, args Args, options ...SendOption) error {
	_, err := Define[Args]("a").Send(context.Background(), fake.Client, args, options...)
	return err
}

func TestTrackingIDHasTheQueueAndTheTenant(t *testing.T) {
	fake := NewFake()
	d := Define[note]("é", Queue("1:q"))
	receipt, _ := d.Send(t.Context(), fake.Client, note{"x"}, Tenant("t:"), IdempotencyKey("k"))
	id := receipt.TrackingID
	if job, err := id.parse(); job != (trackedJob{"1:q", "t:", "2:é:2:t::k"}) {
		t.Error(id, job, err)
	}
	for end := range len(id) - 1 {
		if _, err := id[:end].parse(); !errors.Is(err, tanda.ErrInvalid) {
			t.Errorf("%q was accepted", id[:end])
		}
	}
}

func TestTheNextDrainRunsTheHandlerOfADeadLetterOnce(t *testing.T) {
	split, dead := Define[note]("split", Queue("docs")), Define[note]("split", Queue("docs.dlq"))
	fake := NewFake()
	worker := NewWorker(fake.Client, nil)
	var seen []string
	split.Handle(worker, func(context.Context, *Job[note]) error { return errEmpty })
	dead.Handle(worker, func(_ context.Context, job *Job[note]) error {
		headers := job.Delivery.Headers
		seen = append(seen, job.Args.Text, job.Tenant, headers["x-dead-letter-source"], headers["x-dead-letter-error"])
		return nil
	})
	receipt, err := split.Send(t.Context(), fake.Client, note{"a"}, Tenant("acme"), Track())
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []error{errEmpty, nil, nil} {
		if err := fake.Drain(t.Context(), worker); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	state, _ := fake.Client.Status(t.Context(), receipt.TrackingID)
	if state != Failed || !slices.Equal(seen, []string{"a", "acme", "docs", errEmpty.Error()}) {
		t.Fatalf("the job is %v, and the handler saw %q", state, seen)
	}
}

func TestAFailedJobIsListedAndSendsItsJobForDeadLetters(t *testing.T) {
	ctx, fake, notify := t.Context(), NewFake(), Define[DeadLetter]("notify")
	d, worker := Define[note]("a", OnDeadLetter(notify)), NewWorker(fake.Client, nil)
	d.Handle(worker, func(context.Context, *Job[note]) error { return errEmpty })
	first, _ := d.Send(ctx, fake.Client, note{"x"}, Tenant("acme"), IdempotencyKey("k"))
	second, _ := d.Send(ctx, fake.Client, note{"y"}, Tenant("acme"), IdempotencyKey("k"))
	if waiting, _ := d.Waiting(ctx, fake.Client, 9); len(waiting) != 1 || !second.Duplicate ||
		second.ID != first.ID {
		t.Error(waiting, second)
	}
	fake.Drain(ctx, worker)
	if failed, _ := d.Failed(ctx, fake.Client, 9); len(failed) != 1 ||
		failed[0].Error != errEmpty.Error() {
		t.Error(failed)
	}
	want := DeadLetter{"a", []byte(`{"text":"x"}`), errEmpty.Error()}
	if sent := notify.Sent(fake); len(sent) != 1 || sent[0].Tenant != "acme" ||
		!reflect.DeepEqual(sent[0].Args, want) {
		t.Error(sent)
	}
}
