// Package manage creates queues and schedules, and controls jobs, through the broker's HTTP API.
//
// A refusal is an [*Error]. The other errors wrap those of package [tanda.invalid/tanda], or of the
// context.
package manage

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/hook"
	"tanda.invalid/tanda/internal/link"
)

// Options configures a client. Set APIKey, Token, or Username and Password.
type Options struct {
	APIKey   fila.Secret
	Token    tanda.TokenFunc
	Username string
	Password fila.Secret
	// VHost defaults to the virtual host that a Fila client with the same API key uses.
	VHost string
	// TLS has the certificates for an https URL.
	TLS *tls.Config
	// Timeout limits each request once it has a connection. A request waits for a connection until
	// the host has answered none for this time. The default is 30 s.
	Timeout time.Duration
	// Logger receives the warnings about schedules. Nil selects [slog.Default].
	Logger *slog.Logger
}

// Client is safe for concurrent use. It reuses up to 8 connections to each host, and further calls
// wait for their turn. It repeats no request that may have taken effect.
type Client struct {
	api   *endpoint
	vhost string
	log   *slog.Logger
}

func init() {
	hook.FollowAddr = func(c *Client, connected func() string) { c.api.hosts.connected = connected }
}

// New creates a client for an HTTP listener, such as "http://127.0.0.1:15672", or for those of a
// cluster, as in "http://a:15672,b:15672". If a node is unreachable or cannot serve, the client
// tries the next one, and it does not wait long for a silent node before it sends a GET there too.
// opts may be nil.
func New(baseURL string, opts *Options) (*Client, error) {
	opts = cmp.Or(opts, &Options{})
	api, err := newEndpoint(baseURL, opts)
	if err != nil {
		return nil, err
	}
	return &Client{api, opts.VHost, link.Limited(cmp.Or(opts.Logger, slog.Default()))}, nil
}

// Close closes each connection as soon as it is idle. Without Close, that takes 2 s. A later call
// connects again.
func (c *Client) Close() { c.api.transport.CloseIdleConnections() }

// EnsureQueue creates a queue unless it exists. It accepts a value that the queue has, or had before
// an update, and keeps the current one; only a script must be the current one. For any other value it
// changes nothing and fails with [SettingsDiffer]. The settings priority-header and ttl-header
// default to [fila.PriorityHeader] and [fila.TTLHeader].
func (c *Client) EnsureQueue(ctx context.Context, queue string, settings Settings) (created bool, err error) {
	return c.ensure(ctx, queue, settings, false)
}

// ApplyQueue is EnsureQueue, but updates the settings that differ, which undoes an operator's changes.
func (c *Client) ApplyQueue(ctx context.Context, queue string, settings Settings) (created bool, err error) {
	return c.ensure(ctx, queue, settings, true)
}

// CreateQueue is EnsureQueue, but accepts an existing queue with any settings.
func (c *Client) CreateQueue(
	ctx context.Context, queue string, settings Settings,
) (created bool, err error) {
	wanted, err := settings.complete()
	if err != nil {
		return false, err
	}
	r := request{method: http.MethodPost, path: c.path(queue, "settings"), body: wanted}
	if err = c.api.call(ctx, r, &struct{}{}); errors.Is(err, Code("queue_exists")) {
		return false, nil
	}
	return err == nil, err
}

// JobSettings returns the settings that producers and consumers may read.
func (c *Client) JobSettings(ctx context.Context, queue string) (settings JobSettings, err error) {
	r := request{method: http.MethodGet, path: c.path(queue, "job-settings")}
	err = c.api.call(ctx, r, &settings)
	return settings, err
}

// Pause stops a queue's deliveries for d, or until Resume if d is 0.
func (c *Client) Pause(ctx context.Context, queue string, d time.Duration) error {
	return c.control(ctx, queue, "pause", pause{nil, link.Milliseconds(d)})
}

// PauseKey is Pause for one fairness key. Messages without one have the key "".
func (c *Client) PauseKey(ctx context.Context, queue, fairnessKey string, d time.Duration) error {
	return c.control(ctx, queue, "pause", pause{&fairnessKey, link.Milliseconds(d)})
}

// Resume ends a queue's pause, but not those of its fairness keys.
func (c *Client) Resume(ctx context.Context, queue string) error {
	return c.control(ctx, queue, "resume", pause{})
}

