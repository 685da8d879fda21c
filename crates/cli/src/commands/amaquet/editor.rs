//! Line editing for the shell: the input thread, history, and printing above the prompt.

use std::borrow::Cow;
use std::path::PathBuf;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{CompletionType, Config, Context, Editor, ExternalPrinter, Helper};
use tanda_client::amaquet::AmaquetClient;
use tokio::runtime::Handle;
use tokio::sync::mpsc as tasks;

use super::suggest::{self, KeyNames};
use super::words;
use crate::failure::Failure;

const HISTORY_LINES_MAX: usize = 1000;
/// Timeout for fetching key completions from the broker.
const KEYS_WAIT: Duration = Duration::from_millis(500);
/// Maximum number of keys offered as completions.
const KEYS_MAX: u64 = 50;

#[derive(Debug)]
pub(super) enum Typed {
    Line(String),
    /// Ctrl-C.
    Interrupt,
    /// Ctrl-D, or the terminal was closed.
    End,
}

type LineEditor = Editor<Suggestions, FileHistory>;

/// A terminal whose input thread reads one line per prompt.
pub(super) struct Terminal {
    asks: mpsc::Sender<String>,
    typed: tasks::UnboundedReceiver<Typed>,
    printer: Box<dyn ExternalPrinter + Send>,
}

impl Terminal {
    /// Opens the terminal. History is saved to `history`, if given.
    pub(super) fn open(client: &AmaquetClient, history: Option<PathBuf>) -> Result<Self, Failure> {
        let mut editor = editor(client).map_err(|error| failed(&error))?;
        if let Some(path) = &history
            && let Err(error) = editor.load_history(path)
        {
            crate::text::note(format_args!("cannot read {}: {error}", path.display()));
        }
        let printer = editor.create_external_printer();
        let printer = Box::new(printer.map_err(|error| failed(&error))?);
        let (asks, asked) = mpsc::channel();
        let (sender, typed) = tasks::unbounded_channel();
        thread::spawn(move || read(&mut editor, history.as_ref(), &asked, &sender));
        Ok(Self {
            asks,
            typed,
            printer,
        })
    }

    /// Shows the prompt. [`typed`](Self::typed) returns the input.
    pub(super) fn ask(&self, prompt: &str) {
        // If the thread has exited, `typed` sees the closed channel.
        drop(self.asks.send(prompt.to_owned()));
    }

    /// Waits for the input to the last prompt. Cancel safe.
    pub(super) async fn typed(&mut self) -> Typed {
        self.typed.recv().await.unwrap_or(Typed::End)
    }

    /// Prints above the prompt.
    pub(super) fn print(&mut self, text: &str) -> Result<(), Failure> {
        let printed = self.printer.print(tanda_text::escape_lines(text) + "\n");
        printed.map_err(|error| failed(&error))
    }
}

fn failed(error: &ReadlineError) -> Failure {
    Failure::io("use the terminal", std::io::Error::other(error.to_string()))
}

fn editor(client: &AmaquetClient) -> rustyline::Result<LineEditor> {
    let config = Config::builder()
        .max_history_size(HISTORY_LINES_MAX)?
        .history_ignore_dups(true)?
        .history_ignore_space(true)
        .auto_add_history(true)
        .completion_type(CompletionType::List)
        .build();
    let mut editor = Editor::with_config(config)?;
    editor.set_helper(Some(Suggestions {
        keys: BrokerKeys {
            client: client.clone(),
            runtime: Handle::current(),
        },
    }));
    Ok(editor)
}

/// Reads one line per prompt until the channel closes.
fn read(
    editor: &mut LineEditor,
    history: Option<&PathBuf>,
    asked: &mpsc::Receiver<String>,
    typed: &tasks::UnboundedSender<Typed>,
) {
    while let Ok(prompt) = asked.recv() {
        let line = match editor.readline(&prompt) {
            Ok(line) => Typed::Line(line),
            Err(ReadlineError::Interrupted) => Typed::Interrupt,
            Err(_) => Typed::End,
        };
        if let (Typed::Line(_), Some(path)) = (&line, history) {
            // Run the line even if it cannot be saved to the history.
            drop(editor.append_history(path));
        }
        if typed.send(line).is_err() {
            return;
        }
    }
}

/// Fetches key names from the broker for completion.
struct BrokerKeys {
    client: AmaquetClient,
    runtime: Handle,
}

impl KeyNames for BrokerKeys {
    fn beginning_with(&self, text: &str) -> Vec<String> {
        if text.contains(['*', '?']) {
            return Vec::new();
        }
        let command = tanda_client::amaquet::Command::new("key.scan")
            .arg("glob", format!("{text}*"))
            .arg("limit", KEYS_MAX);
        let found = self.runtime.block_on(async {
            let reply = tokio::time::timeout(KEYS_WAIT, self.client.run(command)).await;
            reply.ok()?.ok()?.strings("keys").ok()
        });
        let mut found = found.unwrap_or_default();
        found.retain(|name| name.starts_with(text));
        found
    }
}

/// Completion, hints and validation for the line editor.
struct Suggestions {
    keys: BrokerKeys,
}

impl Helper for Suggestions {}

impl Completer for Suggestions {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        pos: usize,
        _context: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let found = suggest::complete(line.get(..pos).unwrap_or_default(), &self.keys);
        let pair = |text: String| Pair {
            display: text.trim_end().to_owned(),
            replacement: text,
        };
        Ok((found.start, found.texts.into_iter().map(pair).collect()))
    }
}

impl Hinter for Suggestions {
    type Hint = Remaining;

    fn hint(&self, line: &str, pos: usize, _context: &Context<'_>) -> Option<Remaining> {
        let is_at_end = pos == line.len();
        is_at_end
            .then(|| suggest::hint(line))
            .flatten()
            .map(Remaining)
    }
}

/// A hint of the remaining arguments. It is only displayed and cannot be accepted as a completion.
struct Remaining(String);

impl rustyline::hint::Hint for Remaining {
    fn display(&self) -> &str {
        &self.0
    }

    fn completion(&self) -> Option<&str> {
        None
    }
}

impl Highlighter for Suggestions {
    fn highlight_hint<'h>(&self, hint: &'h str) -> Cow<'h, str> {
        Cow::Owned(format!("\x1b[2m{hint}\x1b[0m"))
    }
}

impl Validator for Suggestions {
    /// Unclosed JSON and quotes continue on the next line.
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        Ok(match words::is_open(context.input()) {
            true => ValidationResult::Incomplete,
            false => ValidationResult::Valid(None),
        })
    }
}
