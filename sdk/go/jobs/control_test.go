package jobs

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/manage"
)

func TestWaitEndsWithItsContextOrWithTheJobOfTheFake(t *testing.T) {
	fake, d := NewFake(), Define[note]("a")
	worker := NewWorker(fake.Client, nil)
	d.Handle(worker, func(_ context.Context, job *Job[note]) error {
		if job.Args.Text == string(Failed) {
			return errEmpty
		}
		return nil
	})
	for _, want := range []State{Completed, Failed} {
		sent, _ := d.Send(t.Context(), fake.Client, note{string(want)}, Track())
		ended := make(chan State)
		go func() {
			state, _ := fake.Client.Wait(t.Context(), sent.TrackingID)
			ended <- state
		}()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		state, err := fake.Client.Wait(ctx, sent.TrackingID)
		if cancel(); state != Waiting || !errors.Is(err, context.DeadlineExceeded) {
			t.Error(state, err)
		}
		fake.Drain(t.Context(), worker)
		if state := <-ended; state != want {
			t.Error(state, want)
		}
		if state, err := fake.Client.Wait(t.Context(), sent.TrackingID+"0"); state != Unknown || err != nil {
			t.Error(state, err)
		}
	}
}

func TestTheFakeSetsAdoptsAndDeletesSchedules(t *testing.T) {
	ctx, fake, d := t.Context(), NewFake(), Define[note]("a")
	daily := manage.ScheduleSpec{Cron: "@daily"}
	entry := func(name string) ScheduleEntry { return d.ScheduleEntry(name, daily, note{name}) }
	for _, name := range []string{"single", "adopted"} {
		d.Schedule(ctx, fake.Client, name, daily, note{"x"})
	}
	fake.Client.SetSchedules(ctx, "other", entry("foreign"))
	fake.Client.SetSchedules(ctx, "shop", entry("adopted"), entry("moved"))
	moved := Define[note]("a", Queue("q")).ScheduleEntry("moved", daily, note{"x"})
	if deleted, err := fake.Client.SetSchedules(ctx, "shop", moved); !slices.Equal(deleted, []string{"adopted", "moved"}) {
		t.Error(deleted, err)
	}
	for cause, wrong := range map[string]ScheduleEntry{
		`"other"`: entry("foreign"), "ScheduleEntry": {}, errEmpty.Error(): entry(""),
	} {
		_, err := fake.Client.SetSchedules(ctx, "shop", wrong)
		if !errors.Is(err, tanda.ErrInvalid) || !strings.Contains(err.Error(), cause) {
			t.Error(cause, err)
		}
	}
	schedules := fake.Schedules()
	names := slices.Sorted(maps.Keys(schedules))
	if !slices.Equal(names, []string{"foreign", "moved", "single"}) || schedules["moved"].Queue != "q" {
		t.Error(schedules)
	}
}

func TestANegativeTimeoutIsRefused(t *testing.T) {
	defer func() {
		if err, _ := recover().(error); err == nil || !strings.Contains(err.Error(), "-1s") {
			t.Error(err)
		}
	}()
	Define[note]("a", Timeout(-time.Second))
}
