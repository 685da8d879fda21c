package fila

import "time"

// Throttle limits the rate of deliveries across all subscriptions that declare its name.
type Throttle struct {
	Name   string
	Limits []Limit `wire:"short"`
	// Key gives each of its values a separate bucket. Without it, all messages share one.
	Key []KeyPart `wire:"short"`
	// ExemptMissingKey exempts the messages that lack the key. Otherwise they share a bucket.
	ExemptMissingKey bool
}

// Limit allows at most Deliveries in any sliding window of length Per.
type Limit struct {
	Deliveries uint64
	Per        time.Duration
}

// KeyPart is a message property that helps to identify a throttle bucket, an ordering group or a
// duplicate.
type KeyPart struct {
	Kind KeyKind
	// Name is the name of the header or attribute.
	Name string
}

// KeyKind is the source of a [KeyPart].
type KeyKind uint8

// The kinds of key parts. The last three are valid only for deduplication.
const (
	KeyHeader KeyKind = iota
	KeyFairness
	KeyAttribute // Returned by the on_enqueue script.
	KeyIdempotency
	KeyPayloadHash
	KeyHeadersHash
)

// ActiveThrottle is a throttle with the limits that are in effect.
type ActiveThrottle struct {
	Throttle
	Subscribers uint32
}

// ThrottleStats describes a throttle across all queues.
type ThrottleStats struct {
	ActiveThrottle
	Queues                        []string
	ActiveBuckets, BucketsAtLimit uint64
	// Waiting counts the messages that the throttle holds back.
	Waiting uint64
	// Buckets has the buckets with the most waiting messages, in descending order.
	Buckets []BucketStats
}

// Bucket identifies a bucket of a throttle.
type Bucket struct {
	// Shared selects the bucket of the messages that lack the key.
	Shared bool
	// Values has one value for each part of the key.
	Values []string `wire:"short"`
}

// BucketStats describes a bucket of a throttle.
type BucketStats struct {
	Bucket
	// Counted has the deliveries in the current window of each limit.
	Counted []uint64 `wire:"short"`
	Waiting uint64
	// NextRoomAt is when the next delivery fits. It is zero if one fits now.
	NextRoomAt time.Time
}
