package manage

import (
	"context"
	"net/http"
	"net/url"

	"tanda.invalid/tanda/internal/hook"
)

func init() { hook.QueueNames = queueNames }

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
