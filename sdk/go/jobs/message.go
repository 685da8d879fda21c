package jobs

import (
	"context"
	"fmt"
	"maps"
	"math"
	"strconv"
	"time"
	"uuid"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
)

// NameHeader is the header that has a job's name.
const NameHeader = "tanda-job"

const (
	costHeader   = "tanda-cost"
	batchHeader  = "tanda-batch"
	uniqueHeader = "tanda-unique"
)

// SendOption configures one job.
type SendOption func(*sendOptions)

// Tenant sets the job's fairness key, and "" means none. With a handler's context, the default is
// the tenant of the running job.
func Tenant(name string) SendOption { return func(o *sendOptions) { o.tenant = name } }

// Delay sets the time before the first run.
func Delay(d time.Duration) SendOption { return func(o *sendOptions) { o.delay = d } }

// IdempotencyKey makes the queue ignore later jobs with the same name, tenant and key, within its
// dedup-window. It also lets the client resend the job after a reconnect.
func IdempotencyKey(key string) SendOption { return func(o *sendOptions) { o.key = key } }

// Track makes the broker keep the job's [Report]. The job gets a random idempotency key unless it
// has one, and so a [TrackingID].
func Track() SendOption { return func(o *sendOptions) { o.track = true } }

// Priority lets the job run before those with a lower one.
func Priority(priority uint8) SendOption {
	return Header(fila.PriorityHeader, strconv.Itoa(int(priority)))
}

// TTL lets the job expire after d.
func TTL(d time.Duration) SendOption {
	if d <= 0 {
		return refuse(fmt.Errorf("the TTL is %v, but must be positive", d))
	}
	return Header(fila.TTLHeader, strconv.FormatInt(link.Milliseconds(d), 10))
}

// Cost sets the job's cost, for fairness and throttles that count costs. The broker rounds it up.
func Cost(cost float64) SendOption {
	if !(cost >= 0) || math.IsInf(cost, 0) {
		return refuse(fmt.Errorf("the cost is %v, but must be a finite number from 0", cost))
	}
	return Header(costHeader, strconv.FormatFloat(cost, 'f', -1, 64))
}

// Batch adds the job to a batch of its queue and tenant.
func Batch(name string) SendOption { return Header(batchHeader, name) }

// Header adds a header to the job's message. The send refuses tanda-track, tanda-on-dead-letter and
// tanda-continued.
func Header(name, value string) SendOption {
	if name == trackHeader || name == onDeadLetterHeader || name == continuedHeader {
		return refuse(fmt.Errorf(
			"the header %q is reserved; use Track, OnDeadLetter or ContinueWith", name))
	}
	return func(o *sendOptions) {
		if o.headers == nil {
			o.headers = map[string]string{}
		}
		o.headers[name] = value
	}
}

func refuse(err error) SendOption { return func(o *sendOptions) { o.err = err } }

type sendOptions struct {
	tenant, key string
	track       bool
	delay       time.Duration
	headers     map[string]string
	err         error
}

// runKey is the context key of a handler's [*Run].
type runKey struct{}

func newSendOptions(ctx context.Context, options []SendOption) (o sendOptions) {
	if parent, ok := ctx.Value(runKey{}).(*Run); ok {
		o.tenant = parent.Tenant
	}
	for _, apply := range options {
		apply(&o)
	}
	return o
}

func (o sendOptions) apply(m *fila.Message, name string) {
	maps.Copy(m.Headers, o.headers)
	m.Headers[NameHeader] = name
	m.FairnessKey, m.Delay = o.tenant, o.delay
	if o.track && o.key == "" {
		o.key = uuid.NewV4().String()
	}
	if o.key != "" {
		m.IdempotencyKey = scopeOf(*m).key(o.key)
	}
	if o.track {
		m.Headers[trackHeader] = m.IdempotencyKey
	}
}
