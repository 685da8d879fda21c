package jobs

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

// maxDrainedChildren limits the runs of one Drain, beyond the jobs that were waiting at the call.
const maxDrainedChildren = 10_000

// maxErrorBytes is the length to which the broker cuts the error in a report.
const maxErrorBytes = 1 << 10

var errPanicked = errors.New("the handler has not returned")

// Fake tests an application without a broker. It simulates neither time, fairness nor retries, and
// its schedules send nothing. A job has failed if its handler has returned any error.
type Fake struct {
	// Client records the jobs that it sends, except duplicates.
	Client *Client

	mu          sync.Mutex
	changed     link.Cond
	sent        []fila.Message
	pending     []*fakeJob
	running     map[*fila.Delivery]*fakeJob
	finals      []*fakeBatch // The batches whose final jobs have not run.
	batches     map[manage.JobBatchID]*fakeBatch
	deadLetters []*fakeJob
	keyed       map[TrackingID]*fakeJob
	scheduled   fakeSchedules
}

// NewFake creates a fake whose client has this middleware.
func NewFake(middleware ...Middleware) *Fake {
	f := &Fake{
		running: map[*fila.Delivery]*fakeJob{}, keyed: map[TrackingID]*fakeJob{},
		batches: map[manage.JobBatchID]*fakeBatch{},
	}
	f.scheduled.jobs = map[string]fila.Message{}
	f.Client = &Client{backend: f, middleware: middleware, limits: newDeclaredLimits()}
	return f
}

// Messages returns all recorded jobs, in the order of their sends. See also [Definition.Sent].
func (f *Fake) Messages() []fila.Message {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.sent)
}

// Schedules returns the job of each schedule, by the schedule's name.
func (f *Fake) Schedules() map[string]fila.Message {
	f.scheduled.mu.Lock()
	defer f.scheduled.mu.Unlock()
	return maps.Clone(f.scheduled.jobs)
}

// Drain runs each recorded job once, including those that handlers send. The final jobs of finished
// batches and continuations run last. Drain stops at the first error, and does not recover a panic.
// The next call runs the failed job's [OnDeadLetter], and its handler on NAME.dlq if worker has
// one. Create worker with the fake's client.
//
// Drain fails once it has run 10,000 jobs more than were waiting, because a job that sends itself
// would never let it return.
func (f *Fake) Drain(ctx context.Context, worker *Worker) error {
	limit, name := f.waiting()+maxDrainedChildren, ""
	for runs := 0; ctx.Err() == nil; runs++ {
		if runs == limit && f.waiting() > 0 {
			return fmt.Errorf("jobs keep creating jobs: Drain has run %d new ones, and the last "+
				"was %q; the fake ignores delays, so give a job that sends itself a condition "+
				"to stop", maxDrainedChildren, name)
		}
		job := f.next(worker)
		if job == nil {
			return nil
		}
		name = job.Headers[NameHeader]
		if err := f.run(ctx, worker, job); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// run ignores the outcome of a job that is cancelled meanwhile, as a worker does.
func (f *Fake) run(ctx context.Context, worker *Worker, job *fakeJob) (err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	name, d := job.Headers[NameHeader], job.delivery()
	if !f.start(job, d, stop) {
		return nil
	}
	outcome := errPanicked
	defer func() {
		if f.settle(d, outcome) == Failed {
			err = fmt.Errorf("running the job %q: %w", name, outcome)
		}
	}()
	if route, ok := worker.queues[job.Queue][name]; ok {
		outcome = route.run(ctx, d, manage.JobSettings{})
	} else {
		outcome = noHandler(name)
	}
	return nil
}

func (f *Fake) start(job *fakeJob, d *fila.Delivery, stop context.CancelCauseFunc) bool {
	defer f.change()()
	if job.state == Waiting {
		job.state, job.stop, f.running[d] = Running, stop, job
	}
	return job.state == Running
}

func (f *Fake) settle(d *fila.Delivery, outcome error) State {
	defer f.change()()
	job := f.running[d]
	delete(f.running, d)
	if job.state == Running && outcome == nil {
		job.state = Completed
	} else if job.state == Running {
		text := link.ErrorText(outcome)
		job.state = Failed
		job.failure = strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], "")
		f.deadLetters = append(f.deadLetters, job.deadLetter())
		if job.Headers[onDeadLetterHeader] != "" {
			f.pending = append(f.pending, f.record(job.onDeadLetter()))
		}
	}
	return job.state
}

// change takes the lock. The function that it returns releases the lock, and wakes the watches.
func (f *Fake) change() (done func()) {
	f.mu.Lock()
	return func() {
		f.changed.Broadcast()
		f.mu.Unlock()
	}
}

func (f *Fake) waiting() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.pending) + len(f.finals)
}

func (f *Fake) next(worker *Worker) *fakeJob {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, letter := range f.deadLetters {
		if _, ok := worker.queues[letter.Queue][letter.Headers[NameHeader]]; ok {
			f.deadLetters = slices.Delete(f.deadLetters, i, i+1)
			return letter
		}
	}
	for len(f.pending) > 0 {
		job := f.pending[0]
		if f.pending = f.pending[1:]; job.state == Waiting {
			return job
		}
	}
	for len(f.finals) > 0 {
		b := f.finals[0]
		if f.finals = f.finals[1:]; b.releaseFinalJob() {
			return b.final
		}
	}
	return nil
}

// record needs the lock.
func (f *Fake) record(m fila.Message) *fakeJob {
	job := &fakeJob{Message: m, state: Waiting}
	rand.Read(job.id[:])
	if f.sent = append(f.sent, m); m.IdempotencyKey != "" {
		f.keyed[trackingID(m)] = job
	}
	return job
}

// original returns the job of which m is a duplicate, or nil. It needs the lock.
func (f *Fake) original(m fila.Message) *fakeJob {
	if job := f.keyed[trackingID(m)]; job != nil && !job.hasFreedKey {
		return job
	}
	return nil
}

func (f *Fake) send(_ context.Context, m fila.Message) (fila.Receipt, error) {
	defer f.change()()
	if original := f.original(m); original != nil {
		return fila.Receipt{ID: original.id, Duplicate: true}, nil
	}
	job := f.record(m)
	f.pending = append(f.pending, job)
	return fila.Receipt{ID: job.id}, nil
}

func (f *Fake) list(
	_ context.Context, queue, name string, state State,
) iter.Seq2[manage.PeekedMessage, error] {
	f.mu.Lock()
	defer f.mu.Unlock()
	jobs := f.pending
	if state == Failed {
		jobs, queue = f.deadLetters, queue+".dlq"
	}
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(job *fakeJob) bool {
		return job.state != Waiting || job.Queue != queue || job.Headers[NameHeader] != name
	})
	return func(yield func(manage.PeekedMessage, error) bool) {
		for _, job := range jobs {
			if !yield(job.peeked(), nil) {
				return
			}
		}
	}
}

func (f *Fake) reports() reportStore     { return fakeReports{f} }
func (f *Fake) runs() runStore           { return fakeRuns{f} }
func (f *Fake) schedules() scheduleStore { return &f.scheduled }
