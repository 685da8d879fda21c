package jobs

import (
	"context"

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
	queueNames     = hook.QueueNames.(func(context.Context, *manage.Client) ([]string, error))
	ownSetting     = hook.OwnSetting.(func(context.Context, *manage.Client, string, string) (any, error))
	changeSettings = hook.ChangeSettings.(func(context.Context, *manage.Client, string, manage.Settings) error)
)
