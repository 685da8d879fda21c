//! Buffered standard output. Commands print only through [`Output`], which escapes control
//! characters so that client-supplied names and payloads cannot control a terminal.

mod listing;
mod progress;

pub(crate) use listing::{Cell, Listing, Selection, cells};
pub(crate) use progress::Progress;

use std::{
    fmt,
    io::{self, BufWriter, IsTerminal, Stdout, Write},
};

use serde_json::{Value, json};
use tanda_text::{escape_controls, escape_json_controls, escape_lines};

use crate::{failure::Failure, text::Table};

/// Moves the cursor to the top left and clears the screen (ECMA-48: CUP, ED).
const HOME_AND_CLEAR: &[u8] = b"\x1b[H\x1b[J";

/// Buffered output. Flush it before any action that must follow the printing.
#[derive(Debug)]
pub(crate) struct Output<W: Write = Stdout> {
    out: BufWriter<W>,
    pub(crate) is_terminal: bool,
}

impl Output {
    pub(crate) fn new() -> Self {
        Self {
            out: BufWriter::new(io::stdout()),
            is_terminal: io::stdout().is_terminal(),
        }
    }
}

impl Output<io::Stderr> {
    /// For text that accompanies JSON output.
    pub(crate) fn stderr() -> Self {
        Self {
            out: BufWriter::new(io::stderr()),
            is_terminal: io::stderr().is_terminal(),
        }
    }
}

impl<W: Write> Output<W> {
    /// Prints one line, escaping any line breaks in it.
    pub(crate) fn line(&mut self, text: impl fmt::Display) -> Result<(), Failure> {
        self.write_line(escape_controls(&text.to_string()).as_bytes())
    }

    /// Prints multi-line text, such as a script or a help page.
    pub(crate) fn lines(&mut self, text: &str) -> Result<(), Failure> {
        self.write_line(escape_lines(text).trim_end_matches('\n').as_bytes())
    }

    pub(crate) fn table(&mut self, table: &Table) -> Result<(), Failure> {
        table.lines().iter().try_for_each(|line| self.line(line))
    }

    /// Prints an empty line and a table, unless the table has no rows.
    pub(crate) fn section(&mut self, table: &Table) -> Result<(), Failure> {
        if table.is_empty() {
            return Ok(());
        }
        self.line("")?;
        self.table(table)
    }

    /// Prints a value after its label, in the columns of a `show` command.
    pub(crate) fn field(&mut self, label: &str, value: impl fmt::Display) -> Result<(), Failure> {
        self.line(format_args!("{label:<22}{value}"))
    }

    /// Prints data and a newline: byte-exact to a file or pipe, escaped to a terminal.
    pub(crate) fn payload(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        if self.is_terminal {
            return self.write_line(escape_lines(&String::from_utf8_lossy(bytes)).as_bytes());
        }
        self.write_line(bytes)
    }

    /// Prints JSON text and a newline.
    pub(crate) fn json(&mut self, json: impl fmt::Display) -> Result<(), Failure> {
        self.write_line(escape_json_controls(&json.to_string()).as_bytes())
    }

    /// Pretty-prints a JSON value.
    pub(crate) fn document(&mut self, value: &Value) -> Result<(), Failure> {
        self.json(format_args!("{value:#}"))
    }

    pub(crate) fn clear_screen(&mut self) -> Result<(), Failure> {
        self.out.write_all(HOME_AND_CLEAR).map_err(Failure::Output)
    }

    pub(crate) fn flush(&mut self) -> Result<(), Failure> {
        self.out.flush().map_err(Failure::Output)
    }

    fn write_line(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.out
            .write_all(bytes)
            .and_then(|()| self.out.write_all(b"\n"))
            .map_err(Failure::Output)
    }
}

/// Reports success as a sentence or as JSON.
pub(crate) fn done(is_json: bool, document: &Value, sentence: &str) -> Result<(), Failure> {
    json_or_text(is_json, document, |out| out.line(sentence))
}

/// Reports what a command would do. The dry runs that call this only read, so no broker can take
/// one for the action.
pub(crate) fn would(is_json: bool, mut document: Value, action: &str) -> Result<(), Failure> {
    if let Some(fields) = document.as_object_mut() {
        fields.insert("dry_run".to_owned(), true.into());
    }
    done(is_json, &document, &format!("would {action}"))
}

/// Reports that an object, such as a `queue`, has been deleted.
pub(crate) fn deleted(is_json: bool, kind: &str, name: &str) -> Result<(), Failure> {
    let document = json!({"name": name, "deleted": true});
    done(is_json, &document, &format!("deleted {kind} {name}"))
}

/// Prints a command's result, as `document` or through `print_text`, and flushes it.
pub(crate) fn json_or_text(
    is_json: bool,
    document: &Value,
    print_text: impl FnOnce(&mut Output) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut out = Output::new();
    if is_json {
        out.document(document)?;
    } else {
        print_text(&mut out)?;
    }
    out.flush()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::text::printable;

    type Recorder = Output<Vec<u8>>;

    fn printed(is_terminal: bool, print: impl Fn(&mut Recorder) -> Result<(), Failure>) -> Vec<u8> {
        let out = BufWriter::new(Vec::new());
        let mut output = Output { out, is_terminal };
        print(&mut output).unwrap();
        output.out.into_inner().unwrap()
    }

    #[test]
    fn a_line_has_no_control_characters() {
        let line = printed(false, |out| out.line("grün\n\x1b[31m\u{202e}"));
        assert_eq!(line, "grün\\n\\u{1b}[31m\\u{202e}\n".as_bytes());
        assert_eq!(printable(b"a\xff\x07"), "a\u{fffd}\\u{7}");
    }

    #[test]
    fn a_payload_is_escaped_only_for_a_terminal() {
        let print = |out: &mut Recorder| out.payload(b"a\n\x1b[2J\x9b");
        assert_eq!(printed(false, print), b"a\n\x1b[2J\x9b\n");
        assert_eq!(printed(true, print), "a\n\\u{1b}[2J\u{fffd}\n".as_bytes());
    }

    #[test]
    fn json_keeps_its_value_without_control_characters() {
        let value = json!({"\u{9b}": ["\x1b\x7f\r\n\u{2028}\\\u{85}"]});
        let document = printed(false, |out| out.document(&value));
        assert!(
            document
                .iter()
                .all(|byte| matches!(byte, b'\n' | b' '..=b'~'))
        );
        assert_eq!(serde_json::from_slice::<Value>(&document).unwrap(), value);
    }
}
