//! Values that the published dialect uploads in chunks, and that Tanda's dialect reads.
//!
//! A blob's base64 repeats the digits of its number, so a lost or foreign chunk shows.

use super::Pending;
use super::line::{Connection, field, number, text_in};
use crate::history::amaquet::Amaquet;

const DIGITS: usize = 8;
/// Two chunks of this size are enough for the store to keep them apart.
const CHUNK_BYTES: usize = 2_052;
const REQUESTS: usize = 4;

pub(super) fn upload(line: &mut Connection, amaquet: &mut Amaquet) {
    // Two batches of one connection may commit in either order.
    if (line.open.values()).any(|it| matches!(it, Pending::Set { .. })) {
        return;
    }
    let key = format!("value-{}", line.name);
    let written = amaquet.written.entry(key.clone()).or_default();
    written.issued += 1;
    let (number, size) = (written.issued, 2 * CHUNK_BYTES);
    let (id, data) = (format!("{key}-{number}"), chunk(number));
    let begin = format!(r#","key":"{key}","total_size":{size}"#);
    let requests: [_; REQUESTS] = [
        ("BEGIN", begin),
        (
            "CHUNK",
            format!(r#","offset":{CHUNK_BYTES},"data":"{data}""#),
        ),
        ("CHUNK", format!(r#","offset":0,"data":"{data}""#)),
        ("COMMIT", String::new()),
    ];
    let requests = requests.map(|(step, rest)| {
        format!(r#"{{"command":"BLOB_{step}","args":{{"upload_id":"{id}"{rest}}}}}"#)
    });
    let arguments = format!(r#""args":{{"requests":[{}]}}"#, requests.join(","));
    amaquet.uploads.push(id);
    line.command(Pending::Set { key, number }, "BATCH", &arguments);
}

pub(super) fn is_committed(results: &str) -> bool {
    results.matches(r#""ok":true"#).count() == REQUESTS
}

/// The number in a result of `value.get`, whether it was set or uploaded.
pub(super) fn number_in(result: &str) -> Option<u64> {
    let Some(data) = text_in(result, "value") else {
        return number(field(result, "value")?.text(), "data");
    };
    let number = data.get(..DIGITS)?.parse().ok()?;
    (data == chunk(number).repeat(2)).then_some(number)
}

fn chunk(number: u64) -> String {
    format!("{number:0DIGITS$}").repeat(CHUNK_BYTES / 3 * 4 / DIGITS)
}
