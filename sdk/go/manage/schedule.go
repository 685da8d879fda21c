package manage

import (
	"encoding/base64"
	"time"

	"tanda.invalid/tanda/internal/link"
)

// ScheduleSpec has the times and the message of a schedule. Set Cron or Every.
type ScheduleSpec struct {
	// Cron has five fields such as "0 9 * * mon-fri", or a name such as "@daily".
	Cron string
	// TimeZone is the IANA time zone of Cron. The default is UTC.
	TimeZone string
	// Every selects the multiples of an interval since the Unix epoch. The shortest is a second.
	Every time.Duration
	// Spread delays every occurrence by the same time below it, from a hash of the schedule's name.
	Spread time.Duration
	// CatchUp is how late an occurrence may be stored. The default is 24 hours.
	CatchUp time.Duration
	// IDHeader names a header that gets a new UUID in each message.
	IDHeader string
	// Paused creates the schedule paused. An existing schedule keeps its state.
	Paused  bool
	Message ScheduledMessage
	// Replace replaces a schedule of the same name even if it has another tenant or job name.
	Replace bool
	// FormerJobs has the job names that count as the same job in an existing schedule.
	FormerJobs []string
}

// ScheduledMessage is the message that a schedule stores. All fields are optional.
type ScheduledMessage struct {
	Payload     []byte
	FairnessKey string
	Headers     map[string]any
	ContentType string
	TTL         time.Duration
	Weight      uint32 // 0 leaves the weight of the fairness key unchanged.
	Priority    uint8
	KeepsWeight bool // The schedule names no weight. A Weight of 1 then counts as none.
}

// Schedule is a schedule and its state.
type Schedule struct {
	Name string
	ScheduleSpec
	// NextTimes has the next three occurrences, or none while the schedule is paused.
	NextTimes []time.Time
	// LastTime is the last occurrence that was stored, or zero.
	LastTime time.Time
	// Missed is set until a message is stored, or the schedule is paused.
	Missed *MissedOccurrence
	// Warnings say why the pattern may have other times than were meant. SetSchedule logs them.
	Warnings []string
}

// MissedOccurrence is an occurrence that a schedule has not stored.
type MissedOccurrence struct {
	Time time.Time
	// Cause is a name such as "late" or "refused", and Error describes it.
	Cause, Error string
}

// ScheduleFilter selects schedules. The zero value selects all.
type ScheduleFilter struct {
	// FairnessKey is a pointer, because "" is the key of messages without one.
	FairnessKey *string
}

// specJSON is a [ScheduleSpec] in the HTTP API.
type specJSON struct {
	Cron       string      `json:"cron,omitempty"`
	TimeZone   string      `json:"time_zone,omitempty"`
	EveryMS    int64       `json:"every_ms,omitempty"`
	SpreadMS   int64       `json:"spread_ms,omitempty"`
	CatchUpMS  int64       `json:"catch_up_ms,omitempty"`
	IDHeader   string      `json:"id_header,omitempty"`
	Paused     bool        `json:"paused,omitempty"`
	Message    messageJSON `json:"message"`
	Replace    bool        `json:"replace,omitempty"`
	FormerJobs []string    `json:"former_jobs,omitempty"`
}

type messageJSON struct {
	Payload     string         `json:"payload"`
	Encoding    string         `json:"payload_encoding"`
	FairnessKey string         `json:"fairness_key,omitempty"`
	Headers     map[string]any `json:"headers,omitempty"`
	ContentType string         `json:"content_type,omitempty"`
	TTLMS       int64          `json:"ttl_ms,omitempty"`
	Weight      uint32         `json:"weight,omitempty"`
	Priority    uint8          `json:"priority,omitempty"`
	KeepsWeight bool           `json:"keeps_weight,omitempty"`
}

func (s ScheduleSpec) request() specJSON {
	ms, m := link.Milliseconds, s.Message
	return specJSON{
		Cron: s.Cron, TimeZone: s.TimeZone, EveryMS: ms(s.Every), SpreadMS: ms(s.Spread), CatchUpMS: ms(s.CatchUp),
		IDHeader: s.IDHeader, Paused: s.Paused, Replace: s.Replace, FormerJobs: s.FormerJobs,
		Message: messageJSON{
			Payload: base64.StdEncoding.EncodeToString(m.Payload), Encoding: "base64", FairnessKey: m.FairnessKey,
			Headers: m.Headers, ContentType: m.ContentType, TTLMS: ms(m.TTL), Weight: m.Weight, Priority: m.Priority,
			KeepsWeight: m.KeepsWeight,
		},
	}
}

func (s specJSON) spec() (ScheduleSpec, error) {
	duration := func(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
	m := s.Message
	payload, err := decodePayload(m.Payload, m.Encoding)
	return ScheduleSpec{
		Cron: s.Cron, TimeZone: s.TimeZone, Every: duration(s.EveryMS), Spread: duration(s.SpreadMS),
		CatchUp: duration(s.CatchUpMS), IDHeader: s.IDHeader, Paused: s.Paused,
		Message: ScheduledMessage{
			Payload: payload, FairnessKey: m.FairnessKey, Headers: m.Headers, ContentType: m.ContentType,
			TTL: duration(m.TTLMS), Weight: m.Weight, Priority: m.Priority, KeepsWeight: m.KeepsWeight,
		},
	}, err
}

type scheduleResponse struct {
	Name string
	specJSON
	NextTimes []timestamp `json:"next_times"`
	LastTime  timestamp   `json:"last_time"`
	Warnings  []string
	Missed    *struct {
		Time         timestamp
		Cause, Error string
	}
}

func (r *scheduleResponse) schedule() (Schedule, error) {
	spec, err := r.spec()
	s := Schedule{Name: r.Name, ScheduleSpec: spec, LastTime: r.LastTime.time(), Warnings: r.Warnings}
	for _, t := range r.NextTimes {
		s.NextTimes = append(s.NextTimes, t.time())
	}
	if m := r.Missed; m != nil {
		s.Missed = &MissedOccurrence{m.Time.time(), m.Cause, m.Error}
	}
	return s, err
}

type schedulePage struct {
	Schedules  []scheduleResponse
	NextCursor *string `json:"next_cursor"`
}
