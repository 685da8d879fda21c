package firemq

import "maps"

// Exchange describes an exchange. By default it is durable.
type Exchange struct {
	Name string
	// Type is "direct" (the default), "fanout", "topic" or "headers".
	Type string
	// Transient deletes the exchange when the broker restarts.
	Transient bool
	// AutoDelete deletes the exchange with its last binding.
	AutoDelete bool
	// Internal lets only other exchanges publish to it.
	Internal bool
	Args     Table
}

// Queue describes a queue. By default it is durable.
type Queue struct {
	// Name is empty to let the broker choose one. Such a queue gets another name after a reconnect,
	// but the client translates the first one, also in a message's Key and ReplyTo.
	Name string
	// Transient deletes the queue when the broker restarts.
	Transient bool
	// Exclusive restricts the queue to this connection, and deletes it with the connection.
	Exclusive bool
	// AutoDelete deletes the queue with its last subscription.
	AutoDelete bool
	// Args has arguments such as "x-dead-letter-exchange".
	Args Table
}

// QueueInfo is the broker's description of a queue.
type QueueInfo struct {
	Name string
	// Messages counts the messages that are ready for delivery.
	Messages, Consumers uint64
}

// Binding routes the messages of Exchange that match Key and Args to either Queue or ToExchange.
type Binding struct {
	Exchange, Key     string
	Queue, ToExchange string
	Args              Table
}

// DeleteCondition restricts a deletion, which otherwise fails with [PreconditionFailed].
type DeleteCondition uint8

// The conditions of a deletion.
const (
	IfUnused DeleteCondition = iota // The queue has no consumers, or the exchange no bindings.
	IfEmpty                         // The queue has no messages.
)

func (e Exchange) request() request {
	return request{
		Name: e.Name, Type: e.Type, Durable: !e.Transient, AutoDelete: e.AutoDelete, Internal: e.Internal,
		Args: maps.Clone(e.Args),
	}
}

func (q Queue) request() request {
	return request{
		Name: q.Name, Durable: !q.Transient, Exclusive: q.Exclusive, AutoDelete: q.AutoDelete,
		Args: maps.Clone(q.Args),
	}
}

func (b Binding) request() request {
	return request{Exchange: b.Exchange, Key: b.Key, Queue: b.Queue, ToExchange: b.ToExchange, Args: maps.Clone(b.Args)}
}
