//! A job of the fake.

use serde_json::json;
use serde_json::value::RawValue;
use tanda_api::report::{JobReport, JobState, PartResult};

use super::JobMessage;
use super::message::{NAME_HEADER, ON_DEAD_LETTER_HEADER};
use crate::MessageId;
use crate::settle::ItemValue;

const ERROR_BYTES_MAX: usize = 1 << 10;

#[derive(Debug)]
pub(super) struct FakeJob {
    pub(super) id: MessageId,
    pub(super) message: JobMessage,
    pub(super) state: JobState,
    pub(super) progress: Option<String>,
    pub(super) result: Option<ItemValue>,
    pub(super) error: Option<String>,
    /// The batch whose final job this is.
    pub(super) final_of: Option<usize>,
    /// The batch with this job's parts.
    pub(super) link: Option<usize>,
    /// The continuations that have led to this job.
    pub(super) depth: u32,
}

impl FakeJob {
    pub(super) const fn new(index: usize, message: JobMessage) -> Self {
        Self {
            id: MessageId::from_bytes((index as u128 + 1).to_be_bytes()),
            message,
            state: JobState::Waiting,
            progress: None,
            result: None,
            error: None,
            final_of: None,
            link: None,
            depth: 0,
        }
    }

    /// The inverse of the ID that [`new`](Self::new) gives a job.
    pub(super) fn index(id: MessageId) -> usize {
        let number = usize::try_from(u128::from_be_bytes(*id.as_bytes()));
        number.unwrap_or_default().wrapping_sub(1)
    }

    /// Returns `false` if the job has already ended.
    pub(super) fn end(&mut self, state: JobState) -> bool {
        if self.state.is_final() {
            return false;
        }
        self.state = state;
        self.progress = None;
        true
    }

    /// The job's own report, without its continuation.
    pub(super) fn report(&self) -> JobReport {
        let is_completed = self.state == JobState::Completed;
        let PartResult {
            result,
            result_error,
        } = self.result();
        let error = self
            .error
            .as_ref()
            .and_then(|it| it.get(..it.floor_char_boundary(ERROR_BYTES_MAX)));
        JobReport {
            state: self.state.clone(),
            id: Some(self.id.to_string()),
            progress: self.progress.as_deref().and_then(raw),
            parts: None,
            result,
            result_error: result_error.filter(|_| is_completed),
            error: error.map(str::to_owned),
        }
    }

    pub(super) fn result(&self) -> PartResult {
        let (result, reason) = match self.result.as_deref() {
            Some(Ok(json)) => (raw(json), None),
            Some(Err(reason)) => (None, Some(reason.as_str())),
            None if self.message.is_tracked() => (None, Some("its handler has returned none")),
            None => (None, Some("it was not tracked; send it with send_tracked")),
        };
        let result_error = reason.map(str::to_owned);
        PartResult {
            result,
            result_error,
        }
    }

    /// The failed job, as a handler of `NAME.dlq` gets it.
    pub(super) fn dead_letter(&self) -> JobMessage {
        let mut letter = self.message.clone();
        let causes = [
            ("x-dead-letter-reason", "rejected".to_owned()),
            ("x-dead-letter-source", letter.queue.clone()),
            (
                "x-dead-letter-error",
                self.error.clone().unwrap_or_default(),
            ),
        ];
        let headers = causes.map(|(name, value)| (name.to_owned(), value));
        letter.headers.extend(headers);
        letter.queue.push_str(".dlq");
        letter
    }

    /// The job that `on_dead_letter` names, for this failed one.
    pub(super) fn successor(&self) -> Option<JobMessage> {
        let failed = &self.message;
        let name = failed.headers.get(ON_DEAD_LETTER_HEADER)?;
        let mut headers = failed.headers.clone();
        headers.retain(|header, _| !header.starts_with("tanda-"));
        headers.insert(NAME_HEADER.to_owned(), name.clone());
        let args = raw(&failed.payload);
        let payload = json!({ "name": failed.name(), "args": args, "error": self.report().error });
        Some(JobMessage {
            queue: failed.queue.clone(),
            payload: payload.to_string(),
            headers,
            fairness_key: failed.fairness_key.clone(),
            ..JobMessage::default()
        })
    }
}

fn raw(json: &str) -> Option<Box<RawValue>> {
    RawValue::from_string(json.to_owned()).ok()
}
