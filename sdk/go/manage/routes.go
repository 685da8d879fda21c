package manage

import (
	"context"
	"io"
	"net/url"

	"tanda.invalid/tanda/internal/hook"
)

func init() {
	hook.CallRoute, hook.UpgradeRoute = callRoute, upgradeRoute
	hook.FinalJobRequest = finalJobRequest
}

// callRoute gives package jobs the routes of the client's virtual host that only named jobs use.
func callRoute(
	ctx context.Context, c *Client, method string, path []string, query url.Values,
	body, result any,
) error {
	return c.api.call(ctx, request{method, c.vhostPath(path), query, body}, result)
}

// upgradeRoute is callRoute for a route that switches its connection to protocol.
func upgradeRoute(
	ctx context.Context, c *Client, route, protocol string,
) (io.ReadWriteCloser, error) {
	return c.api.upgrade(ctx, c.vhostPath([]string{route}), protocol)
}