// ResumeKey ends the pause of one fairness key.
func (c *Client) ResumeKey(ctx context.Context, queue, fairnessKey string) error {
	return c.control(ctx, queue, "resume", pause{FairnessKey: &fairnessKey})
}

type pause struct {
	FairnessKey *string `json:"fairness_key,omitempty"`
	DurationMS  int64   `json:"duration_ms,omitempty"`
}

// KeyLimits has the overrides of one fairness key. 0 keeps a value, and [None] removes it.
type KeyLimits struct {
	// Limit is the most messages of the key that consumers may hold at once.
	Limit, Weight int
}

// None removes a value of [KeyLimits].
const None = -1

// LimitKey gives one fairness key its own concurrency limit or weight.
func (c *Client) LimitKey(ctx context.Context, queue, fairnessKey string, limits KeyLimits) error {
	body := map[string]any{"fairness_key": fairnessKey}
	for name, value := range map[string]int{"limit": limits.Limit, "weight": limits.Weight} {
		if value == None {
			body[name] = nil
		} else if value != 0 {
			body[name] = value
		}
	}
	return c.control(ctx, queue, "limit", body)
}

// SetBucketLimits replaces the limits that queues and policies give one bucket. An empty list restores
// them. bucket has a value for each part of the throttle's key. If the throttle counts cost, a limit's
// Deliveries is the total cost.
func (c *Client) SetBucketLimits(ctx context.Context, throttle string, bucket []string, limits []fila.Limit) error {
	encoded := make([]map[string]any, len(limits))
	for i, limit := range limits {
		encoded[i] = map[string]any{"max_deliveries": limit.Deliveries, "window_ms": link.Milliseconds(limit.Per)}
	}
	r := request{method: http.MethodPut, path: []string{"api", "tanda", "throttles", throttle, "limits"}}
	r.body = map[string]any{"bucket": append([]string{}, bucket...), "limits": encoded} // A nil slice would be null.
	if c.vhost != "" {
		r.query = url.Values{"vhost": {c.vhost}}
	}
	return c.api.call(ctx, r, &struct{}{})
}

// Controls returns a queue's pauses, cooldowns and limits.
func (c *Client) Controls(ctx context.Context, queue string, opts ControlsOptions) (Controls, error) {
	r := request{method: http.MethodGet, path: c.path(queue, "controls")}
	if opts.FairnessKey != nil {
		r.query = url.Values{"fairness_key": {*opts.FairnessKey}}
	}
	var response controlsResponse
	err := c.api.call(ctx, r, &response)
	return response.controls(), err
}

// Show returns a message of the queue or its dead-letter queue, with its failed attempts.
func (c *Client) Show(ctx context.Context, queue string, s Selector) (MessageInfo, error) {
	details, err := c.ShowWith(ctx, queue, s, ShowOptions{})
	return details.MessageInfo, err
}

// ShowWith is Show with options.
func (c *Client) ShowWith(ctx context.Context, queue string, s Selector, opts ShowOptions) (MessageDetails, error) {
	return c.message(ctx, c.lookup(http.MethodGet, queue, s, opts.query()))
}

// Peek iterates over a queue's messages, oldest first, without leasing them. An error is the last
// item.
func (c *Client) Peek(
	ctx context.Context, queue string, opts PeekOptions,
) iter.Seq2[PeekedMessage, error] {
	return func(yield func(PeekedMessage, error) bool) {
		r := request{method: http.MethodGet, path: c.path(queue, "messages"), query: opts.query()}
		for {
			var page messagePage
			if err := c.api.call(ctx, r, &page); err != nil {
				yield(PeekedMessage{}, err)
				return
			}
			for _, response := range page.Messages {
				m, err := response.message()
				if !yield(PeekedMessage{ID: response.ID, Message: *m}, err) || err != nil {
					return
				}
			}
			if page.NextCursor == nil {
				return
			}
			r.query.Set("cursor", *page.NextCursor)
		}
	}
}

// Cancel removes a message without dead-lettering it. It fails with [MessageLeased] while a consumer
// holds the message.
func (c *Client) Cancel(ctx context.Context, queue string, s Selector) (MessageInfo, error) {
	details, err := c.CancelWith(ctx, queue, s, CancelOptions{})
	return details.MessageInfo, err
}

// ForceCancel is Cancel, but also ends a lease. The worker then cancels the handler.
func (c *Client) ForceCancel(ctx context.Context, queue string, s Selector) (MessageInfo, error) {
	details, err := c.CancelWith(ctx, queue, s, CancelOptions{Force: true})
	return details.MessageInfo, err
}

