//! Parses `--throttle` values, such as
//! `api=100/1s,1000/1m;key=header:x-tenant;missing=unthrottled`.

use std::time::Duration;

use tanda_client::{Throttle, WhenThrottleKeyMissing};

use crate::text::key_parts::{self, Purpose};

const FORM: &str = "expected a value like api=100/1s, or with all parts \
     'api=100/1s,1000/1m;key=header:x-tenant;missing=unthrottled;counts=cost'";

/// A throttle of a queue or policy. Fila's declarations cannot say what they count.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct QueueThrottle {
    pub(crate) throttle: Throttle,
    pub(crate) counts_cost: bool,
}

/// Parses a consumer's throttle.
pub(crate) fn parse_throttle(text: &str) -> Result<Throttle, String> {
    let parsed = parse_queue_throttle(text)?;
    if parsed.counts_cost {
        return Err(
            "a consumer's throttle cannot have counts=cost; set it with `tanda queue \
                    update --throttle`"
                .to_owned(),
        );
    }
    Ok(parsed.throttle)
}

/// Parses the throttle of a queue or policy.
///
/// # Errors
/// If the syntax is invalid or the broker would reject the throttle.
pub(crate) fn parse_queue_throttle(text: &str) -> Result<QueueThrottle, String> {
    let mut parts = text.split(';');
    let first = parts.next().unwrap_or_default();
    let (name, limits) = first
        .split_once('=')
        .ok_or_else(|| format!("no limit in {first:?}; {FORM}"))?;
    let mut throttle = Throttle::new(name);
    for limit in limits.split(',') {
        let (deliveries, window) = parse_limit(limit).map_err(|it| format!("{it}; {FORM}"))?;
        throttle = throttle.at_most(deliveries).per(window);
    }
    let mut counts_cost = false;
    let mut seen = Vec::new();
    for part in parts {
        let (option, value) = part.split_once('=').unwrap_or((part, ""));
        if seen.contains(&option) {
            return Err(format!("{option:?} is given twice; {FORM}"));
        }
        seen.push(option);
        throttle = match option {
            "key" => throttle.keyed_by(key_parts::parse(value, Purpose::Grouping)?.parts),
            "missing" => throttle.when_missing(parse_missing(value)?),
            "counts" => {
                counts_cost = parse_counts(value)?;
                throttle
            }
            _ => return Err(format!("{part:?} is not a throttle option; {FORM}")),
        };
    }
    throttle.check().map_err(|error| error.to_string())?;
    Ok(QueueThrottle {
        throttle,
        counts_cost,
    })
}

/// Parses `100/1s` or the equivalent `100/s`.
pub(crate) fn parse_limit(text: &str) -> Result<(u64, Duration), String> {
    let wrong = |what: &str| format!("{what} in the limit {text:?}");
    let (deliveries, window) = text.split_once('/').ok_or_else(|| wrong("no /"))?;
    let deliveries = deliveries
        .trim()
        .parse()
        .map_err(|_error| wrong("no whole number before the /"))?;
    let is_unit = window
        .trim_start()
        .starts_with(|c: char| c.is_ascii_alphabetic());
    let one = if is_unit { "1" } else { "" };
    let window = tanda_text::parse_duration(&format!("{one}{window}"))
        .map_err(|error| wrong(&format!("invalid window ({error})")))?;
    Ok((deliveries, window))
}

/// Returns whether the throttle counts cost.
fn parse_counts(text: &str) -> Result<bool, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "deliveries" => Ok(false),
        "cost" => Ok(true),
        _ => Err(format!(
            "{text:?} is not a valid value for counts; use deliveries or cost"
        )),
    }
}

fn parse_missing(text: &str) -> Result<WhenThrottleKeyMissing, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "shared" => Ok(WhenThrottleKeyMissing::SharedBucket),
        "unthrottled" => Ok(WhenThrottleKeyMissing::Unthrottled),
        _ => Err(format!(
            "{text:?} is not a valid value for missing: with missing=shared, jobs without \
             the key share one bucket; with missing=unthrottled, they are not limited"
        )),
    }
}

#[cfg(test)]
mod tests {
    use tanda_client::KeyPart;

    use super::*;

    #[test]
    fn all_parts_are_read() {
        let seconds = Duration::from_secs;
        assert_eq!(
            parse_throttle("api=100/1s"),
            Ok(Throttle::new("api").at_most(100).per(seconds(1)))
        );
        assert_eq!(
            parse_throttle(
                "a b=100/s,1000/1m30s;missing=unthrottled;key=header:x-tenant,fairness-key"
            ),
            Ok(Throttle::new("a b")
                .at_most(100)
                .per(seconds(1))
                .at_most(1_000)
                .per(seconds(90))
                .keyed_by([KeyPart::header("x-tenant"), KeyPart::FairnessKey])
                .when_missing(WhenThrottleKeyMissing::Unthrottled))
        );
        assert_eq!(
            parse_throttle("a=1/1ms;key=attribute:plan;missing=shared"),
            Ok(Throttle::new("a")
                .at_most(1)
                .per(Duration::from_millis(1))
                .keyed_by([KeyPart::attribute("plan")]))
        );
    }

    #[test]
    fn errors_name_the_invalid_part() {
        for (text, said) in [
            ("api", "no limit in \"api\""),
            ("api=", "no / in the limit \"\""),
            ("api=100", "no / in the limit \"100\""),
            ("api=x/1s", "no whole number"),
            ("api=1/1", "the unit is missing"),
            ("api=1/1s,", "no / in the limit \"\""),
            ("api=1/1s;", "\"\" is not a throttle option"),
            (
                "api=1/1s;keys=fairness-key",
                "\"keys=fairness-key\" is not a throttle option",
            ),
            (
                "api=1/1s;key=payload",
                "\"payload\" is not a valid key part",
            ),
            (
                "api=1/1s;key=header:a;key=header:b",
                "\"key\" is given twice",
            ),
            ("api=1/1s;missing=no", "\"no\" is not a valid value"),
            ("api=1/1s;counts=tokens", "use deliveries or cost"),
            ("api=1/1s;counts=cost", "cannot have counts=cost"),
            ("=1/1s", "it needs a name"),
            ("api=0/1s", "at least one delivery"),
            ("api=1/0s", "at least a millisecond"),
            ("api=100/1s,60/1m", "never reached"),
        ] {
            let error = parse_throttle(text).unwrap_err();
            assert!(error.contains(said), "{text}: {error}");
        }
    }
}
