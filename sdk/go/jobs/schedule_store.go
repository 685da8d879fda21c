package jobs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tanda.invalid/tanda/internal/hook"
	"tanda.invalid/tanda/manage"
)

// scheduleStore has the schedules of a broker or of a [Fake].
type scheduleStore interface {
	put(ctx context.Context, s schedule) error
	// putList also deletes the application's other schedules, and returns their names.
	putList(ctx context.Context, l *scheduleList) ([]string, error)
}

// brokerSchedules is the [scheduleStore] of a broker. It creates missing queues.
type brokerSchedules struct{ *broker }

func (b brokerSchedules) put(ctx context.Context, s schedule) error {
	job := s.job
	return b.queues.ensure(ctx, job.Queue, func() (err error) {
		if s.job, err = b.adapt(ctx, job); err != nil {
			return err
		}
		return s.set(ctx, b.api)
	})
}

func (b brokerSchedules) putList(ctx context.Context, l *scheduleList) ([]string, error) {
	if deleted, err := b.sendList(ctx, l, false); !isMissing(err) {
		return deleted, err
	}
	// A list that is refused must create no queue.
	if _, err := b.sendList(ctx, l, true); err != nil {
		return nil, err
	}
	for _, queue := range slices.Compact(slices.Sorted(maps.Values(l.queueOf))) {
		if err := b.queues.ensureExists(ctx, queue); err != nil {
			return nil, err
		}
	}
	return b.sendList(ctx, l, false)
}

func (b brokerSchedules) sendList(ctx context.Context, l *scheduleList, isDryRun bool) (_ []string, err error) {
	entries := make([]hook.ScheduleEntry[manage.ScheduleSpec], len(l.schedules))
	for i, s := range l.schedules {
		if !isDryRun {
			if s.job, err = b.adapt(ctx, s.job); err != nil {
				return nil, fmt.Errorf("the schedule %q: %w", s.name, err)
			}
		}
		s.spec.FormerJobs = s.jobNames[1:]
		entries[i].Queue, entries[i].Name, entries[i].Spec = s.job.Queue, s.name, s.specWithJob()
	}
	deleted, err := setScheduleList(ctx, b.api, l.application, entries, isDryRun)
	if errors.Is(err, manage.ScheduleTaken) {
		return nil, invalid("%v", err)
	} else if errors.Is(err, manage.Code("not_found")) || errors.Is(err, manage.Code("method_not_allowed")) {
		return nil, fmt.Errorf("the broker has no route for a list of schedules; upgrade the broker: %w", err)
	}
	return deleted, err
}
