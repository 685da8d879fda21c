package jobs

import (
	"context"
	"fmt"
	"slices"
)

const applicationHeader = "tanda-application"

// ScheduleEntry is an argument of [Client.SetSchedules]. [Definition.ScheduleEntry] creates it.
type ScheduleEntry struct {
	build func(context.Context, chain) (schedule, error)
}

// scheduleStore has the schedules of a broker or of a [Fake].
type scheduleStore interface {
	// existing reads all queues that the login may read, which must include needed.
	existing(ctx context.Context, needed []string) ([]existingSchedule, error)
	// checkOptions fails if the queue's settings do not suit the job.
	checkOptions(ctx context.Context, s schedule) error
	put(ctx context.Context, s schedule) error
	// delete accepts that the schedule is already gone.
	delete(ctx context.Context, queue, name string) error
}

type existingSchedule struct{ queue, name, application, job, tenant string }

// scheduleList has the schedules that an application declares. Their jobs name the application.
type scheduleList struct {
	application string
	schedules   []schedule
	byName      map[string]schedule
}

func newScheduleList(
	ctx context.Context, application string, entries []ScheduleEntry, middleware chain,
) (*scheduleList, error) {
	if application == "" {
		return nil, invalid("the application's name is empty; pass the same name in each deployment")
	}
	l := &scheduleList{application: application, byName: map[string]schedule{}}
	for i, entry := range entries {
		if entry.build == nil {
			return nil, invalid("schedule %d is empty; use Definition.ScheduleEntry", i)
		}
		s, err := entry.build(ctx, middleware)
		if err != nil {
			return nil, err
		} else if _, ok := l.byName[s.name]; ok {
			return nil, invalid("the list has the schedule %q twice; give each its own name", s.name)
		}
		s.job.Headers[applicationHeader] = application
		l.schedules, l.byName[s.name] = append(l.schedules, s), s
	}
	return l, nil
}

// apply sets the schedules, and deletes the application's others.
func (l *scheduleList) apply(ctx context.Context, store scheduleStore) (deleted []string, _ error) {
	var queues []string
	for _, s := range l.schedules {
		queues = append(queues, s.job.Queue)
	}
	existing, err := store.existing(ctx, queues)
	if err != nil {
		return nil, err
	}
	obsolete, err := l.obsolete(existing)
	if err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context, schedule) error{store.checkOptions, store.put} {
		for _, s := range l.schedules {
			if err := step(ctx, s); err != nil {
				return nil, fmt.Errorf("the schedule %q: %w", s.name, err)
			}
		}
	}
	for _, old := range obsolete {
		if err := store.delete(ctx, old.queue, old.name); err != nil {
			return nil, fmt.Errorf("deleting the schedule %q: %w", old.name, err)
		}
		deleted = append(deleted, old.name)
	}
	slices.Sort(deleted)
	return deleted, nil
}

// obsolete returns the application's schedules that the list lacks, and fails on a conflict.
func (l *scheduleList) obsolete(existing []existingSchedule) (found []existingSchedule, _ error) {
	for _, old := range existing {
		s, ok := l.byName[old.name]
		isListed, isOwn := ok && s.job.Queue == old.queue, old.application == l.application
		if isOwn && !isListed {
			found = append(found, old)
		} else if isOwn || !isListed {
			continue
		} else if conflict := old.conflict(s); conflict != "" {
			return nil, invalid("the schedule %q of the queue %q %s; use another name, or delete "+
				"that schedule. No schedule was changed", old.name, old.queue, conflict)
		}
	}
	return found, nil
}

// conflict says why s may not adopt the schedule, or returns "".
func (old existingSchedule) conflict(s schedule) string {
	if old.application != "" {
		return fmt.Sprintf("belongs to the application %q", old.application)
	}
	return s.conflict(old.job, old.tenant)
}
