//! Non-interactive mode: one command from the command line, or a script from standard input.

use std::io;
use std::ops::ControlFlow;
use std::thread;

use tanda_client::{ReconnectPolicy, amaquet::AmaquetClient};
use tokio::sync::mpsc;

use super::{
    arguments,
    connector::Connector,
    page,
    request::{self, Channel},
    words,
};
use crate::{failure::Failure, input::StopSignals, output::Output, text::note};

/// Maximum number of lines read ahead of the running command.
const LINES_AHEAD: usize = 64;

pub(super) async fn command(connector: &Connector, words: &[String]) -> Result<(), Failure> {
    let mut out = Output::new();
    if let Some(about) = asks_for_help(words) {
        let help = page::help(about).map_err(Failure::Usage)?;
        out.lines(&help)?;
        return out.flush();
    }
    // Validate the command before connecting.
    let task = Task::of(words)?;
    let mut signals = StopSignals::listen()?;
    let client = tokio::select! {
        client = connector.connect(ReconnectPolicy::never()) => client?,
        () = signals.arrived() => return Ok(()),
    };
    let outcome = task.run(&client, &mut signals, &mut out).await;
    client.close().await;
    outcome.map(drop)
}

fn asks_for_help(words: &[String]) -> Option<Option<&str>> {
    match words {
        [help] if help == "help" => Some(None),
        [help, about, ..] if help == "help" => Some(Some(about)),
        _ => None,
    }
}

/// Runs commands from standard input and stops at the first failure.
pub(super) async fn script(connector: &Connector) -> Result<(), Failure> {
    let mut signals = StopSignals::listen()?;
    let client = tokio::select! {
        client = connector.connect(ReconnectPolicy::never()) => client?,
        () = signals.arrived() => return Ok(()),
    };
    let mut lines = lines();
    let mut out = Output::new();
    let mut number = 0_u64;
    let outcome = loop {
        let line = tokio::select! {
            line = lines.recv() => line,
            () = signals.arrived() => {
                client.close().await;
                let text = format!("stopped after line {number}; the rest did not run");
                return Err(Failure::Refused(text));
            }
        };
        let Some(line) = line else {
            break Ok(());
        };
        number += 1;
        match run_line(line, &client, &mut signals, &mut out).await {
            Ok(ControlFlow::Continue(())) => {}
            Ok(ControlFlow::Break(())) => break Ok(()),
            Err(failure) => break Err(failure),
        }
    };
    client.close().await;
    if let Err(failure) = &outcome
        && !matches!(failure, Failure::Output(_))
    {
        note(format_args!(
            "the script stopped because line {number} failed:"
        ));
    }
    outcome
}

async fn run_line(
    line: Result<String, Failure>,
    client: &AmaquetClient,
    signals: &mut StopSignals,
    out: &mut Output,
) -> Result<ControlFlow<()>, Failure> {
    let line = line?;
    let line = line.trim();
    if line.contains('\r') {
        note("warning: a CR without LF does not end a line; save the script with LF or CRLF");
    }
    if line.is_empty() || line.starts_with('#') {
        return Ok(ControlFlow::Continue(()));
    }
    let words = words::split(line).map_err(|error| Failure::Usage(error.to_string()))?;
    let words: Vec<String> = words.into_iter().map(|word| word.text).collect();
    if let Some(about) = asks_for_help(&words) {
        let help = page::help(about).map_err(Failure::Usage)?;
        out.lines(&help)?;
        out.flush()?;
        return Ok(ControlFlow::Continue(()));
    }
    if matches!(words.first().map(String::as_str), Some("exit" | "quit")) {
        return Ok(ControlFlow::Break(()));
    }
    Task::of(&words)?.run(client, signals, out).await
}

enum Task<'a> {
    Command(tanda_client::amaquet::Command),
    Subscribe(Channel<'a>),
}

impl<'a> Task<'a> {
    fn of(words: &'a [String]) -> Result<Self, Failure> {
        match words.first().map(String::as_str) {
            Some("subscribe") => request::channel(words, &["buffer", "count"]).map(Self::Subscribe),
            Some(word @ ("unsubscribe" | "status")) => Err(Failure::Usage(format!(
                "{word} works only in the shell: run `tanda amaquet` on a terminal"
            ))),
            _ => arguments::command(words)
                .map(Self::Command)
                .map_err(Failure::Usage),
        }
    }

    async fn run(
        self,
        client: &AmaquetClient,
        signals: &mut StopSignals,
        out: &mut Output,
    ) -> Result<ControlFlow<()>, Failure> {
        match self {
            Self::Command(command) => {
                let reply = request::run(client, command, signals).await?;
                out.json(on_one_line(reply.text()))?;
                out.flush()?;
                request::check_items(&reply)?;
                Ok(ControlFlow::Continue(()))
            }
            Self::Subscribe(channel) => listen(client, channel, signals, out).await,
        }
    }
}

/// Prints events until `count` is reached or a signal arrives.
async fn listen(
    client: &AmaquetClient,
    asked: Channel<'_>,
    signals: &mut StopSignals,
    out: &mut Output,
) -> Result<ControlFlow<()>, Failure> {
    let Channel { key, channel, .. } = asked;
    let buffer = asked.buffer.unwrap_or(request::BUFFER);
    let subscribed = tokio::select! {
        subscribed = client.subscribe_with(key, channel, buffer) => subscribed,
        () = signals.arrived() => return Ok(ControlFlow::Break(())),
    };
    let mut events = subscribed.map_err(|error| request::failure("subscribe", &error))?;
    let mut left = asked.count.map_or(u64::MAX, u64::from);
    while left > 0 {
        let event = tokio::select! {
            event = events.next() => event,
            () = signals.arrived() => return Ok(ControlFlow::Break(())),
        };
        let Some(event) = event else {
            break;
        };
        let event = event.map_err(|error| Failure::Refused(format!("subscribe: {error}")))?;
        out.json(on_one_line(&request::event(key, &event)))?;
        out.flush()?;
        left -= 1;
    }
    Ok(ControlFlow::Continue(()))
}

/// Payloads keep their original formatting. JSON strings never contain a raw line break, so
/// replacing line breaks is safe.
fn on_one_line(json: &str) -> String {
    json.replace(['\n', '\r'], " ")
}

/// Reads standard input on a detached thread.
fn lines() -> mpsc::Receiver<Result<String, Failure>> {
    let (sender, lines) = mpsc::channel(LINES_AHEAD);
    thread::spawn(move || {
        for line in tanda_text::read_lines(io::stdin().lock()) {
            let line = line.map_err(|source| Failure::io("read standard input", source));
            let ends = line.is_err();
            if sender.blocking_send(line).is_err() || ends {
                return;
            }
        }
    });
    lines
}
