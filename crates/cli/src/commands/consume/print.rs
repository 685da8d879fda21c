//! Prints messages, then acknowledges or requeues them.

use serde_json::{Value, json};
use tanda_client::{Consumer, Delivery, RequestError};

use super::intake::{Intake, requeue};
use crate::{
    failure::{Failure, explain},
    output::Output,
    text::{counted, note, printable},
};

/// Number of messages printed and acknowledged together.
const BATCH: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// One human-readable line.
    Human,
    /// One JSON object per line.
    Json,
    /// The payload and a newline.
    Raw,
}

impl Form {
    pub(super) fn print(self, out: &mut Output, message: &Shown) -> Result<(), Failure> {
        match self {
            Self::Human => out.line(human(message)),
            Self::Json => out.json(as_json(message)),
            Self::Raw => out.payload(&message.payload),
        }
    }
}

/// A delivered or peeked message.
pub(super) struct Shown {
    pub(super) id: String,
    pub(super) queue: String,
    pub(super) fairness_key: String,
    pub(super) weight: u32,
    pub(super) headers: Vec<(String, String)>,
    pub(super) attempt: u32,
    pub(super) redrives: u32,
    pub(super) enqueued_at_ms: u64,
    pub(super) leased_at_ms: u64,
    pub(super) lease_expires_at_ms: u64,
    pub(super) payload: Vec<u8>,
}

impl From<&Delivery> for Shown {
    fn from(delivery: &Delivery) -> Self {
        let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        Self {
            id: delivery.id().to_string(),
            queue: delivery.queue().to_owned(),
            fairness_key: delivery.fairness_key().to_owned(),
            weight: delivery.weight(),
            headers: delivery.headers().iter().map(owned).collect(),
            attempt: delivery.attempt(),
            redrives: delivery.redrives(),
            enqueued_at_ms: delivery.enqueued_at_ms(),
            leased_at_ms: delivery.leased_at_ms(),
            lease_expires_at_ms: delivery.lease_expires_at_ms(),
            payload: delivery.payload().to_vec(),
        }
    }
}

/// Prints messages and acknowledges them once they are written.
pub(super) async fn acknowledge(
    consumer: &Consumer,
    mut take: Intake,
    form: Form,
) -> Result<(), Failure> {
    let mut out = Output::new();
    let mut late: Option<(u64, RequestError)> = None;
    loop {
        let batch = take.next(BATCH).await?;
        if batch.is_empty() {
            break;
        }
        let printed = batch
            .iter()
            .try_for_each(|delivery| form.print(&mut out, &delivery.into()));
        if let Err(failure) = printed.and_then(|()| out.flush()) {
            requeue(batch).await;
            requeue(take.rest().await).await;
            return Err(failure);
        }
        for error in consumer
            .ack_batch(&batch)
            .await
            .into_iter()
            .filter_map(Result::err)
        {
            late = Some(late.map_or((1, error), |(count, first)| (count + 1, first)));
        }
    }
    requeue(take.rest().await).await;
    match late {
        None => Ok(()),
        Some((count, error)) => Err(Failure::Refused(format!(
            "{} printed but not acknowledged, and may be redelivered: {}",
            counted(count, "job"),
            explain(&error)
        ))),
    }
}

/// Prints leased messages, then requeues them.
pub(super) async fn peek(mut take: Intake, form: Form) -> Result<(), Failure> {
    let mut out = Output::new();
    let mut held = Vec::new();
    let outcome = loop {
        let batch = take.next(BATCH).await?;
        if batch.is_empty() {
            break Ok(());
        }
        let printed = batch
            .iter()
            .try_for_each(|delivery| form.print(&mut out, &delivery.into()));
        held.extend(batch);
        if let Err(failure) = printed.and_then(|()| out.flush()) {
            break Err(failure);
        }
    };
    held.extend(take.rest().await);
    let given = requeue(held).await;
    if given > 0 {
        let messages = counted(given, "job");
        note(format_args!("requeued {messages}; --ack removes them"));
    }
    outcome
}

fn human(message: &Shown) -> String {
    let key = match message.fairness_key.as_str() {
        "" => "-".to_owned(),
        key => printable(key.as_bytes()),
    };
    let mut line = format!("{}  {key:<8}  {}", message.id, printable(&message.payload));
    if !message.headers.is_empty() {
        let header =
            |(name, value): &(String, String)| printable(format!("{name}={value}").as_bytes());
        let headers: Vec<String> = message.headers.iter().map(header).collect();
        line.push_str(&format!("  [{}]", headers.join(" ")));
    }
    if message.attempt > 1 {
        line.push_str(&format!("  (attempt {})", message.attempt));
    }
    if message.redrives > 0 {
        line.push_str(&format!("  (redriven {}x)", message.redrives));
    }
    line
}

pub(super) fn headers_json(delivery: &Delivery) -> Value {
    delivery.headers().iter().collect()
}

/// A payload that is not UTF-8 appears as an array of numbers in `payload_bytes`.
fn as_json(message: &Shown) -> Value {
    let text = std::str::from_utf8(&message.payload).ok();
    let mut value = json!({
        "id": message.id,
        "queue": message.queue,
        "fairness_key": message.fairness_key,
        "weight": message.weight,
        "headers": message.headers.iter().cloned().collect::<Value>(),
        "attempt": message.attempt,
        "redrives": message.redrives,
        "enqueued_at_ms": message.enqueued_at_ms,
        "leased_at_ms": message.leased_at_ms,
        "lease_expires_at_ms": message.lease_expires_at_ms,
        "payload": text,
    });
    if let (None, Some(fields)) = (text, value.as_object_mut()) {
        fields.insert(
            "payload_bytes".to_owned(),
            message.payload.as_slice().into(),
        );
    }
    value
}
