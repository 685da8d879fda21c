//! Which deliveries show a stored cause. `tests/queues` checks the headers in each protocol.

use tanda_model::content::put_attributes;
use tanda_model::dead_letter::cause::{Stamp, StoredCause};
use tanda_model::{Content, DeadLetterCause, DeadLetterReason, Form, Millis};
use tanda_wire::fila::Headers;

use super::tests::delivered;
use super::to_fila;

const PLAIN: &[u8] = b"\0\0\0\0\0\x04body";

fn failed(content: &[u8]) -> Vec<u8> {
    let cause = DeadLetterCause::encode(DeadLetterReason::MaxAttempts, b"boom");
    let stamp = Stamp::Local {
        queue: "jobs",
        at: Millis(5_000),
        redrives: 1,
    };
    StoredCause::replace(Content::new(Form::Fila, content), Some((&cause, stamp)))
}

fn header_values(content: &[u8], queue: &str, redrives: u32) -> Vec<String> {
    let (mut batch, mut item) = delivered(Form::Fila, content);
    (batch.queue, item.has_attributes, item.redrives) = (queue.into(), true, redrives);
    let bytes = to_fila(&batch, &item);
    assert!(bytes.ends_with(b"\0\0\0\x04body"));
    let headers = Headers::decode(&bytes).unwrap();
    headers.iter().map(|(_, value)| value.to_owned()).collect()
}

#[test]
fn only_the_cause_of_the_move_to_this_queue_is_shown() {
    let content = failed(PLAIN);
    assert_eq!(
        header_values(&content, "jobs.dlq", 1),
        ["max_attempts", "jobs", "boom"]
    );
    for (queue, redrives) in [("jobs", 1), ("jobs", 2), ("jobs.dlq", 2), ("other.dlq", 1)] {
        assert!(
            header_values(&content, queue, redrives).is_empty(),
            "{queue} {redrives}"
        );
    }
}

#[test]
fn a_cause_of_the_previous_release_does_not_take_over_an_earlier_stamp() {
    let earlier = failed(PLAIN);
    let stamp = Content::new(Form::Fila, &earlier)
        .attributes()
        .last()
        .unwrap();
    let mut content = PLAIN.to_vec();
    put_attributes(&mut content, [stamp, (b"\xfd", b"\x06")].into_iter());
    assert_eq!(
        header_values(&content, "jobs.dlq", 2),
        ["lease_expired", "jobs"]
    );
    assert!(header_values(&content, "jobs", 3).is_empty());
}

#[test]
fn a_fila_message_with_the_most_headers_is_delivered_without_its_cause() {
    let mut content = Vec::new();
    Headers::encode_pairs(&mut content, (0..u16::MAX).map(|_| ("h", "v"))).unwrap();
    content.extend_from_slice(&PLAIN[2..]);
    assert_eq!(
        header_values(&failed(&content), "jobs.dlq", 1),
        vec!["v"; 65_535]
    );
}
