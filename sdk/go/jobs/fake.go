package jobs

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"sync"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

// maxDrainedChildren limits the runs of one Drain, beyond the jobs that were waiting at the call.
const maxDrainedChildren = 10_000

// Fake tests an application without a broker. It simulates neither time, fairness, retries nor
// deduplication, and its schedules send nothing. A tracked job has failed if its handler has
// returned any error.
type Fake struct {
	// Client records the jobs that it sends.
	Client *Client

	mu          sync.Mutex
	sent        []fila.Message
	pending     []*fakeJob
	finals      []*fakeBatch // The batches whose final jobs have not run.
	batches     map[manage.JobBatchID]*fakeBatch
	deadLetters []fila.Message // The failed jobs, as a handler of NAME.dlq gets them.
	tracked     map[TrackingID]*fakeJob
	scheduled   fakeSchedules
}

type fakeJob struct {
	fila.Message
	state State
}

// NewFake creates a fake whose client has this middleware.
func NewFake(middleware ...Middleware) *Fake {
	f := &Fake{tracked: map[TrackingID]*fakeJob{}, batches: map[manage.JobBatchID]*fakeBatch{}}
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
// batches run last. Drain stops at the first error, and does not recover a panic. The next call runs the
// failed job's handler on NAME.dlq, if worker has one. Create worker with the fake's client.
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
		m := f.next(worker)
		if m == nil {
			return nil
		}
		name = m.Headers[NameHeader]
		if err := f.run(ctx, worker, m); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func (f *Fake) run(ctx context.Context, worker *Worker, job *fakeJob) error {
	m := job.Message
	f.changeState(job, Waiting, Running)
	ended := Failed // Also after a panic.
	defer func() { f.changeState(job, Running, ended) }()
	name := m.Headers[NameHeader]
	route, ok := worker.queues[m.Queue][name]
	if !ok {
		return noHandler(name)
	} else if err := route.run(ctx, delivery(m), manage.JobSettings{}); err != nil {
		f.addDeadLetter(m, err)
		return fmt.Errorf("running the job %q: %w", name, err)
	}
	ended = Completed
	return nil
}

func (f *Fake) addDeadLetter(m fila.Message, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m.Headers = maps.Clone(m.Headers)
	m.Headers["x-dead-letter-reason"] = "rejected"
	m.Headers["x-dead-letter-source"] = m.Queue
	m.Headers["x-dead-letter-error"] = link.ErrorText(err)
	m.Queue += ".dlq"
	f.deadLetters = append(f.deadLetters, m)
}

// changeState leaves a job alone whose batch was cancelled meanwhile.
func (f *Fake) changeState(job *fakeJob, from, to State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if job.state == from {
		job.state = to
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
			return &fakeJob{letter, Waiting}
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
	job := &fakeJob{m, Waiting}
	f.sent, f.tracked[trackingID(m)] = append(f.sent, m), job
	return job
}

func (f *Fake) send(_ context.Context, m fila.Message) (receipt fila.Receipt, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pending = append(f.pending, f.record(m))
	rand.Read(receipt.ID[:])
	return receipt, nil
}

func (f *Fake) status(_ context.Context, job trackedJob) (State, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if found := f.tracked[trackingID(fila.Message{Queue: job.queue, IdempotencyKey: job.key})]; found != nil {
		return found.state, nil
	}
	return Unknown, nil
}

func (f *Fake) schedules() scheduleStore { return &f.scheduled }

func delivery(m fila.Message) *fila.Delivery {
	d := fila.NewRecorder(m.Payload).Delivery
	d.Queue, d.Headers, d.FairnessKey = m.Queue, maps.Clone(m.Headers), m.FairnessKey
	return d
}
