package jobs

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

const applicationHeader = "tanda-application"

// fakeSchedules is the [scheduleStore] of a [Fake].
type fakeSchedules struct {
	mu   sync.Mutex
	jobs map[string]fila.Message // By the schedule's name.
}

func (f *fakeSchedules) put(_ context.Context, s schedule) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if text := f.conflict(s, ""); text != "" && !s.spec.Replace {
		return &manage.Error{Status: http.StatusConflict, Code: manage.ScheduleTaken, Message: text}
	}
	f.jobs[s.name] = s.job
	return nil
}

func (f *fakeSchedules) putList(_ context.Context, l *scheduleList) (deleted []string, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range l.schedules {
		if text := f.conflict(s, l.application); text != "" {
			return nil, invalid("%s", text)
		}
	}
	for name, old := range f.jobs {
		if old.Headers[applicationHeader] == l.application && old.Queue != l.queueOf[name] {
			deleted = append(deleted, name)
			delete(f.jobs, name)
		}
	}
	for _, s := range l.schedules {
		s.job.Headers[applicationHeader] = l.application
		f.jobs[s.name] = s.job
	}
	slices.Sort(deleted)
	return deleted, nil
}

// conflict says why the broker would not let s replace the schedule of its name, or returns "".
func (f *fakeSchedules) conflict(s schedule, application string) string {
	old := f.jobs[s.name]
	owner, job, tenant := old.Headers[applicationHeader], old.Headers[NameHeader], old.FairnessKey
	isOwn := slices.Contains(s.jobNames, job) && (tenant == "" || tenant == s.job.FairnessKey)
	cause := fmt.Sprintf("sends the job %q for %s", job, describeTenant(tenant))
	if owner != "" && application != "" {
		isOwn, cause = owner == application, fmt.Sprintf("belongs to the application %q", owner)
	}
	if isOwn || old.Queue != s.job.Queue {
		return ""
	}
	return fmt.Sprintf("the schedule %q %s; use another name", s.name, cause)
}
