package manage

import (
	"context"
	"net/http"
	"net/url"

	"tanda.invalid/tanda/internal/hook"
)

func init() {
	hook.QueueNames, hook.OwnSetting, hook.ChangeSettings = queueNames, ownSetting, changeSettings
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

// queueNames returns the queues of the client's virtual host that its login may see, except those
// whose names no URL can contain.
func queueNames(ctx context.Context, c *Client) (names []string, err error) {
	var list struct{ Queues []struct{ Name string } }
	if c.vhost == "" { // Only this route knows the login's default virtual host.
		r := request{method: http.MethodGet, path: []string{"api", "tanda", "queues"}}
		err = c.api.call(ctx, r, &list)
	} else {
		r := request{method: http.MethodGet, path: []string{"api", "queues", c.vhost}}
		r.query = url.Values{"columns": {"name"}}
		err = c.api.call(ctx, r, &list.Queues)
	}
	for _, queue := range list.Queues {
		if checkSegment(queue.Name) == nil {
			names = append(names, queue.Name)
		}
	}
	return names, err
}