// CancelWith is Cancel with options.
func (c *Client) CancelWith(ctx context.Context, queue string, s Selector, opts CancelOptions) (MessageDetails, error) {
	return c.message(ctx, c.lookup(http.MethodDelete, queue, s, opts.query()))
}

// Release ends a message's delay or backoff.
func (c *Client) Release(ctx context.Context, queue string, s Selector) (MessageInfo, error) {
	details, err := c.ReleaseWith(ctx, queue, s, ShowOptions{})
	return details.MessageInfo, err
}

// ReleaseWith is Release with options.
func (c *Client) ReleaseWith(ctx context.Context, queue string, s Selector, opts ShowOptions) (MessageDetails, error) {
	r := c.lookup(http.MethodPost, queue, s, opts.query())
	r.path = append(r.path, "release")
	return c.message(ctx, r)
}

// Remove removes the matching messages that are not leased, and waits for the result. The broker
// continues the removal if ctx ends or the connection fails. opts may be nil.
func (c *Client) Remove(ctx context.Context, queue string, filter Filter, opts *RemoveOptions) (Removal, error) {
	return c.RemoveWith(ctx, queue, RemovalSpec{Filter: filter, Options: *cmp.Or(opts, &RemoveOptions{})})
}

// RemoveWith is Remove with further conditions and options.
func (c *Client) RemoveWith(ctx context.Context, queue string, spec RemovalSpec) (Removal, error) {
	var job RemovalStatus
	start := request{method: http.MethodPost, path: c.path(queue, "removals"), body: spec.request()}
	if err := c.api.call(ctx, start, &job); err != nil {
		return Removal{}, err
	}
	for delay := 20 * time.Millisecond; job.State == "running"; delay = min(2*delay, time.Second) {
		err := link.Sleep(ctx, delay)
		if err == nil {
			err = c.api.call(ctx, request{method: http.MethodGet, path: c.path(queue, "removals", job.ID)}, &job)
		}
		if err != nil {
			return job.Removal, link.Unknown(err)
		}
	}
	return job.Removal, job.err()
}

// Removals returns the running and recently ended removals of a queue.
func (c *Client) Removals(ctx context.Context, queue string) (RemovalList, error) {
	var list struct {
		Removals []RemovalStatus
		Missing  []any `json:"missing_nodes"`
	}
	err := c.api.call(ctx, request{method: http.MethodGet, path: c.path(queue, "removals")}, &list)
	return RemovalList{list.Removals, len(list.Missing) > 0}, err
}

// CancelRemoval stops a removal, and returns its final counts. The removed messages do not return.
func (c *Client) CancelRemoval(ctx context.Context, queue, id string) (RemovalStatus, error) {
	var status RemovalStatus
	err := c.api.call(ctx, request{method: http.MethodDelete, path: c.path(queue, "removals", id)}, &status)
	return status, err
}

// Purge removes the waiting messages of all fairness keys, and returns their number.
func (c *Client) Purge(ctx context.Context, queue string, opts PurgeOptions) (uint64, error) {
	var response struct{ Purged uint64 }
	query := CancelOptions{ForgetKey: opts.ForgetKey}.query()
	if opts.Before != nil {
		query.Set("before", *opts.Before)
	}
	err := c.api.call(ctx, request{method: http.MethodPost, path: c.path(queue, "purge"), query: query}, &response)
	return response.Purged, err
}

// SetSchedule creates or changes a schedule, which stores a message in the queue at set times. An
// unchanged one keeps its state, so an application can call this at every start. It fails with
// [ScheduleTaken] if the existing schedule has another tenant or job name, and with
// [TooManySchedules] at the queue's limit.
func (c *Client) SetSchedule(ctx context.Context, queue, name string, spec ScheduleSpec) (Schedule, error) {
	var response scheduleResponse
	r := request{method: http.MethodPut, path: c.path(queue, "schedules", name), body: spec.request()}
	if err := c.api.call(ctx, r, &response); err != nil {
		return Schedule{}, err
	}
	for _, warning := range response.Warnings {
		c.log.Warn("check the cron pattern", "schedule", name, "warning", warning)
	}
	return response.schedule()
}

// Schedule returns one schedule. A missing one gives [ScheduleNotFound].
func (c *Client) Schedule(ctx context.Context, queue, name string) (Schedule, error) {
	var response scheduleResponse
	if err := c.api.call(ctx, request{method: http.MethodGet, path: c.path(queue, "schedules", name)}, &response); err != nil {
		return Schedule{}, err
	}
	return response.schedule()
}

