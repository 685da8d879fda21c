package jobs

import (
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

// TrackingID is the handle of a job for [Client.Inspect], [Client.Result], [Client.Cancel] and the
// like. An application can store it as text, and every SDK reads it.
type TrackingID string

// TrackingID returns the ID of the job that is sent with this [IdempotencyKey] and tenant, without
// I/O. tenant is the one that the middleware leaves, or "" for none.
func (d *Definition[Args]) TrackingID(idempotencyKey, tenant string) TrackingID {
	return TrackingID(counted(d.queue) + scope{d.name, tenant}.key(idempotencyKey))
}

func trackingID(m fila.Message) TrackingID {
	if m.IdempotencyKey == "" {
		return ""
	}
	return TrackingID(counted(m.Queue) + m.IdempotencyKey)
}

func (id TrackingID) isValid() bool {
	if id == "" { // Most sends have no key, and need not pay for an error.
		return false
	}
	_, err := id.parse()
	return err == nil
}

type trackedJob struct{ queue, tenant, key string }

func (j trackedJob) handle() string { return counted(j.queue) + j.key }

func (id TrackingID) parse() (trackedJob, error) {
	queue, key, hasQueue := cutCounted(string(id))
	_, rest, hasName := cutCounted(key)
	tenant, _, hasTenant := cutCounted(rest)
	if !hasQueue || !hasName || !hasTenant {
		return trackedJob{}, invalid("%q is no tracking ID; send the job with Track to get one", id)
	}
	return trackedJob{queue, tenant, key}, nil
}

// State is the state of a tracked job.
type State string

// The states of a job. Expired and dropped jobs have failed, and replaced and purged ones are
// cancelled. A job is unknown if it was never sent, or if its queue has forgotten it.
const (
	Waiting   State = "waiting"
	Running   State = "running"
	Completed State = "completed"
	Failed    State = "failed"
	Cancelled State = "cancelled"
	Unknown   State = "unknown"
)

func (s State) isFinal() bool { return s != Waiting && s != Running }

func stateInQueue(m *manage.Message) State {
	switch m.State {
	case "dead_lettering":
		return Failed
	case "leased", "deciding":
		return Running
	}
	return Waiting
}
