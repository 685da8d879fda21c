package jobs

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

// Option configures a definition.
type Option func(*policy)

// Queue selects the job's queue. The default is "jobs".
func Queue(name string) Option { return func(p *policy) { p.queue = name } }

// Attempts limits the runs of a job. It overrides a queue's default max-attempts, but not an
// operator's lower limit. 0 leaves the limit to the queue.
func Attempts(limit int) Option { return func(p *policy) { p.attempts = limit } }

// Backoff replaces the queue's delay before a retry. The delay doubles from initial up to limit,
// and jitter subtracts up to half of it.
func Backoff(initial, limit time.Duration) Option {
	return func(p *policy) { p.backoffInitial, p.backoffLimit = initial, limit }
}

// Timeout limits each run of the job, and overrides the Timeout of [WorkerOptions]. 0 keeps that one.
func Timeout(limit time.Duration) Option { return func(p *policy) { p.timeout = limit } }

// FormerNames lets workers and lists find the jobs that were sent before a renaming.
func FormerNames(names ...string) Option {
	return func(p *policy) { p.formerNames = append(p.formerNames, names...) }
}

// FormerArguments lets workers ignore these arguments, or nested fields such as "address.zip", by
// their names in JSON. A job with any other that the type lacks waits for a newer worker.
func FormerArguments(paths ...string) Option {
	return func(p *policy) { p.formerArguments = append(p.formerArguments, paths...) }
}

// OnDeadLetter makes the broker send a job whenever this one is dead-lettered or dropped, unless an
// overflow is the reason. That job gets the same tenant. It must have the same queue, and no
// OnDeadLetter itself.
func OnDeadLetter(job *Definition[DeadLetter]) Option {
	return func(p *policy) { p.onDeadLetter = &job.policy }
}

// DeadLetter is the arguments of a job for [OnDeadLetter].
type DeadLetter struct {
	// Name and Args are those of the failed job. Args is null if its payload is no JSON or too
	// large.
	Name  string         `json:"name"`
	Args  jsontext.Value `json:"args"`
	Error string         `json:"error"`
}

// policy is the part of a definition that does not depend on the type of its arguments.
type policy struct {
	name, queue                  string
	formerNames, formerArguments []string
	attempts                     int // 0 leaves the limit to the queue.
	backoffInitial, backoffLimit time.Duration
	timeout                      time.Duration // 0 leaves the limit to the worker.
	onDeadLetter                 *policy
}

func (p *policy) names() []string { return append([]string{p.name}, p.formerNames...) }

func (p *policy) check() error {
	switch {
	case p.queue == "", slices.Contains(p.names(), ""):
		return errors.New("the name of a job or queue is empty")
	case p.attempts < 0:
		return fmt.Errorf("the attempts are %d, but must not be negative", p.attempts)
	case p.timeout < 0:
		return fmt.Errorf("the timeout is %v, but must not be negative", p.timeout)
	case p.backoffInitial < 0, p.backoffLimit < p.backoffInitial:
		return fmt.Errorf("the backoff is from %v to %v; it must start between 0 and its limit",
			p.backoffInitial, p.backoffLimit)
	case p.onDeadLetter == nil:
	case p.onDeadLetter.queue != p.queue:
		return fmt.Errorf("the job %q of OnDeadLetter has the queue %q; define it on %q",
			p.onDeadLetter.name, p.onDeadLetter.queue, p.queue)
	case p.onDeadLetter.onDeadLetter != nil:
		return fmt.Errorf("the job %q of OnDeadLetter has that option itself; remove it there",
			p.onDeadLetter.name)
	}
	return nil
}

// overrides reports whether the attempts exceed a default max-attempts, and so replace it.
func (p *policy) overrides(queue manage.JobSettings) bool {
	return queue.HasDefaultAttempts && queue.MaxAttempts > 0 && p.attempts > int(queue.MaxAttempts)
}

func (p *policy) isLast(attempt int, queue manage.JobSettings) bool {
	return p.attempts > 0 && attempt >= p.attempts ||
		queue.MaxAttempts > 0 && attempt >= int(queue.MaxAttempts) && !p.overrides(queue)
}

// apply converts a handler's result to the one that the Fila worker settles by.
func (p *policy) apply(result error, attempt int) error {
	switch kind := fila.SettlementOf(result).Kind; {
	case kind != fila.Nacked && kind != fila.Retried:
		return result
	case p.attempts > 0 && attempt >= p.attempts:
		return fila.Permanent(result)
	case kind == fila.Nacked && p.backoffLimit > 0:
		return fila.RetryAfter(p.backoff(attempt), result)
	}
	return result
}

func (p *policy) backoff(attempt int) time.Duration {
	delay := p.backoffLimit
	if doublings := max(attempt-1, 0); p.backoffInitial <= delay>>doublings {
		delay = p.backoffInitial << doublings
	}
	return delay - rand.N(delay/2+1)
}
