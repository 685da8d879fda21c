//! Builds a policy's definition from JSON and from flags.

use clap::Args;
use serde_json::{Map, Value, json};
use tanda_client::{KeyPart, Throttle, WhenThrottleKeyMissing};

use crate::consume::parse_throttle;

#[derive(Args, Debug)]
pub(super) struct DefinitionArgs {
    /// The keys as a JSON object, like '{"max-length": 1000}'; flags add to it
    #[arg(value_name = "DEFINITION", value_parser = parse_object)]
    object: Option<Map<String, Value>>,
    /// Share deliveries fairly among the values of this header
    #[arg(long, value_name = "HEADER")]
    fairness_key: Option<String>,
    /// Rate limit, like api=100/1s, or 'api=10/1s;key=header:tenant' for each value of a header;
    /// may be repeated
    #[arg(long, value_parser = parse_throttle)]
    throttle: Vec<Throttle>,
    /// Deliver one message at a time for each value of this header, once the queue is empty
    #[arg(long, value_name = "HEADER")]
    ordering_key: Option<String>,
    /// How long idempotency keys are remembered
    #[arg(long, value_name = "DURATION", value_parser = parse_ms)]
    dedup_window: Option<u64>,
    /// How the delay before a retry grows
    #[arg(long, value_parser = ["none", "fixed", "exponential"])]
    backoff: Option<String>,
    /// Initial or fixed delay before a retry
    #[arg(long, value_name = "DURATION", value_parser = parse_ms)]
    backoff_initial: Option<u64>,
    /// Maximum delay before a retry
    #[arg(long, value_name = "DURATION", value_parser = parse_ms)]
    backoff_max: Option<u64>,
    /// Lifetime of a message
    #[arg(long, value_name = "DURATION", value_parser = parse_ms)]
    message_ttl: Option<u64>,
    /// Maximum number of waiting messages
    #[arg(long, value_name = "N")]
    max_length: Option<u64>,
    /// Maximum number of messages of each fairness key; further ones are rejected
    #[arg(long, value_name = "N")]
    max_length_per_key: Option<u64>,
    /// What a full queue does
    #[arg(long, value_parser = ["drop-head", "reject-publish", "reject-publish-dlx"])]
    overflow: Option<String>,
    /// Exchange that receives dead letters
    #[arg(long, value_name = "EXCHANGE")]
    dead_letter_exchange: Option<String>,
    /// Redeliveries before a message becomes a dead letter
    #[arg(long, value_name = "N")]
    delivery_limit: Option<u64>,
}

impl DefinitionArgs {
    pub(super) fn build(self) -> Result<Map<String, Value>, String> {
        let throttles = self.throttle.iter().map(|it| self.throttle_json(it));
        let throttles = throttles.collect::<Result<Vec<_>, _>>()?;
        let flags = [
            ("fairness-key", json!(self.fairness_key)),
            (
                "throttles",
                json!(Some(throttles).filter(|it| !it.is_empty())),
            ),
            ("ordering-key", json!(self.ordering_key)),
            ("dedup-window", json!(self.dedup_window)),
            ("retry-backoff", json!(self.backoff)),
            ("retry-initial-ms", json!(self.backoff_initial)),
            ("retry-max-ms", json!(self.backoff_max)),
            ("message-ttl", json!(self.message_ttl)),
            ("max-length", json!(self.max_length)),
            ("max-length-per-key", json!(self.max_length_per_key)),
            ("overflow", json!(self.overflow)),
            ("dead-letter-exchange", json!(self.dead_letter_exchange)),
            ("delivery-limit", json!(self.delivery_limit)),
        ];
        let mut definition = self.object.unwrap_or_default();
        for (key, mut value) in flags.into_iter().filter(|(_, value)| !value.is_null()) {
            // `queue create` writes a key as header:NAME, so people will write it here too.
            let header = value.as_str().and_then(|it| it.strip_prefix("header:"));
            if let Some(header) = header.filter(|_| key.ends_with("-key")) {
                value = header.into();
            }
            if definition.insert(key.to_owned(), value).is_some() {
                return Err(format!(
                    "{key} is given both as a flag and in the definition"
                ));
            }
        }
        if definition.is_empty() {
            let text = "the policy sets nothing: pass a JSON definition, or a flag such as \
                        --fairness-key or --max-length";
            return Err(text.to_owned());
        }
        Ok(definition)
    }

    fn throttle_json(&self, throttle: &Throttle) -> Result<Value, String> {
        let header = |part: &KeyPart| match (part, &self.fairness_key) {
            (KeyPart::Header(name), _) => Ok(name.clone()),
            (KeyPart::FairnessKey, Some(name)) => Ok(name.trim_start_matches("header:").to_owned()),
            _ => Err(format!(
                "the key of throttle {:?} must be headers in a policy: use key=header:NAME",
                throttle.name()
            )),
        };
        let key = throttle.key().parts.iter().map(header);
        let limits = throttle.limits().iter();
        let limits = limits
            .map(|it| json!({"max_deliveries": it.max_deliveries, "window_ms": it.window_ms}));
        let is_unthrottled = throttle.when_key_missing() == WhenThrottleKeyMissing::Unthrottled;
        Ok(json!({
            "name": throttle.name(),
            "limits": limits.collect::<Value>(),
            "key": key.collect::<Result<Vec<_>, _>>()?,
            "when_key_missing": if is_unthrottled { "unthrottled" } else { "shared" },
        }))
    }
}

/// Parses a duration into milliseconds.
pub(crate) fn parse_ms(text: &str) -> Result<u64, String> {
    let duration = tanda_text::parse_duration(text).map_err(|error| error.to_string())?;
    Ok(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}

fn parse_object(text: &str) -> Result<Map<String, Value>, String> {
    serde_json::from_str(text).map_err(|error| {
        format!("{error}; expected a JSON object in single quotes, like '{{\"max-length\": 1000}}'")
    })
}
