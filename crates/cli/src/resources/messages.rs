//! Selects, reads and formats the messages of a queue.

use clap::{
    Args,
    builder::{StringValueParser, TypedValueParser},
};
use tanda_api::message::{Encoding, Filter, Message, Page};
use tanda_text::{counted, grouped};

use crate::{
    connect::{HttpClient, decode, segment},
    failure::Failure,
    text::{plain, timestamps::utc},
};

/// The most messages that the broker returns at once.
const PAGE_MESSAGES_MAX: u64 = 1000;
/// The states that have another name in the HTTP API.
const STATES: [(&str, &str); 4] = [
    ("in flight", "leased"),
    ("waiting for order", "behind"),
    ("waiting for order (after parked)", "stopped"),
    ("dead-lettering", "dead_lettering"),
];

/// Flags that select messages.
#[derive(Args, Debug, Default, PartialEq, Eq)]
#[command(next_help_heading = "Filter")]
pub(crate) struct FilterArgs {
    /// Only jobs in this state: ready, delayed, in-flight, throttled, waiting-for-order,
    /// parked, waiting-for-order-after-parked, deciding, dead-lettering or redriving
    #[arg(long, value_parser = StringValueParser::new().map(|it| api_state(&it)))]
    state: Option<String>,
    /// Only jobs of this tenant
    #[arg(long = "tenant", value_name = "TENANT")]
    fairness_key: Option<String>,
    /// Only jobs with this header; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = header)]
    header: Vec<String>,
    /// Only jobs with this text in the payload
    #[arg(long, value_name = "TEXT")]
    contains: Option<String>,
    /// Only dead letters with this reason, like rejected, expired or max_attempts
    #[arg(long)]
    pub(crate) reason: Option<String>,
    /// Only dead letters with this error, apart from its IDs and numbers
    #[arg(long, value_name = "TEXT")]
    error: Option<String>,
    /// Only the dead letters that left this queue last
    #[arg(long, value_name = "QUEUE")]
    pub(crate) origin: Option<String>,
}

/// The API's name of a state. The broker checks it.
fn api_state(text: &str) -> String {
    let letters = |it: &str| it.to_lowercase().replace([' ', '-', '_', '(', ')'], "");
    let found = STATES
        .iter()
        .find(|(shown, _)| letters(shown) == letters(text));
    found.map_or(text, |&(_, api)| api).to_lowercase()
}

/// Converts the form that `tanda send` takes to the API's `NAME:VALUE`, which is accepted too.
fn header(text: &str) -> Result<String, String> {
    let (name, value) = text.split_once(['=', ':']).ok_or("expected NAME=VALUE")?;
    Ok(format!("{name}:{value}"))
}

impl FilterArgs {
    pub(crate) fn into_api(self) -> Filter {
        Filter {
            state: self.state.map(tanda_api::message::State::Other),
            fairness_key: self.fairness_key,
            header: self.header,
            contains: self.contains,
            reason: self.reason,
            error: self.error,
            dead_letters: false,
            origin: self.origin,
            id: None,
        }
    }

    pub(crate) fn query(&self) -> String {
        let single = [
            ("state", &self.state),
            ("fairness_key", &self.fairness_key),
            ("contains", &self.contains),
            ("reason", &self.reason),
            ("error", &self.error),
            ("origin", &self.origin),
        ];
        let single = single.into_iter();
        let single = single.filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let all = single.chain(self.header.iter().map(|it| ("header", it)));
        all.map(|(name, value)| format!("&{name}={}", segment(value)))
            .collect()
    }
}

/// Reads one page of at most `count` messages. `path` has the other parameters.
pub(crate) async fn read_page(
    api: &HttpClient,
    path: &str,
    cursor: Option<&str>,
    count: u64,
) -> Result<Page, Failure> {
    let cursor = cursor.map_or_else(String::new, |it| format!("&cursor={}", segment(it)));
    let limit = count.min(PAGE_MESSAGES_MAX);
    decode(&api.read(&format!("{path}&limit={limit}{cursor}")).await?)
}

pub(crate) fn lines(message: &Message) -> Vec<String> {
    let state = message.state.to_string();
    let state = STATES
        .iter()
        .find(|(_, api)| *api == state)
        .map_or(&*state, |&(shown, _)| shown);
    let mut title = format!("{}  {state}  {}", message.id, utc(message.enqueued_at_ms));
    if message.attempts > 0 {
        title.push_str(&format!(
            "  {}",
            counted(message.attempts.into(), "failed attempt")
        ));
    }
    let mut lines = vec![title];
    let mut field = |name: &str, value: &str| {
        if !value.is_empty() {
            lines.push(format!("  {name:<13} {value}"));
        }
    };
    field("type", message.job_type.as_deref().unwrap_or_default());
    field("due", &message.due_at_ms.map(utc).unwrap_or_default());
    field("tenant", &message.fairness_key);
    field("exchange", &message.exchange);
    field("routing key", &message.routing_key);
    if let Some(dead) = &message.dead_letter {
        field("dead letter", &format!("{} in {}", dead.reason, dead.queue));
        field("last error", dead.error.as_deref().unwrap_or_default());
    }
    for (kind, map) in [
        ("property", &message.properties),
        ("header", &message.headers.to_map()),
    ] {
        for (name, value) in map {
            field(kind, &format!("{name}={}", plain(value)));
        }
    }
    match message.payload_encoding {
        _ if message.unreadable => field("payload", "(unreadable; see `tanda health`)"),
        Encoding::String => field("payload", &message.payload),
        Encoding::Base64 | Encoding::Other(_) => field("base64", &message.payload),
    }
    if message.truncated {
        let bytes = grouped(message.payload_bytes);
        field(
            "truncated",
            &format!("--payload-bytes shows more of its {bytes} bytes"),
        );
    }
    lines
}
