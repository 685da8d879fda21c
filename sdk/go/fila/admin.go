package fila

import (
	"context"
	"time"

	"tanda.invalid/tanda/internal/filawire"
)

// Admin manages queues, configuration, API keys and the cluster. After a lost connection, the
// client repeats a request that only reads, and fails any other with an unknown outcome.
type Admin struct{ requests *dispatcher }

// CreateQueue creates a queue and its dead-letter queue, and returns the queue's ID.
// [tanda.invalid/tanda/manage.Client.EnsureQueue] also accepts an existing queue, and has further settings.
func (a Admin) CreateQueue(ctx context.Context, config QueueConfig) (id string, err error) {
	err = a.write(ctx, filawire.CreateQueue, args{config}, &id)
	return id, err
}

// UpdateQueue changes a queue's settings.
func (a Admin) UpdateQueue(ctx context.Context, queue string, u QueueUpdate) error {
	return a.write(ctx, filawire.UpdateQueue, args{
		queue, changeScript(u.OnEnqueue), changeScript(u.OnFailure), u.VisibilityTimeout, u.DedupWindow,
		u.MaxAttempts, u.Backoff, u.BackoffInitial, u.BackoffMax, u.Durability, u.ReclaimGrace,
		u.ParkDeadLetterAfter,
	})
}

// DeleteQueue deletes a queue with its messages.
func (a Admin) DeleteQueue(ctx context.Context, queue string) error {
	return a.write(ctx, filawire.DeleteQueue, args{queue})
}

// ListQueues summarizes all queues.
func (a Admin) ListQueues(ctx context.Context) (QueueList, error) {
	return read[QueueList](ctx, a, filawire.ListQueues)
}

// QueueStats describes a queue.
func (a Admin) QueueStats(ctx context.Context, queue string) (QueueStats, error) {
	return read[QueueStats](ctx, a, filawire.GetStats, queue)
}

// Redrive moves up to count messages, or all if count is 0, from a dead-letter queue to its parent.
func (a Admin) Redrive(ctx context.Context, dlq string, count uint64, which Reclassify) (r RedriveResult, err error) {
	err = a.write(ctx, filawire.Redrive, args{dlq, count, which}, &r)
	return r, err
}

// SetConfig sets a value of the runtime configuration, which scripts can read.
func (a Admin) SetConfig(ctx context.Context, key, value string) error {
	return a.write(ctx, filawire.SetConfig, args{key, value})
}

// Config returns a value of the runtime configuration, or [InvalidConfigValue] if it is not set.
func (a Admin) Config(ctx context.Context, key string) (string, error) {
	return read[string](ctx, a, filawire.GetConfig, key)
}

// ListConfig returns the runtime configuration whose keys begin with prefix.
func (a Admin) ListConfig(ctx context.Context, prefix string) (map[string]string, error) {
	entries, err := read[[]struct{ Key, Value string }](ctx, a, filawire.ListConfig, prefix)
	if err != nil {
		return nil, err
	}
	config := make(map[string]string, len(entries))
	for _, e := range entries {
		config[e.Key] = e.Value
	}
	return config, nil
}

// CreateAPIKey creates a key without permissions, unless it is a superadmin's. With a zero time,
// the key never expires.
func (a Admin) CreateAPIKey(ctx context.Context, name string, expires time.Time, superadmin bool) (k NewAPIKey, err error) {
	err = a.write(ctx, filawire.CreateAPIKey, args{name, expires, superadmin}, &k)
	return k, err
}

// RevokeAPIKey deletes a key and ends its subscriptions.
func (a Admin) RevokeAPIKey(ctx context.Context, keyID string) error {
	return a.write(ctx, filawire.RevokeAPIKey, args{keyID})
}

// ListAPIKeys describes all keys.
func (a Admin) ListAPIKeys(ctx context.Context) ([]APIKey, error) {
	return read[[]APIKey](ctx, a, filawire.ListAPIKeys)
}

// SetACL replaces the permissions of a key.
func (a Admin) SetACL(ctx context.Context, keyID string, permissions ...Permission) error {
	return a.write(ctx, filawire.SetACL, args{keyID, permissions})
}

// ACL returns the permissions of a key.
func (a Admin) ACL(ctx context.Context, keyID string) (ACL, error) {
	return read[ACL](ctx, a, filawire.GetACL, keyID)
}

// ThrottleStats describes a throttle and up to topBuckets of its buckets.
func (a Admin) ThrottleStats(ctx context.Context, throttle string, topBuckets uint32) (ThrottleStats, error) {
	return read[ThrottleStats](ctx, a, filawire.GetThrottleStats, throttle, topBuckets)
}

// BucketStats describes one bucket of a throttle.
func (a Admin) BucketStats(ctx context.Context, throttle string, bucket Bucket) (BucketStats, error) {
	return read[BucketStats](ctx, a, filawire.GetThrottleBucket, throttle, bucket)
}

// Routes returns the leaders of the queues, or of all queues if none is named. It may be stale.
func (a Admin) Routes(ctx context.Context, queues ...string) ([]Route, error) {
	return read[[]Route](ctx, a, filawire.GetRoutes, queues)
}

// ClusterStatus describes the cluster.
func (a Admin) ClusterStatus(ctx context.Context) (ClusterStatus, error) {
	return read[ClusterStatus](ctx, a, filawire.GetClusterStatus)
}

// DrainNode moves all leaders off a node, so that it can stop without the loss of a lease.
func (a Admin) DrainNode(ctx context.Context, nodeID uint64) error {
	return a.write(ctx, filawire.DrainNode, args{nodeID, true})
}

// CancelDrain lets a drained node lead queues again.
func (a Admin) CancelDrain(ctx context.Context, nodeID uint64) error {
	return a.write(ctx, filawire.DrainNode, args{nodeID, false})
}

// MoveQueueLeader moves a queue's leadership to one of its replicas. Rebalancing may undo the move.
func (a Admin) MoveQueueLeader(ctx context.Context, queue string, nodeID uint64) error {
	return a.write(ctx, filawire.MoveQueueLeader, args{queue, nodeID})
}

// SetRebalancing sets the mode of rebalancing. pause applies only to [RebalancingPaused].
func (a Admin) SetRebalancing(ctx context.Context, mode Rebalancing, pause time.Duration) error {
	return a.write(ctx, filawire.SetRebalancing, args{mode, pause})
}

type args []any

func (a Admin) write(ctx context.Context, op filawire.Op, fields args, results ...any) error {
	return a.call(ctx, &request{op: op}, fields, results...)
}

func read[T any](ctx context.Context, a Admin, op filawire.Op, fields ...any) (result T, err error) {
	err = a.call(ctx, &request{op: op, repeatable: true}, fields, &result)
	return result, err
}

func (a Admin) call(ctx context.Context, r *request, fields args, results ...any) error {
	if err := r.add(fields...); err != nil {
		return err
	}
	return a.requests.call(ctx, r, results...)
}

type scriptChange struct {
	Action uint8
	Script string `wire:"text"`
}

func changeScript(script *string) scriptChange {
	const keep, set, remove = 0, 1, 2
	switch {
	case script == nil:
		return scriptChange{Action: keep}
	case *script == "":
		return scriptChange{Action: remove}
	}
	return scriptChange{set, *script}
}
