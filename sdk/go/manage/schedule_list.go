package manage

import (
	"context"
	"net/http"

	"tanda.invalid/tanda/internal/hook"
)

func init() { hook.SetScheduleList = setScheduleList }

// setScheduleList sets all schedules of an application, and returns the names of the deleted ones.
func setScheduleList(
	ctx context.Context, c *Client, application string, entries []hook.ScheduleEntry[ScheduleSpec], isDryRun bool,
) ([]string, error) {
	type entryJSON struct {
		Queue string `json:"queue"`
		Name  string `json:"name"`
		specJSON
	}
	schedules := make([]entryJSON, len(entries))
	for i, entry := range entries {
		schedules[i] = entryJSON{entry.Queue, entry.Name, entry.Spec.request()}
	}
	var response struct {
		Deleted  []string
		Warnings map[string][]string
	}
	r := request{
		method: http.MethodPut, path: c.vhostPath([]string{"applications", application, "schedules"}),
		body: map[string]any{"schedules": schedules, "dry_run": isDryRun},
	}
	if err := c.api.call(ctx, r, &response); err != nil || isDryRun {
		return nil, err
	}
	for name, warnings := range response.Warnings {
		for _, warning := range warnings {
			c.log.Warn("check the cron pattern", "schedule", name, "warning", warning)
		}
	}
	return response.Deleted, nil
}
