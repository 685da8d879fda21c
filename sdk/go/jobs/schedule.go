package jobs

import (
	"context"
	"errors"
	"fmt"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

// schedule is a call of [Definition.Schedule], or an entry of [Client.SetSchedules].
type schedule struct {
	name     string
	spec     manage.ScheduleSpec
	job      fila.Message
	jobNames []string // The current name and the former ones.
}

// set creates or replaces the schedule, unless it belongs to another tenant or job.
func (s schedule) set(ctx context.Context, api *manage.Client) error {
	spec := s.specWithJob()
	_, err := api.SetSchedule(ctx, s.job.Queue, s.name, spec)
	// A node that checks no owners would refuse the former names.
	if errors.Is(err, manage.ScheduleTaken) && len(s.jobNames) > 1 {
		spec.FormerJobs = s.jobNames[1:]
		_, err = api.SetSchedule(ctx, s.job.Queue, s.name, spec)
	}
	return err
}

func (s schedule) specWithJob() manage.ScheduleSpec {
	headers := map[string]any{}
	for name, value := range s.job.Headers {
		headers[name] = value
	}
	s.spec.Message = manage.ScheduledMessage{
		Payload: s.job.Payload, FairnessKey: s.job.FairnessKey, Headers: headers,
	}
	return s.spec
}

func describeTenant(tenant string) string {
	if tenant == "" {
		return "no tenant"
	}
	return fmt.Sprintf("the tenant %q", tenant)
}
