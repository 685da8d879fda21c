package manage

import (
	"context"
	"net/http"

	"tanda.invalid/tanda/internal/hook"
)

func init() {
	hook.OwnSetting, hook.ChangeSettings = ownSetting, changeSettings
}

// ownSetting returns a queue's value of a setting without the policies, or nil.
func ownSetting(ctx context.Context, c *Client, queue, name string) (any, error) {
	var current struct{ Settings map[string]setting }
	err := c.api.call(ctx, request{method: http.MethodGet, path: c.path(queue, "settings")}, &current)
	return current.Settings[name].own(), err
}

// changeSettings changes only these settings. ApplyQueue would also restore the default headers.
func changeSettings(ctx context.Context, c *Client, queue string, changes Settings) error {
	r := request{method: http.MethodPatch, path: c.path(queue, "settings"), body: withMilliseconds(changes)}
	return c.api.call(ctx, r, &struct{}{})
}