// DeleteSchedule deletes a schedule, but not its messages. A missing one gives [ScheduleNotFound].
func (c *Client) DeleteSchedule(ctx context.Context, queue, name string) error {
	return c.api.call(ctx, request{method: http.MethodDelete, path: c.path(queue, "schedules", name)}, nil)
}

// Schedules returns a queue's matching schedules by name.
func (c *Client) Schedules(ctx context.Context, queue string, filter ScheduleFilter) ([]Schedule, error) {
	r := request{method: http.MethodGet, path: c.path(queue, "schedules"), query: url.Values{}}
	if filter.FairnessKey != nil {
		r.query.Set("fairness_key", *filter.FairnessKey)
	}
	var found []Schedule
	for {
		var page schedulePage
		if err := c.api.call(ctx, r, &page); err != nil {
			return nil, err
		}
		for _, response := range page.Schedules {
			schedule, err := response.schedule()
			if err != nil {
				return nil, err
			}
			found = append(found, schedule)
		}
		if page.NextCursor == nil {
			return found, nil
		}
		r.query.Set("cursor", *page.NextCursor)
	}
}

// SendJobBatch sends jobs with the batch's header and fairness key, waits for their confirms, and
// closes the batch. If a send fails, it returns that error and does not close the batch. If all jobs
// have idempotency keys, the call is safe to repeat within the queue's dedup-window. then may be nil.
func (c *Client) SendJobBatch(
	ctx context.Context, producer fila.Producer, id JobBatchID, messages []fila.Message, then *FinalJob,
) (JobBatch, error) {
	if err := checkSegment(id.Name); err != nil {
		return JobBatch{}, link.Invalid(err)
	}
	var queue struct {
		Header string `json:"batch_header"`
	}
	if err := c.api.call(ctx, request{method: http.MethodGet, path: c.path(id.Queue, "batch-header")}, &queue); err != nil {
		return JobBatch{}, err
	}
	if err := id.check(messages, queue.Header); err != nil {
		return JobBatch{}, err
	}
	stored := map[fila.ID]bool{}
	// With jobs, an unknown batch means that they are elsewhere, so no final job may run.
	opts := CloseJobBatchOptions{Then: then, AllowEmpty: len(messages) == 0, duplicates: map[string]string{}}
	for start := 0; start < len(messages); start += batchWindow {
		jobs := id.jobs(messages[start:min(start+batchWindow, len(messages))], queue.Header)
		for i, result := range producer.EnqueueBatch(ctx, jobs) {
			switch {
			case result.Err != nil:
				return JobBatch{}, fmt.Errorf("manage: job %d is unconfirmed, so this call has not closed the batch: %w", start+i, result.Err)
			case !result.Duplicate:
				stored[result.ID] = true
			case !stored[result.ID]:
				opts.duplicates[result.ID.String()] = jobs[i].IdempotencyKey
			}
		}
	}
	batch, err := c.closeIfComplete(ctx, id, uint64(len(stored)), opts)
	if err != nil {
		err = fmt.Errorf("%w (the jobs were stored, but closing their batch failed)", err)
	}
	return batch, err
}

// CloseJobBatch lets a batch finish once it has no pending job.
func (c *Client) CloseJobBatch(ctx context.Context, id JobBatchID, opts CloseJobBatchOptions) (JobBatch, error) {
	return c.onJobBatch(ctx, http.MethodPost, id, opts.request(), "close")
}

// CancelJobBatch removes a batch's waiting and running jobs, and its final job.
func (c *Client) CancelJobBatch(ctx context.Context, id JobBatchID) (JobBatch, error) {
	return c.onJobBatch(ctx, http.MethodPost, id, nil, "cancel")
}

// BlockJobBatch cancels a batch, and the broker also removes later jobs of that name until the
// queue forgets the batch.
func (c *Client) BlockJobBatch(ctx context.Context, id JobBatchID) (JobBatch, error) {
	var response jobBatchResponse
	query := url.Values{"fairness_key": {id.FairnessKey}, "block": {"true"}}
	err := c.api.call(ctx, request{http.MethodPost, c.path(id.Queue, "batches", id.Name, "cancel"), query, nil}, &response)
	return response.batch(), err
}

