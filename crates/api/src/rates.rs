//! Counters and their rates, as in RabbitMQ's management API. A counter starts at zero with the
//! process, and is absent where it does not apply.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The `*_details` of a counter or a depth.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Rate {
    /// Change per second, averaged over the last 5 to 10 seconds.
    pub rate: f64,
}

/// A [`Rate`] that has samples if it is a queue's and the query asks for them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SampledRate {
    /// Change per second, averaged over the last 5 to 10 seconds.
    pub rate: f64,
    #[serde(flatten)]
    pub history: Option<Box<Samples>>,
}

impl From<f64> for SampledRate {
    fn from(rate: f64) -> Self {
        Self {
            rate,
            history: None,
        }
    }
}

/// Earlier values of a counter or a depth.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Samples {
    /// The newest first. A time whose value is unknown has no sample.
    pub samples: Vec<RateSample>,
    /// The mean of the samples; absent with fewer than two.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avg: Option<f64>,
    /// Change per second from the oldest sample to the newest; absent with fewer than two.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avg_rate: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RateSample {
    /// The depth, or the counter's total.
    pub sample: u64,
    /// Unix time in milliseconds.
    pub timestamp: u64,
}

impl Samples {
    pub fn new(samples: Vec<RateSample>) -> Self {
        let (mut avg, mut avg_rate) = (None, None);
        if let [newest, .., oldest] = samples.as_slice() {
            let sum: f64 = samples.iter().map(|it| it.sample as f64).sum();
            let seconds = newest.timestamp.abs_diff(oldest.timestamp) as f64 / 1000.0;
            avg = Some(sum / samples.len() as f64);
            avg_rate = Some((newest.sample as f64 - oldest.sample as f64) / seconds);
        }
        Self {
            samples,
            avg,
            avg_rate,
        }
    }
}

/// Declares a struct of counters, with a method per counter that sets its total and its rate.
macro_rules! counters {
    ($(#[$doc:meta])* $name:ident {
        $($(#[$field_doc:meta])* $total:ident $details:ident,)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
        #[serde(default)]
        pub struct $name {$(
            $(#[$field_doc])*
            #[serde(skip_serializing_if = "Option::is_none")]
            pub $total: Option<u64>,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub $details: Option<SampledRate>,
        )*}

        impl $name {$(
            #[must_use]
            pub fn $total(mut self, reading: impl Into<(u64, f64)>) -> Self {
                let (total, rate) = reading.into();
                (self.$total, self.$details) = (Some(total), Some(rate.into()));
                self
            }
        )*}
    };
}

counters! {
    /// The `message_stats` of a queue, an exchange, a channel or the broker.
    MessageStats {
        publish publish_details,
        /// Published to an exchange.
        publish_in publish_in_details,
        /// Routed by an exchange.
        publish_out publish_out_details,
        confirm confirm_details,
        /// Delivered to consumers that acknowledge.
        deliver deliver_details,
        deliver_no_ack deliver_no_ack_details,
        /// Fetched one at a time, to be acknowledged.
        get get_details,
        get_no_ack get_no_ack_details,
        /// Fetches that found no message.
        get_empty get_empty_details,
        /// The sum of `deliver`, `deliver_no_ack`, `get` and `get_no_ack`.
        deliver_get deliver_get_details,
        ack ack_details,
        redeliver redeliver_details,
        return_unroutable return_unroutable_details,
        drop_unroutable drop_unroutable_details,
        /// Moved to a dead-letter queue or exchange.
        dead_letter dead_letter_details,
        /// Reached their TTL.
        expire expire_details,
    }
}

counters! {
    /// The `churn_rates` of the overview.
    ChurnRates {
        connection_created connection_created_details,
        connection_closed connection_closed_details,
        channel_created channel_created_details,
        channel_closed channel_closed_details,
        /// Declarations, including those of a queue that exists.
        queue_declared queue_declared_details,
        queue_created queue_created_details,
        queue_deleted queue_deleted_details,
    }
}
