package manage

import (
	"cmp"
	"fmt"
	"net/http"
)

// Filter selects the messages that match every field that is set. It needs at least one.
type Filter struct {
	// State is a name such as "ready" or "delayed".
	State string `json:"state,omitempty"`
	// FairnessKey is a pointer, because "" is the key of messages without one.
	FairnessKey *string `json:"fairness_key,omitempty"`
	// Headers have the form NAME:VALUE.
	Headers []string `json:"header,omitempty"`
	// Contains is text in the payload.
	Contains string `json:"contains,omitempty"`
	// Reason is the dead-letter reason.
	Reason string `json:"reason,omitempty"`
}

// RemoveOptions configures [Client.Remove]. The zero value removes all matching messages that wait.
type RemoveOptions struct {
	// Count limits the messages to remove, and Rate those in each second.
	Count int `json:"count,omitempty"`
	Rate  int `json:"rate,omitempty"`
	// DryRun only counts the messages.
	DryRun bool `json:"dry_run,omitempty"`
}

// RemovalSpec is the argument of [Client.RemoveWith]. A message must match Filter, and each of Error,
// DeadLetters, Origin and ID that is set. At least one condition is needed.
type RemovalSpec struct {
	Filter Filter
	// Error is the last error of a dead letter, apart from its IDs and numbers.
	Error *string
	// DeadLetters selects only dead letters, and Origin only those that left this queue last.
	DeadLetters bool
	Origin      *string
	// ID is the broker's ID of one message.
	ID *string

	Options RemoveOptions
	// Force also removes leased messages. Their workers cancel the handlers at the next renewal.
	Force bool
	// ForgetKey frees the deduplication keys, so that the jobs can be sent again.
	ForgetKey bool
	// Before is the Tail of a dry run. The messages that arrived later stay.
	Before *string

	_ struct{}
}

// PurgeOptions configures [Client.Purge].
type PurgeOptions struct {
	// ForgetKey frees the deduplication keys, so that the jobs can be sent again.
	ForgetKey bool
	// Before is the Tail of a dry run. The messages that arrived later stay.
	Before *string
}

// Removal is the result of [Client.Remove].
type Removal struct {
	// Skipped counts the matching messages that stay in the queue, such as leased ones.
	Matched, Removed, Skipped uint64
}

func (s RemovalSpec) request() any {
	type filter struct {
		Filter
		Error       *string `json:"error,omitempty"`
		DeadLetters bool    `json:"dead_letters,omitempty"`
		Origin      *string `json:"origin,omitempty"`
		ID          *string `json:"id,omitempty"`
	}
	return struct {
		RemoveOptions
		Filter    filter  `json:"filter"`
		Force     bool    `json:"force,omitempty"`
		ForgetKey bool    `json:"forget_key,omitempty"`
		Before    *string `json:"before,omitempty"`
	}{s.Options, filter{s.Filter, s.Error, s.DeadLetters, s.Origin, s.ID}, s.Force, s.ForgetKey, s.Before}
}

// RemovalList has the running and recently ended removals of a queue, oldest first.
type RemovalList struct {
	Removals []RemovalStatus
	// Partial means that a node did not answer, so its removals are missing.
	Partial bool
}

// RemovalStatus is the progress of a removal.
type RemovalStatus struct {
	Removal
	// State is "running", "done", "cancelled" or "failed".
	ID, State, Error string
	// FairnessKey is that of the filter.
	FairnessKey *string `json:"fairness_key"`
	DryRun      bool    `json:"dry_run"`
	// Total counts the messages in the queue at the start.
	Total, Examined uint64
	// Tail is the end of the queue at the start of a dry run.
	Tail string
}

// err is the result of a job that has ended.
func (j *RemovalStatus) err() error {
	if j.State == "done" {
		return nil
	}
	return &Error{http.StatusConflict, Code("removal_" + j.State), fmt.Sprintf(
		"the removal ended after %d messages: %s; run it again for the rest", j.Removed, cmp.Or(j.Error, j.State))}
}
