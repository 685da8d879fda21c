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

// RemoveOptions configures [Client.Remove]. The zero value removes all matching messages.
type RemoveOptions struct {
	// Count limits the messages to remove, and Rate those in each second.
	Count int `json:"count,omitempty"`
	Rate  int `json:"rate,omitempty"`
	// DryRun only counts the messages.
	DryRun bool `json:"dry_run,omitempty"`
}

// Removal is the result of [Client.Remove].
type Removal struct {
	// Skipped counts the matching messages that stay in the queue, such as leased ones.
	Matched, Removed, Skipped uint64
}

type removalRequest struct {
	*RemoveOptions
	Filter Filter `json:"filter"`
}

type removalJob struct {
	Removal
	ID, State, Error string
}

// err is the result of a job that has ended.
func (j *removalJob) err() error {
	if j.State == "done" {
		return nil
	}
	return &Error{http.StatusConflict, Code("removal_" + j.State), fmt.Sprintf(
		"the removal ended after %d messages: %s; run it again for the rest", j.Removed, cmp.Or(j.Error, j.State))}
}
