// Package hook gives package jobs the functions of packages fila and manage that are not public.
// Those packages set the variables when they are initialized. The types are any, because naming
// them would be an import cycle.
package hook

// ScheduleEntry is an entry of the list for SetScheduleList. Spec is manage.ScheduleSpec.
type ScheduleEntry[Spec any] struct {
	Queue, Name string
	Spec        Spec
}

var (
	// StartRoutingWorker is the method startRoutingWorker of fila.Consumer.
	StartRoutingWorker any
	// ConnectedAddr is a func(*fila.Client) string. It returns the address of the default
	// connection, or "" during a reconnect.
	ConnectedAddr any
	// SetResult and SetProgress are the functions of those names in package fila.
	SetResult, SetProgress any
	// FollowAddr is a func(*manage.Client, func() string). Whenever the function returns another
	// address, the client's requests start with that host.
	FollowAddr any
	// SetScheduleList is the function setScheduleList of package manage.
	SetScheduleList any
	// OwnSetting and ChangeSettings are the functions of those names in package manage.
	OwnSetting, ChangeSettings any
	// CallRoute, UpgradeRoute and FinalJobRequest are the functions of those names in package
	// manage.
	CallRoute, UpgradeRoute, FinalJobRequest any
)
