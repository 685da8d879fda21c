package jobs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

const settingsLifetime = time.Minute

// uniqueQueues has a key for each queue of which this process knows a unique job.
var uniqueQueues sync.Map

// queues creates queues, and caches their settings.
type queues struct {
	api     *manage.Client
	alive   context.Context
	timeout time.Duration // Limits each request, for which api would wait 30 s.
	limits  *declaredLimits
	reading singleflight.Group
	cache   sync.Map // From a queue's name to its cachedSettings.

	creating  singleflight.Group
	creations atomic.Uint64
	created   sync.Map // From a queue's name to the value of creations after its last creation.
}

type cachedSettings struct {
	manage.JobSettings
	expires time.Time
}

// ensure calls use, and once more after it has created the queue if that was missing. Concurrent
// calls share one creation.
func (q *queues) ensure(ctx context.Context, queue string, use func() error) error {
	before := q.creations.Load()
	err := use()
	if !isMissing(err) {
		return err
	}
	err = outlast(ctx, tanda.Retryable, func() error {
		_, err := share(ctx, &q.creating, queue, func() (struct{}, error) {
			return struct{}{}, q.createOnce(queue, before)
		})
		return err
	})
	source, hasSource := strings.CutSuffix(queue, ".dlq")
	if isRefusedLogin(err) {
		return fmt.Errorf("the queue %q is missing, and creating it needs the grant admin; "+
			"add that grant, or create %q first: %w", queue, source, err)
	} else if err != nil {
		return fmt.Errorf("the queue %q is missing, and creating it failed: %w", queue, unsent{err})
	}
	if err = use(); hasSource && isMissing(err) {
		return fmt.Errorf("the queue %q exists, but has no dead-letter queue %q; "+
			"run `tanda queue update %[1]s --dead-letter-queue true`, "+
			"or define the job on the queue that receives its dead letters: %[3]w",
			source, queue, err)
	}
	return err
}

// ensureExists asks the broker, because the cache may still have a deleted queue.
func (q *queues) ensureExists(ctx context.Context, queue string) error {
	return q.ensure(ctx, queue, func() error {
		_, err := q.readForSend(ctx, queue)
		return err
	})
}

func isMissing(err error) bool {
	return errors.Is(err, fila.QueueNotFound) || errors.Is(err, manage.QueueNotFound)
}

// createOnce does nothing if the queue was created since creations had the value before. The broker
// creates NAME.dlq only together with its source NAME, so for such a queue it ensures the source.
func (q *queues) createOnce(queue string, before uint64) (err error) {
	if last, ok := q.created.Load(queue); ok && last.(uint64) > before {
		return nil
	}
	q.cache.Delete(queue)
	if source, ok := strings.CutSuffix(queue, ".dlq"); ok {
		err = q.ensureExists(q.alive, source)
	} else {
		err = q.create(q.alive, queue)
	}
	if err == nil {
		q.reading.Forget(queue) // A read that began before the creation may not find the queue.
		q.created.Store(queue, q.creations.Add(1))
	}
	return err
}

func (q *queues) create(ctx context.Context, queue string) error {
	ctx, cancel := q.limit(ctx)
	defer cancel()
	settings := initialSettings(queue)
	maps.Copy(settings, q.limits.settings(queue, nil))
	_, err := q.api.CreateQueue(ctx, queue, settings)
	return err
}

// apply gives a queue its declared limits.
func (q *queues) apply(ctx context.Context, queue string) error {
	return q.ensure(ctx, queue, func() error {
		own, err := ownSetting(ctx, q.api, queue, "throttles")
		throttles, _ := own.([]any)
		if changes := q.limits.settings(queue, throttles); err == nil && len(changes) > 0 {
			err = changeSettings(ctx, q.api, queue, changes)
		}
		return err
	})
}

func isRefusedLogin(err error) bool {
	refusal, ok := errors.AsType[*manage.Error](err)
	return ok && (refusal.Status == http.StatusUnauthorized || refusal.Status == http.StatusForbidden)
}

