package fila

import "time"

// QueueConfig describes a new queue. Zero values select the broker's defaults.
type QueueConfig struct {
	Name string
	// OnEnqueue and OnFailure are Lua scripts.
	OnEnqueue, OnFailure string `wire:"optional,text"`
	// VisibilityTimeout is the length of a lease.
	VisibilityTimeout time.Duration

	Ordering    Ordering
	OrderingKey []KeyPart `wire:"short"`
	// AllowUnordered accepts messages that lack the ordering key, instead of rejecting them.
	AllowUnordered bool

	DedupKey    []KeyPart `wire:"short"`
	DedupWindow time.Duration

	// ParkScriptFailures parks the messages on which OnEnqueue fails, instead of rejecting them.
	ParkScriptFailures bool
	// ParkDeadLetterAfter dead-letters a parked message after this many failures. 0 means never.
	ParkDeadLetterAfter uint32

	MaxAttempts                uint32
	Backoff                    Backoff
	BackoffInitial, BackoffMax time.Duration

	Durability Durability
	// ReclaimGrace is how long the consumers of a [DurabilityFast] queue may reclaim their leases
	// after a crash of the broker.
	ReclaimGrace time.Duration
}

// QueueUpdate changes the settings of [QueueConfig] that are not nil.
type QueueUpdate struct {
	// An empty script removes the hook.
	OnEnqueue, OnFailure           *string
	VisibilityTimeout, DedupWindow *time.Duration
	MaxAttempts                    *uint32
	Backoff                        *Backoff
	BackoffInitial, BackoffMax     *time.Duration
	Durability                     *Durability
	ReclaimGrace                   *time.Duration
	ParkDeadLetterAfter            *uint32
}

// Ordering selects the groups of messages that are delivered one at a time, in order.
type Ordering uint8

// The kinds of ordering.
const (
	OrderingNone Ordering = iota
	OrderingQueue
	OrderingByKey
)

// Backoff selects the delay before a retry.
type Backoff uint8

// The kinds of backoff.
const (
	BackoffDefault Backoff = iota
	BackoffNone
	BackoffFixed
	BackoffExponential
)

// Durability selects whether leases and acks wait for the disk.
type Durability uint8

// The levels of durability.
const (
	DurabilityCommitted Durability = iota
	DurabilityFast                 // Acked messages may return after a crash of the broker.
)

// QueueList is the result of [Admin.ListQueues].
type QueueList struct {
	// Nodes is the size of the cluster, or 0 for a single broker.
	Nodes  uint32
	Queues []QueueInfo
}

// QueueInfo summarizes a queue. See [QueueStats] for the fields.
type QueueInfo struct {
	Name            string
	Depth, InFlight uint64
	Consumers       uint32
	LeaderID        uint64
}

// QueueStats describes a queue.
type QueueStats struct {
	// Depth counts the messages without a lease, and InFlight those with one.
	Depth, InFlight uint64
	Delayed         uint64
	// Unclassified counts the messages that are parked after a script failure.
	Unclassified         uint64
	OldestUnclassifiedAt time.Time
	Throttled            uint64
	ActiveFairnessKeys   uint64
	Consumers, Quantum   uint32
	// LeaderID and Replicas are 0 for a single broker.
	LeaderID     uint64
	Replicas     uint32
	FairnessKeys []FairnessKeyStats
	Throttles    []ActiveThrottle
}

// FairnessKeyStats describes one fairness key of a queue.
type FairnessKeyStats struct {
	Key     string
	Pending uint64
	Deficit int64
	Weight  uint32
}

// Reclassify selects the messages of a redrive that pass the on_enqueue script again.
type Reclassify uint8

// The choices of Reclassify.
const (
	ReclassifyAll Reclassify = iota
	ReclassifyUnclassified
	ReclassifyNone
)

// RedriveResult counts the messages that a redrive moved, and those that it left.
type RedriveResult struct {
	Redriven, LeftUnclassified, RejectedByScript uint64
}
