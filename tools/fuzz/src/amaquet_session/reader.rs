//! Checks that a session's output is server frames with valid responses or events.

use tanda_session::amaquet::Dialect;
use tanda_wire::amaquet::envelope;
use tanda_wire::amaquet::{ErrorCode, Json, Kind, Sender, Split, split_frame};

const PUBLISHED_CODES: [&str; 10] = [
    "NOT_FOUND",
    "EXISTS",
    "CONFLICT",
    "WRONG_TYPE",
    "MEMORY_LIMIT",
    "BUSY",
    "DUPLICATE_REQUEST",
    "UNAUTHORIZED",
    "FORBIDDEN",
    "ERROR",
];

/// The reading side of the peer.
#[derive(Debug)]
pub(super) struct Reader {
    dialect: Dialect,
    /// Not decoded yet.
    bytes: Vec<u8>,
}

impl Reader {
    pub(super) const fn new(dialect: Dialect) -> Self {
        Self {
            dialect,
            bytes: Vec::new(),
        }
    }

    pub(super) fn take(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
        let held = core::mem::take(&mut self.bytes);
        let mut at = 0;
        while let Some(rest) = held.get(at..)
            && !rest.is_empty()
        {
            let split = split_frame(rest, Sender::Server, u32::MAX);
            assert!(split.is_ok(), "the output is not valid frames: {split:?}");
            let Ok(Split::Frame(frame)) = split else {
                break;
            };
            at += frame.consumed();
            if frame.header.kind == Kind::Event {
                check_event(frame.payload);
            } else {
                check_answer(self.dialect, frame.payload);
            }
        }
        self.bytes = held.get(at..).unwrap_or_default().to_vec();
    }

    /// Discards the partial frame that may be left when the socket closes.
    pub(super) fn forget(&mut self) {
        self.bytes.clear();
    }
}

fn check_answer(dialect: Dialect, payload: &[u8]) {
    let shown = payload.escape_ascii();
    let answer = envelope::read(payload);
    assert!(answer.is_some(), "not a response: {shown}");
    if let Some(envelope::Response::Failure { code, message, .. }) = answer {
        let is_known = match dialect {
            Dialect::Tanda => ErrorCode::from_name(&code).is_some(),
            Dialect::Published => PUBLISHED_CODES.contains(&&*code),
        };
        assert!(is_known, "{code} is no code of {dialect:?}");
        assert!(!message.is_empty(), "{code} has no message");
    }
}

fn check_event(payload: &[u8]) {
    let shown = payload.escape_ascii();
    let json = Json::parse(payload).ok();
    let fields = json.and_then(Json::as_object).into_iter().flatten();
    let names: Vec<String> = fields.map(|(name, _)| name.into_owned()).collect();
    let expected = ["key", "channel", "payload", "published_at", "dropped"];
    assert_eq!(names, expected, "{shown}");
}