// JobBatch returns a batch's progress. A missing one gives [BatchNotFound].
func (c *Client) JobBatch(ctx context.Context, id JobBatchID) (JobBatch, error) {
	return c.onJobBatch(ctx, http.MethodGet, id, nil)
}

// JobBatches returns a queue's matching batches, by fairness key and name.
func (c *Client) JobBatches(ctx context.Context, queue string, filter JobBatchFilter) ([]JobBatch, error) {
	r := request{method: http.MethodGet, path: c.path(queue, "batches"), query: url.Values{}}
	if filter.FairnessKey != nil {
		r.query.Set("fairness_key", *filter.FairnessKey)
	}
	if filter.State != "" {
		r.query.Set("state", filter.State)
	}
	var found []JobBatch
	for {
		var page jobBatchPage
		if err := c.api.call(ctx, r, &page); err != nil {
			return nil, err
		}
		for _, response := range page.Batches {
			found = append(found, response.batch())
		}
		if page.NextCursor == nil {
			return found, nil
		}
		r.query.Set("cursor", *page.NextCursor)
	}
}

func (c *Client) closeIfComplete(ctx context.Context, id JobBatchID, stored uint64, opts CloseJobBatchOptions) (JobBatch, error) {
	if stored > 0 {
		switch batch, err := c.JobBatch(ctx, id); {
		case err != nil:
			return JobBatch{}, err
		case batch.Total < stored:
			return JobBatch{}, &Error{http.StatusConflict, BatchIncomplete, fmt.Sprintf(
				"the batch has only %d of %d new jobs; if it was cancelled during this call, cancel it again", batch.Total, stored)}
		}
	}
	return c.CloseJobBatch(ctx, id, opts)
}

func (c *Client) onJobBatch(ctx context.Context, method string, id JobBatchID, body any, action ...string) (JobBatch, error) {
	var response jobBatchResponse
	path := append(c.path(id.Queue, "batches", id.Name), action...)
	err := c.api.call(ctx, request{method, path, url.Values{"fairness_key": {id.FairnessKey}}, body}, &response)
	return response.batch(), err
}

func (c *Client) ensure(ctx context.Context, queue string, named Settings, update bool) (created bool, err error) {
	if created, err := c.CreateQueue(ctx, queue, named); created || err != nil {
		return created, err
	}
	wanted, _ := named.complete() // CreateQueue has checked the settings.
	var current struct{ Settings map[string]setting }
	call := func(method string, body any) error {
		return c.api.call(ctx, request{method: method, path: c.path(queue, "settings"), body: body}, &current)
	}
	if err := call(http.MethodGet, nil); err != nil {
		return false, err
	}
	if !update {
		wanted = wanted.withoutReplaced(current.Settings)
	}
	switch changes, conflicts := wanted.compare(current.Settings, named); {
	case len(conflicts) > 0 && !update:
		return false, &Error{http.StatusConflict, SettingsDiffer, fmt.Sprintf(
			"the queue %q has other settings: %s; call ApplyQueue to update them", queue, strings.Join(conflicts, "; "))}
	case len(changes) > 0:
		return false, call(http.MethodPatch, changes)
	}
	return false, nil
}

func (c *Client) control(ctx context.Context, queue, action string, body any) error {
	scope := struct{ VHost string }{c.vhost}
	if c.vhost == "" { // These routes have no form for the caller's default virtual host.
		if err := c.api.call(ctx, request{method: http.MethodGet, path: c.path(queue, "controls")}, &scope); err != nil {
			return err
		}
	}
	path := []string{"api", "queues", scope.VHost, queue, action}
	return c.api.call(ctx, request{method: http.MethodPut, path: path, body: body}, nil)
}

func (c *Client) lookup(method, queue string, s Selector, query url.Values) request {
	query.Set("by", s.by)
	if s.hasFairnessKey {
		query.Set("fairness_key", s.fairnessKey)
	}
	return request{method: method, path: c.path(queue, "messages", s.value), query: query}
}

func (c *Client) message(ctx context.Context, r request) (MessageDetails, error) {
	var response messageResponse
	if err := c.api.call(ctx, r, &response); err != nil {
		return MessageDetails{}, err
	}
	return response.info()
}

func (c *Client) path(queue string, rest ...string) []string {
	return c.vhostPath(append([]string{"queues", queue}, rest...))
}

func (c *Client) vhostPath(rest []string) []string {
	if c.vhost == "" {
		return append([]string{"api", "tanda"}, rest...)
	}
	return append([]string{"api", "tanda", "vhosts", c.vhost}, rest...)
}
