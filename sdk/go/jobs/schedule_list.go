package jobs

import "context"

// ScheduleEntry is an argument of [Client.SetSchedules]. [Definition.ScheduleEntry] creates it.
type ScheduleEntry struct {
	build func(context.Context, chain) (schedule, error)
}

// scheduleList has the schedules that an application declares.
type scheduleList struct {
	application string
	schedules   []schedule
	queueOf     map[string]string // By the schedule's name.
}

func newScheduleList(
	ctx context.Context, application string, entries []ScheduleEntry, middleware chain,
) (*scheduleList, error) {
	if application == "" {
		return nil, invalid("the application's name is empty; pass the same name in each deployment")
	}
	l := &scheduleList{application: application, queueOf: map[string]string{}}
	for i, entry := range entries {
		if entry.build == nil {
			return nil, invalid("schedule %d is empty; use Definition.ScheduleEntry", i)
		}
		s, err := entry.build(ctx, middleware)
		if err != nil {
			return nil, err
		} else if _, ok := l.queueOf[s.name]; ok {
			return nil, invalid("the list has the schedule %q twice; give each its own name", s.name)
		}
		l.schedules, l.queueOf[s.name] = append(l.schedules, s), s.job.Queue
	}
	return l, nil
}
