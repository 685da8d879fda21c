package jobs

import (
	"context"
	"errors"
	"slices"
	"testing"

	"tanda.invalid/tanda/fila"
)

func TestTheFinalJobOfTheFakeFollowsItsBatch(t *testing.T) {
	page, join := Define[note]("page"), Define[note]("join")
	final := join.Final(note{"all"})
	for name, test := range map[string]struct {
		final                       *Final
		cancelsBefore, cancelsAfter bool
		state                       string
		joined                      []FinishedBatch
	}{
		"a failure":             {final: final, state: "failed"},
		"always":                {final: final.Always(), state: "finished", joined: []FinishedBatch{{Name: "doc", Completed: 1, Failed: 1}}},
		"an early cancellation": {final: final.Always(), cancelsBefore: true, state: "cancelled"},
		"a late cancellation":   {final: final.Always(), cancelsAfter: true, state: "cancelled"},
	} {
		fake := NewFake()
		worker, batch := NewWorker(fake.Client, nil), page.Batch(fake.Client, "doc", "")
		var joined []FinishedBatch
		page.Handle(worker, func(_ context.Context, job *Job[note]) error {
			if job.Args.Text == "bad" {
				return errors.New("no")
			}
			return nil
		})
		join.Handle(worker, func(_ context.Context, job *Job[note]) error {
			joined = append(joined, *job.Batch)
			return nil
		})
		cancel := func(isWanted bool) {
			if !isWanted {
				return
			}
			first, _ := batch.Cancel(t.Context())
			if second, _ := batch.Cancel(t.Context()); !first || second {
				t.Error(name, first, second)
			}
		}
		cancel(test.cancelsBefore)
		pages := []note{{"bad"}, {"good"}}
		err := page.SendBatch(t.Context(), fake.Client, "doc", pages, test.final)
		if isBlocked := errors.Is(err, ErrBatchCancelled); isBlocked != test.cancelsBefore ||
			err != nil && !(isBlocked && errors.Is(err, fila.ErrPermanent)) {
			t.Fatal(name, err)
		}
		cancel(test.cancelsAfter)
		if err := fake.Drain(t.Context(), worker); (err == nil) != (test.state == "cancelled") {
			t.Error(name, err)
		}
		if err := fake.Drain(t.Context(), worker); err != nil {
			t.Error(name, err)
		}
		if counts, _ := batch.Counts(t.Context()); counts.State != test.state || !slices.Equal(joined, test.joined) {
			t.Error(name, counts, joined)
		}
	}
}
