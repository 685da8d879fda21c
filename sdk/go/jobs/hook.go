package jobs

import (
	"context"
	"io"
	"net/url"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/hook"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

var (
	startRoutingWorker = hook.StartRoutingWorker.(func(
		fila.Consumer, context.Context, string, fila.WorkOptions, *link.HandlerPool,
		func(*fila.Delivery) link.Route[*fila.Delivery],
	) (*fila.Worker, error))
	connectedAddr  = hook.ConnectedAddr.(func(*fila.Client) string)
	followAddr     = hook.FollowAddr.(func(*manage.Client, func() string))
	ownSetting     = hook.OwnSetting.(func(context.Context, *manage.Client, string, string) (any, error))
	changeSettings = hook.ChangeSettings.(func(context.Context, *manage.Client, string, manage.Settings) error)

	setResult       = hook.SetResult.(func(d *fila.Delivery, json []byte, whyMissing string))
	setProgress     = hook.SetProgress.(func(d *fila.Delivery, json []byte))
	finalJobRequest = hook.FinalJobRequest.(func(*manage.FinalJob) any)
	callRoute       = hook.CallRoute.(func(
		_ context.Context, _ *manage.Client, method string, path []string, _ url.Values,
		body, result any,
	) error)
	setScheduleList = hook.SetScheduleList.(func(
		_ context.Context, _ *manage.Client, application string,
		_ []hook.ScheduleEntry[manage.ScheduleSpec], isDryRun bool,
	) ([]string, error))
	upgradeRoute = hook.UpgradeRoute.(func(
		_ context.Context, _ *manage.Client, route, protocol string,
	) (io.ReadWriteCloser, error))
)
