package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"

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

// set creates or replaces the schedule, unless it belongs to another tenant.
func (s schedule) set(ctx context.Context, api *manage.Client, log *slog.Logger) error {
	queue, job := s.job.Queue, s.jobNames[0]
	previousJob := job
	var refusal *manage.Error
	switch existing, err := api.Schedule(ctx, queue, s.name); {
	case errors.Is(err, manage.ScheduleNotFound):
	case errors.As(err, &refusal) && refusal.Status == http.StatusForbidden:
		log.Warn("cannot read the schedule, so this call may replace that of another tenant or job",
			"queue", queue, "schedule", s.name, "error", err)
	case err != nil:
		return err
	case existing.Message.FairnessKey != s.job.FairnessKey:
		return invalid("the schedule %q of the queue %q has %s, but this job has %s; "+
			"a queue's schedules share their names, so include the tenant in the name",
			s.name, queue, describeTenant(existing.Message.FairnessKey),
			describeTenant(s.job.FairnessKey))
	default:
		previousJob, _ = existing.Message.Headers[NameHeader].(string)
	}
	_, err := api.SetSchedule(ctx, queue, s.name, s.specWithJob())
	if err == nil && !slices.Contains(s.jobNames, previousJob) {
		log.Warn("replaced the schedule of another job; give each job's schedule its own name",
			"queue", queue, "schedule", s.name, "previous", previousJob, "job", job)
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