// initialSettings retries a job for about a day. All SDKs use these values.
func initialSettings(queue string) manage.Settings {
	settings := manage.Settings{
		"max-attempts": 35, "retry-backoff": "exponential", "retry-initial-ms": time.Second,
		"retry-max-ms": time.Hour, "retry-jitter": 20, "fairness": "time",
		"priority-header": fila.PriorityHeader, "ttl-header": fila.TTLHeader,
		"batch-header": batchHeader, "cost-header": costHeader, "type-header": NameHeader,
	}
	if _, ok := uniqueQueues.Load(queue); ok {
		settings["ordering-key"] = []string{"header:" + uniqueHeader}
		settings["missing-ordering-key"] = "unordered"
		settings["debounce"] = 0
	}
	return settings
}

// require passes the queue's settings to check. It reads them again before it accepts an error,
// because an operator may just have added a setting.
func (q *queues) require(
	ctx context.Context, queue string, check func(manage.JobSettings) error,
) error {
	if settings, ok := q.cached(queue); ok && check(settings) == nil {
		return nil
	}
	settings, err := q.readForSend(ctx, queue)
	if err != nil {
		return err
	}
	return check(settings)
}

func (q *queues) deadLetterQueue(ctx context.Context, queue string) (name string, err error) {
	err = q.require(ctx, queue, func(s manage.JobSettings) error {
		if name = s.DeadLetterQueue; name == "" {
			return invalid("the queue %q has no dead-letter queue that this login may read; "+
				"set dead-letter-queue, or add the grant to consume from it", queue)
		}
		return nil
	})
	return name, err
}

func (q *queues) settings(ctx context.Context, queue string) (manage.JobSettings, error) {
	if settings, ok := q.cached(queue); ok {
		return settings, nil
	}
	return q.read(ctx, queue)
}

// cached also returns expired settings, which it then refreshes in the background.
func (q *queues) cached(queue string) (manage.JobSettings, bool) {
	entry, ok := q.cache.Load(queue)
	if !ok {
		return manage.JobSettings{}, false
	}
	cached := entry.(cachedSettings)
	if now := time.Now(); now.After(cached.expires) {
		renewed := cachedSettings{cached.JobSettings, now.Add(settingsLifetime)}
		if q.cache.CompareAndSwap(queue, cached, renewed) {
			go func() {
				if _, err := q.read(q.alive, queue); err != nil {
					q.cache.CompareAndDelete(queue, renewed) // The next caller gets the error.
				}
			}()
		}
	}
	return cached.JobSettings, true
}

// readForSend is read, but outlasts a short outage.
func (q *queues) readForSend(ctx context.Context, queue string) (settings manage.JobSettings, err error) {
	err = outlast(ctx, tanda.Retryable, func() (err error) {
		settings, err = q.read(ctx, queue)
		return err
	})
	return settings, err
}

func (q *queues) read(ctx context.Context, queue string) (manage.JobSettings, error) {
	return share(ctx, &q.reading, queue, func() (manage.JobSettings, error) {
		limited, cancel := q.limit(q.alive)
		defer cancel()
		settings, err := q.api.JobSettings(limited, queue)
		if previous, ok := q.cache.Load(queue); ok && tanda.Retryable(err) {
			settings, err = previous.(cachedSettings).JobSettings, nil
		}
		if err == nil {
			q.cache.Store(queue, cachedSettings{settings, time.Now().Add(settingsLifetime)})
		} else if errors.Is(err, manage.Code("not_found")) {
			err = fmt.Errorf("%w; upgrade the broker, or check the URL", err)
		}
		return settings, err
	})
}

func (q *queues) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	cause := fmt.Errorf("the HTTP API has not answered within %v; check the broker", q.timeout)
	return context.WithTimeoutCause(ctx, q.timeout, link.Disconnected(cause))
}
