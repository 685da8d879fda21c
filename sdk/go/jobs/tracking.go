package jobs

import (
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

// TrackingID is the handle of a job for [Client.Status], [Client.Wait] and [Client.Cancel]. An
// application can store it as text, and every SDK reads it.
type TrackingID string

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

func stateOf(found manage.MessageDetails, queue string) State {
	switch {
	case found.Message != nil && found.Queue != queue:
		return Failed
	case found.Message != nil:
		return stateInQueue(found.Message)
	case found.Outcome == nil:
		return Unknown
	}
	switch found.Outcome.Kind {
	case "completed", "delivered":
		return Completed
	case "dead_lettered", "failed", "expired", "dropped":
		return Failed
	case "purged", "cancelled", "replaced":
		return Cancelled
	}
	return Unknown
}

func stateInQueue(m *manage.Message) State {
	switch m.State {
	case "dead_lettering":
		return Failed
	case "leased", "deciding":
		return Running
	}
	return Waiting
}
