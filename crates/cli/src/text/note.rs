//! Messages on standard error, with control characters escaped. A failed write is ignored.

use std::{
    fmt,
    io::{self, Write},
};

use tanda_text::{escape_controls, escape_lines};

/// Writes one line; line breaks in it are escaped too.
pub(crate) fn note(text: impl fmt::Display) {
    note_lines(escape_controls(&text.to_string()));
}

/// Writes a multi-line message, such as a list of errors.
pub(crate) fn note_lines(text: impl fmt::Display) {
    let text = escape_lines(&text.to_string());
    drop(writeln!(io::stderr().lock(), "tanda: {text}"));
}
