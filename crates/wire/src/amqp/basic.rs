//! Class `basic`: messages (§1.8), with RabbitMQ's `nack` and its server-sent `cancel`.

use super::methods::methods;
use super::strings::ShortStr;
use super::table::Table;

methods! {
    /// A method of the class `basic`.
    class Basic<'a> = 60, "basic";

    /// From the client: limits unacknowledged deliveries.
    Qos = 10, "qos" {
        fields {
            /// The limit in bytes. RabbitMQ accepts only 0, which means no limit.
            prefetch_size: u32,
            /// The limit in messages; 0 means no limit.
            prefetch_count: u16,
        }
        bits {
            /// In RabbitMQ: apply the limit to the channel instead of each new consumer.
            global,
        }
    }

    /// From the server: answers `qos`.
    QosOk = 11, "qos-ok" {}

    /// From the client: starts a consumer.
    Consume<'a> = 20, "consume" {
        reserved { u16 }
        fields {
            /// The queue; empty: the last declared on this channel.
            queue: ShortStr<'a>,
            /// The consumer tag; empty: the server generates one.
            consumer_tag: ShortStr<'a>,
        }
        bits {
            /// Exclude messages published on this connection. RabbitMQ ignores it.
            no_local,
            /// Messages count as acknowledged when they are sent.
            no_ack,
            /// No other consumer may use the queue.
            exclusive,
            /// Do not send a reply.
            no_wait,
        }
        then {
            /// The consumer's arguments.
            arguments: Table<'a>,
        }
    }

    /// From the server: answers `consume`.
    ConsumeOk<'a> = 21, "consume-ok" {
        fields {
            /// The consumer.
            consumer_tag: ShortStr<'a>,
        }
    }

    /// From either peer: cancels a consumer. The server sends it when the queue is deleted.
    Cancel<'a> = 30, "cancel" {
        fields {
            /// The consumer.
            consumer_tag: ShortStr<'a>,
        }
        bits {
            /// Do not send a reply.
            no_wait,
        }
    }

    /// From either peer: answers `cancel`.
    CancelOk<'a> = 31, "cancel-ok" {
        fields {
            /// The consumer.
            consumer_tag: ShortStr<'a>,
        }
    }

    /// From the client: publishes a message; its content follows.
    Publish<'a> = 40, "publish", content {
        reserved { u16 }
        fields {
            /// The exchange; empty: the default exchange.
            exchange: ShortStr<'a>,
            /// The routing key.
            routing_key: ShortStr<'a>,
        }
        bits {
            /// Return the message if it reaches no queue.
            mandatory,
            /// Return the message if it reaches no consumer. RabbitMQ rejects this flag.
            immediate,
        }
    }

    /// From the server: returns a message; its content follows.
    Return<'a> = 50, "return", content {
        fields {
            /// The reason, as a [`super::ReplyCode`].
            reply_code: u16,
            /// A human-readable reason.
            reply_text: ShortStr<'a>,
            /// The exchange it was published to.
            exchange: ShortStr<'a>,
            /// The routing key.
            routing_key: ShortStr<'a>,
        }
    }

    /// From the server: a message for a consumer; its content follows.
    Deliver<'a> = 60, "deliver", content {
        fields {
            /// The consumer.
            consumer_tag: ShortStr<'a>,
            /// The tag used to acknowledge the delivery.
            delivery_tag: u64,
        }
        bits {
            /// It may have been delivered before.
            redelivered,
        }
        then {
            /// The exchange it was published to.
            exchange: ShortStr<'a>,
            /// The routing key.
            routing_key: ShortStr<'a>,
        }
    }

    /// From the client: fetches one message.
    Get<'a> = 70, "get" {
        reserved { u16 }
        fields {
            /// The queue; empty: the last declared on this channel.
            queue: ShortStr<'a>,
        }
        bits {
            /// The message counts as acknowledged when it is sent.
            no_ack,
        }
    }

    /// From the server: answers `get` with a message; its content follows.
    GetOk<'a> = 71, "get-ok", content {
        fields {
            /// The tag used to acknowledge the delivery.
            delivery_tag: u64,
        }
        bits {
            /// It may have been delivered before.
            redelivered,
        }
        then {
            /// The exchange it was published to.
            exchange: ShortStr<'a>,
            /// The routing key.
            routing_key: ShortStr<'a>,
            /// The number of ready messages remaining.
            message_count: u32,
        }
    }

    /// From the server: answers `get` when there is no message.
    GetEmpty = 72, "get-empty" {
        rest { ShortStr<'_> }
    }

    /// From the client: acknowledges deliveries. From the server: confirms publishes.
    Ack = 80, "ack" {
        fields {
            /// The message; 0 with `multiple`: all of them.
            delivery_tag: u64,
        }
        bits {
            /// Include all earlier tags.
            multiple,
        }
    }

    /// From the client: rejects a delivery.
    Reject = 90, "reject" {
        fields {
            /// The message.
            delivery_tag: u64,
        }
        bits {
            /// Requeue the message.
            requeue,
        }
    }

    /// From the client: requests redelivery of all unacknowledged messages, without a reply.
    RecoverAsync = 100, "recover-async" {
        bits {
            /// Allow redelivery to other consumers.
            requeue,
        }
    }

    /// From the client: requests redelivery of all unacknowledged messages.
    Recover = 110, "recover" {
        bits {
            /// Allow redelivery to other consumers.
            requeue,
        }
    }

    /// From the server: answers `recover`.
    RecoverOk = 111, "recover-ok" {}

    /// From the client: rejects deliveries. From the server: rejects publishes.
    Nack = 120, "nack" {
        fields {
            /// The message; 0 with `multiple`: all of them.
            delivery_tag: u64,
        }
        bits {
            /// Include all earlier tags.
            multiple,
            /// Requeue the messages.
            requeue,
        }
    }
}
