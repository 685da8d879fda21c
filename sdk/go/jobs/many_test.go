package jobs

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

func TestSendManyReturnsTheFirstErrorAndAFakeKeepsTheOrder(t *testing.T) {
	entries := make([]Entry, 1000)
	for i := range entries {
		entries[i] = uniqueNote.Entry(note{strconv.Itoa(i)})
	}
	entries[300] = uniqueNote.Entry(note{}, TTL(0))
	fake := NewFake()
	results, err := fake.Client.SendMany(t.Context(), entries...)
	sent := uniqueNote.Sent(fake)
	if len(results) != 512 || len(sent) != 511 || err == nil || !errors.Is(err, results[300].Err) {
		t.Fatal(len(results), len(sent), err)
	}
	for i, job := range sent[:300] {
		if job.Args.Text != strconv.Itoa(i) {
			t.Fatal(i, job.Args)
		}
	}
	if _, err := fake.Client.SendMany(t.Context(), Entry{}); !errors.Is(err, tanda.ErrInvalid) {
		t.Error(err)
	}
}

func TestAJobThatAMiddlewareDropsIsNeitherPreparedNorScheduled(t *testing.T) {
	drop := func(context.Context, fila.Message, SendFunc) (fila.Receipt, error) {
		return fila.Receipt{}, nil
	}
	fake := NewFake(Middleware{Send: drop})
	_, prepared := uniqueNote.Prepare(t.Context(), fake.Client, note{})
	daily := manage.ScheduleSpec{Cron: "@daily"}
	scheduled := uniqueNote.Schedule(t.Context(), fake.Client, "a", daily, note{})
	if !errors.Is(prepared, tanda.ErrInvalid) || !errors.Is(scheduled, tanda.ErrInvalid) {
		t.Error(prepared, scheduled)
	}
}
