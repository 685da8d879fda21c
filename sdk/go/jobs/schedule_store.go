package jobs

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

// brokerSchedules is the [scheduleStore] of a broker.
type brokerSchedules struct{ *broker }

func (b brokerSchedules) existing(
	ctx context.Context, needed []string,
) (found []existingSchedule, _ error) {
	queues, err := queueNames(ctx, b.api)
	if err != nil {
		return nil, err
	}
	for _, queue := range slices.Compact(slices.Sorted(slices.Values(append(queues, needed...)))) {
		schedules, err := b.api.Schedules(ctx, queue, manage.ScheduleFilter{})
		refusal, ok := errors.AsType[*manage.Error](err)
		if ok && refusal.Status == http.StatusForbidden && !slices.Contains(needed, queue) {
			continue
		} else if unlessGone(err) != nil {
			return nil, err
		}
		for _, s := range schedules {
			old := existingSchedule{queue: queue, name: s.Name, tenant: s.Message.FairnessKey}
			old.application, _ = s.Message.Headers[applicationHeader].(string)
			old.job, _ = s.Message.Headers[NameHeader].(string)
			found = append(found, old)
		}
	}
	return found, nil
}

func (b brokerSchedules) checkOptions(ctx context.Context, s schedule) error {
	return b.withAdapted(ctx, s, func(schedule) error { return nil })
}

func (b brokerSchedules) put(ctx context.Context, s schedule) error {
	return b.withAdapted(ctx, s, func(s schedule) error { return s.set(ctx, b.api) })
}

func (b brokerSchedules) delete(ctx context.Context, queue, name string) error {
	if err := b.api.DeleteSchedule(ctx, queue, name); !errors.Is(err, manage.ScheduleNotFound) {
		return unlessGone(err)
	}
	return nil
}

// withAdapted gives use the schedule with the headers of its queue, and creates a missing queue.
func (b brokerSchedules) withAdapted(ctx context.Context, s schedule, use func(schedule) error) error {
	job := s.job
	return b.queues.ensure(ctx, job.Queue, func() (err error) {
		if s.job, err = b.adapt(ctx, job); err != nil {
			return err
		}
		return use(s)
	})
}

// fakeSchedules is the [scheduleStore] of a [Fake].
type fakeSchedules struct {
	mu   sync.Mutex
	jobs map[string]fila.Message // By the schedule's name.
}

func (f *fakeSchedules) existing(context.Context, []string) (found []existingSchedule, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, m := range f.jobs {
		found = append(found, existingSchedule{
			m.Queue, name, m.Headers[applicationHeader], m.Headers[NameHeader], m.FairnessKey,
		})
	}
	return found, nil
}

func (*fakeSchedules) checkOptions(context.Context, schedule) error { return nil }

func (f *fakeSchedules) put(_ context.Context, s schedule) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	old, application := f.jobs[s.name], s.job.Headers[applicationHeader]
	isSameList := application != "" && application == old.Headers[applicationHeader]
	if old.Queue == s.job.Queue && !isSameList && !s.spec.Replace {
		if conflict := s.conflict(old.Headers[NameHeader], old.FairnessKey); conflict != "" {
			text := fmt.Sprintf("the schedule %q %s; use another name", s.name, conflict)
			return &manage.Error{Status: http.StatusConflict, Code: manage.ScheduleTaken, Message: text}
		}
	}
	f.jobs[s.name] = s.job
	return nil
}

func (f *fakeSchedules) delete(_ context.Context, queue, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.jobs[name].Queue == queue {
		delete(f.jobs, name)
	}
	return nil
}
