package manage

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
)

// Settings has any settings of a queue, by the broker's names:
//
//	manage.Settings{"max-length": 100, "fairness": "time", "message-ttl": time.Hour}
//
// A duration is a [time.Duration] or a number of milliseconds, and nil selects the default. The
// broker validates names and values.
type Settings map[string]any

// JobSettings says what a queue does with the options of a job. A name is empty if there is none.
type JobSettings struct {
	// MaxAttempts is 0 if the attempts are unlimited.
	MaxAttempts uint32 `json:"max_attempts"`
	// HasDefaultAttempts means that a job's own limit overrides MaxAttempts.
	HasDefaultAttempts bool   `json:"has_default_attempts"`
	PriorityHeader     string `json:"priority_header"`
	TTLHeader          string `json:"ttl_header"`
	CostHeader         string `json:"cost_header"`
	BatchHeader        string `json:"batch_header"`
	// UniqueHeader is the header that is the ordering key, if the queue also has debounce.
	UniqueHeader string `json:"unique_header"`
	// HasIdempotencyKeys means that a message's idempotency key identifies its duplicates.
	HasIdempotencyKeys bool `json:"has_idempotency_keys"`
	// LookupNeedsFairnessKey means that [ByKeys] must replace [ByIdempotencyKey].
	LookupNeedsFairnessKey bool `json:"lookup_needs_fairness_key"`
	// DeadLetterQueue is also empty if the client has no permission on that queue.
	DeadLetterQueue string `json:"dead_letter_queue"`
	// LosesFailedJobs means that the queue has neither a dead-letter target nor expect-drops.
	LosesFailedJobs bool `json:"loses_failed_jobs"`
	// HasReports means that the broker stores reports, sends jobs for dead letters, and lets
	// batches fail. A cluster must be finalized for that.
	HasReports bool `json:"has_reports"`

	_ struct{}
}

// setting is the broker's report of one setting.
type setting struct {
	Value      any
	Source     string
	QueueValue any   `json:"queue_value"` // The queue's own value, if a policy overrides it.
	Replaced   []any // The queue's earlier own values.
}

// own returns the value without the policies, which may override or extend it.
func (s setting) own() any {
	if s.QueueValue == nil && s.Source == "queue" {
		return s.Value
	}
	return s.QueueValue
}

// complete adds the default headers, and gives the values the types of decoded JSON.
func (s Settings) complete() (Settings, error) {
	all := Settings{"priority-header": fila.PriorityHeader, "ttl-header": fila.TTLHeader}
	text, err := json.Marshal(withMilliseconds(s))
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	return all, link.Invalid(err)
}

// withMilliseconds converts the durations in maps and slices, which JSON would have in nanoseconds.
func withMilliseconds(value any) any {
	switch value := value.(type) {
	case time.Duration:
		return link.Milliseconds(value)
	case json.Marshaler:
		return value
	}
	switch v := reflect.ValueOf(value); {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return withMilliseconds(v.Elem().Interface())
	case v.Kind() == reflect.Map:
		fields := map[string]any{}
		for name, field := range v.Seq2() {
			fields[fmt.Sprint(name)] = withMilliseconds(field.Interface())
		}
		return fields
	case v.Kind() == reflect.Slice && !v.IsNil():
		items := make([]any, v.Len())
		for i := range items {
			items[i] = withMilliseconds(v.Index(i).Interface())
		}
		return items
	}
	return value
}

// withoutReplaced omits the values that the queue once had, so that an unchanged application does
// not undo an operator's change.
func (s Settings) withoutReplaced(current map[string]setting) Settings {
	rest := maps.Clone(s)
	maps.DeleteFunc(rest, func(name string, want any) bool {
		return slices.ContainsFunc(current[name].Replaced, func(old any) bool { return reflect.DeepEqual(want, old) })
	})
	return rest
}

// compare returns the changes that a queue needs to have the completed settings s, and describes
// those that would replace a value. named has the settings that the application gave.
func (s Settings) compare(current map[string]setting, named Settings) (changes Settings, conflicts []string) {
	changes = Settings{}
	for _, name := range slices.Sorted(maps.Keys(s)) {
		want, have := s[name], current[name]
		if reflect.DeepEqual(want, have.Value) || reflect.DeepEqual(want, have.own()) {
			continue
		}
		changes[name] = want
		if name == "on-enqueue" || name == "on-failure" { // A script may be long, or contain a secret.
			conflicts = append(conflicts, name+" differs")
		} else if _, isNamed := named[name]; isNamed || have.Value != nil {
			haveText, _ := json.Marshal(have.Value)
			wantText, _ := json.Marshal(want)
			conflicts = append(conflicts, fmt.Sprintf("%s is %s, not %s", name, haveText, wantText))
		}
	}
	return changes, conflicts
}
