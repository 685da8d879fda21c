//! Sends batches with several in flight, and prints each message's result in order.

use std::{collections::VecDeque, io};

use serde_json::json;
use tanda_client::{BatchConfirm, Message, Producer, Receipt, RequestError};

use crate::{
    failure::{Failure, explain},
    input::messages::{Batch, Input},
    output::{Output, Progress},
    text::{counted, note},
};

/// Maximum number of unconfirmed batches.
const IN_FLIGHT_MAX: usize = 8;
/// Maximum number of rejections reported individually.
const REFUSALS_SHOWN: u64 = 5;

/// What to print for each stored message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Receipts {
    Ids,
    /// One JSON object per line.
    Json,
    Silent,
}

#[derive(Debug)]
pub(super) struct Pipeline {
    producer: Producer,
    template: Message,
    in_flight: VecDeque<BatchConfirm>,
    progress: Progress,
    out: Output,
    receipts: Receipts,
    stored: u64,
    refused: u64,
    /// Determines the exit code.
    first_refusal: Option<RequestError>,
}

impl Pipeline {
    pub(super) fn new(producer: Producer, template: Message, receipts: Receipts) -> Self {
        Self {
            producer,
            template,
            in_flight: VecDeque::new(),
            progress: Progress::new("sent"),
            out: Output::new(),
            receipts,
            stored: 0,
            refused: 0,
            first_refusal: None,
        }
    }

    /// Sends all input and returns the number of messages stored.
    pub(super) async fn run(mut self, mut input: Input) -> Result<u64, Failure> {
        let mut input_failure = None;
        while !self.should_abort() {
            tokio::select! {
                biased;
                // Handle confirms first: they free capacity, and a typed line is confirmed
                // immediately.
                Some(results) = first(&mut self.in_flight) => self.on_results(results)?,
                batch = input.next(), if self.in_flight.len() < IN_FLIGHT_MAX => match batch {
                    Some(Ok(batch)) => self.submit(batch).await?,
                    Some(Err(failure)) => {
                        input_failure = Some(failure);
                        break;
                    }
                    None => break,
                },
            }
        }
        while let Some(results) = first(&mut self.in_flight).await {
            self.on_results(results)?;
        }
        self.flush()?;
        drop(self.progress);
        let outcome = match self.first_refusal {
            None => Ok(self.stored),
            Some(error) => {
                let (queue, refused) = (self.template.queue(), counted(self.refused, "job"));
                let stored = counted(self.stored, "job");
                let action = format!("send {refused} to {queue:?} ({stored} stored)");
                Err(Failure::request(action, &error))
            }
        };
        input_failure.map_or(outcome, Err)
    }

    async fn submit(&mut self, batch: Batch) -> Result<(), Failure> {
        let message = |payload| self.template.clone().payload(payload);
        let messages = batch.into_iter().map(message).collect();
        let confirm = self.producer.submit_batch(messages).await;
        let queue = self.template.queue();
        let confirm =
            confirm.map_err(|error| Failure::request(format!("send to {queue:?}"), &error))?;
        self.in_flight.push_back(confirm);
        Ok(())
    }

    fn on_results(&mut self, results: Vec<Result<Receipt, RequestError>>) -> Result<(), Failure> {
        for result in results {
            match result {
                Ok(receipt) => self.on_stored(receipt)?,
                Err(error) => self.on_refused(error),
            }
        }
        self.progress.at(self.stored, None);
        self.flush()
    }

    fn on_stored(&mut self, receipt: Receipt) -> Result<(), Failure> {
        self.stored += 1;
        let Receipt { id, duplicate } = receipt;
        let printed = match self.receipts {
            Receipts::Silent => return Ok(()),
            Receipts::Json => self
                .out
                .json(json!({"id": id.to_string(), "duplicate": duplicate})),
            Receipts::Ids if duplicate => self.out.line(format_args!("{id} duplicate")),
            Receipts::Ids => self.out.line(id),
        };
        self.quiet_when_closed(printed)
    }

    fn on_refused(&mut self, error: RequestError) {
        self.refused += 1;
        let number = self.stored + self.refused;
        if self.refused <= REFUSALS_SHOWN && self.first_refusal.is_some() {
            let verdict = if error.outcome_unknown() {
                "confirmed"
            } else {
                "stored"
            };
            note(format_args!(
                "job {number} was not {verdict}: {}",
                explain(&error)
            ));
        }
        self.first_refusal.get_or_insert(error);
    }

    /// Whether further messages would fail too.
    fn should_abort(&self) -> bool {
        self.stored == 0 && self.refused > 0
            || matches!(
                self.first_refusal,
                Some(RequestError::ConnectionLost { .. })
            )
    }

    fn flush(&mut self) -> Result<(), Failure> {
        let flushed = self.out.flush();
        self.quiet_when_closed(flushed)
    }

    /// Keeps sending silently when the output pipe closes, instead of stopping halfway.
    fn quiet_when_closed(&mut self, printed: Result<(), Failure>) -> Result<(), Failure> {
        match printed {
            Err(Failure::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
                self.receipts = Receipts::Silent;
                self.out = Output::new();
                Ok(())
            }
            other => other,
        }
    }
}

/// Awaits and removes the oldest batch; `None` if none is in flight. Cancel safe.
async fn first(
    in_flight: &mut VecDeque<BatchConfirm>,
) -> Option<Vec<Result<Receipt, RequestError>>> {
    let results = in_flight.front_mut()?.await;
    in_flight.pop_front();
    Some(results)
}
