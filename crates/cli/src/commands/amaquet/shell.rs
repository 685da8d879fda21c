//! The interactive shell: runs commands and prints subscription events between them.

use std::io::{self, IsTerminal};
use std::ops::ControlFlow;
use std::pin::pin;

use tanda_client::amaquet::{
    AmaquetClient, ConnectionState, ConnectionWatch, Event, JsonText, Subscription,
    SubscriptionError,
};
use tanda_client::{ReconnectPolicy, amaquet::Command};
use tanda_text::escape_controls;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use super::{arguments, connector::Connector, editor, history, page, request, words};
use crate::{
    failure::Failure,
    input::StopSignals,
    text::{note, printable},
};
use editor::{Terminal, Typed};

const PROMPT: &str = "amaquet> ";
const PROMPT_WITHOUT_CONNECTION: &str = "amaquet (no connection)> ";
/// How long a command waits for a reconnect.
const RECONNECT_WAIT: std::time::Duration = std::time::Duration::from_secs(3);
/// Maximum number of events waiting to be printed.
const EVENTS_AHEAD: usize = 1024;

/// A subscription's event or error; `None` when it has ended.
type Update = (Topic, Option<Result<Event, SubscriptionError>>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Topic {
    key: String,
    channel: String,
}

struct Shell {
    client: AmaquetClient,
    addr: String,
    terminal: Terminal,
    signals: StopSignals,
    link: ConnectionWatch,
    subscriptions: Vec<(Topic, AbortHandle)>,
    events: mpsc::Receiver<Update>,
    updates_tx: mpsc::Sender<Update>,
}

/// An event that arrives while waiting for input or a result.
enum Notification {
    Update(Update),
    ConnectionState(ConnectionState),
}

pub(super) async fn run(connector: Connector) -> Result<(), Failure> {
    if !io::stdout().is_terminal() {
        let text = "standard output is not a terminal: pass a command, or pipe commands to \
             standard input";
        return Err(Failure::Usage(text.to_owned()));
    }
    let signals = StopSignals::listen()?;
    let policy = ReconnectPolicy::default().request_wait(RECONNECT_WAIT);
    let client = connector.connect(policy).await?;
    let history = history::file().unwrap_or_else(|error| {
        note(format_args!("history will not be saved: {error}"));
        None
    });
    let terminal = Terminal::open(&client, history)?;
    let (updates_tx, events) = mpsc::channel(EVENTS_AHEAD);
    let mut shell = Shell {
        link: client.watch(),
        addr: connector.addr,
        client,
        terminal,
        signals,
        subscriptions: Vec::new(),
        events,
        updates_tx,
    };
    let outcome = shell.talk().await;
    shell.client.close().await;
    outcome
}

impl Shell {
    async fn talk(&mut self) -> Result<(), Failure> {
        self.greet()?;
        let mut wants_out = false;
        loop {
            let prompt = match self.link.now() {
                ConnectionState::Up => PROMPT,
                ConnectionState::Lost { .. } | ConnectionState::Ended { .. } => {
                    PROMPT_WITHOUT_CONNECTION
                }
            };
            self.terminal.ask(prompt);
            let Some(typed) = self.wait_for_line().await? else {
                return Ok(());
            };
            match typed {
                Typed::End => return Ok(()),
                Typed::Interrupt if wants_out => return Ok(()),
                Typed::Interrupt => {
                    wants_out = true;
                    self.terminal
                        .print("Ctrl-C again, Ctrl-D or `exit` ends the shell")?;
                }
                Typed::Line(line) => {
                    wants_out = false;
                    if self.on_line(&line).await?.is_break() {
                        return Ok(());
                    }
                }
            }
        }
    }

    fn greet(&mut self) -> Result<(), Failure> {
        let Some(hello) = self.client.server() else {
            return Ok(());
        };
        let (server, version, addr) = (&hello.server, &hello.version, &self.addr);
        let text = format!("{server} {version} at {addr}. Type `help` for a list of commands.");
        self.terminal.print(&printable(text.as_bytes()))
    }

    /// Waits for input. `None` if the process must exit.
    async fn wait_for_line(&mut self) -> Result<Option<Typed>, Failure> {
        loop {
            let notification = tokio::select! {
                typed = self.terminal.typed() => return Ok(Some(typed)),
                // Ctrl-C at the prompt is a key press, so a signal comes from another process.
                () = self.signals.arrived() => return Ok(None),
                Some(update) = self.events.recv() => Notification::Update(update),
                Some(link) = self.link.changed() => Notification::ConnectionState(link),
            };
            self.on_notification(notification)?;
        }
    }

    fn on_notification(&mut self, notification: Notification) -> Result<(), Failure> {
        match notification {
            Notification::Update((topic, update)) => self.on_update(topic, update),
            Notification::ConnectionState(ConnectionState::Up) => {
                self.terminal.print("connected again")
            }
            Notification::ConnectionState(ConnectionState::Lost { reason }) => {
                let text = format!("connection lost: {reason}; reconnecting");
                self.terminal.print(&text)
            }
            Notification::ConnectionState(ConnectionState::Ended { reason }) => {
                let text = format!("cannot reconnect: {reason}; `exit` and start the shell again");
                self.terminal.print(&text)
            }
        }
    }

    fn on_update(
        &mut self,
        topic: Topic,
        update: Option<Result<Event, SubscriptionError>>,
    ) -> Result<(), Failure> {
        match update {
            Some(Ok(event)) => self.terminal.print(&event_text(&topic, &event)),
            Some(Err(error)) => {
                let text = format!("{} {}: {error}", topic.key, topic.channel);
                self.terminal.print(&printable(text.as_bytes()))
            }
            None => {
                self.subscriptions
                    .retain(|(it, task)| *it != topic || !task.is_finished());
                Ok(())
            }
        }
    }

    /// Runs a line and prints any command failure. Only terminal errors are returned.
    async fn on_line(&mut self, line: &str) -> Result<ControlFlow<()>, Failure> {
        let words = match words::split(line) {
            Ok(words) => words.into_iter().map(|word| word.text).collect::<Vec<_>>(),
            Err(error) => {
                self.terminal.print(&error.to_string())?;
                return Ok(ControlFlow::Continue(()));
            }
        };
        let done = match words.first().map(String::as_str) {
            None => return Ok(ControlFlow::Continue(())),
            Some("exit" | "quit") => return Ok(ControlFlow::Break(())),
            Some("help") => {
                let help = page::help(words.get(1).map(String::as_str));
                help.map(|page| page.trim_end().to_owned())
                    .map_err(Failure::Usage)
            }
            Some("status") => Ok(self.status()),
            Some("subscribe") => self.subscribe(&words).await,
            Some("unsubscribe") => self.unsubscribe(&words),
            Some(_) => match arguments::command(&words) {
                Ok(command) => self.command(command).await,
                Err(problem) => Err(Failure::Usage(problem)),
            },
        };
        let text = match done {
            Ok(text) => text,
            Err(failure @ Failure::Output(_)) => return Err(failure),
            Err(failure) => escape_controls(&failure.to_string()).into_owned(),
        };
        self.terminal.print(&text)?;
        Ok(ControlFlow::Continue(()))
    }

    /// Runs a command while continuing to print events.
    async fn command(&mut self, command: Command) -> Result<String, Failure> {
        let Self {
            client,
            signals,
            terminal,
            events,
            ..
        } = self;
        let mut ends = Vec::new();
        let reply = {
            let mut running = pin!(request::run(client, command, signals));
            loop {
                let (topic, update) = tokio::select! {
                    reply = &mut running => break reply,
                    Some(update) = events.recv() => update,
                };
                match update {
                    Some(Ok(event)) => terminal.print(&event_text(&topic, &event))?,
                    update => ends.push((topic, update)),
                }
            }
        };
        for (topic, update) in ends {
            self.on_update(topic, update)?;
        }
        reply.map(|reply| page::json(reply.text()))
    }

    async fn subscribe(&mut self, words: &[String]) -> Result<String, Failure> {
        let asked = request::channel(words, &["buffer"])?;
        let (key, channel) = (asked.key, asked.channel);
        let buffer = asked.buffer.unwrap_or(request::BUFFER);
        let subscribed = tokio::select! {
            subscribed = self.client.subscribe_with(key, channel, buffer) => subscribed,
            () = self.signals.arrived() => return Err(Failure::Refused("stopped".to_owned())),
        };
        let events = subscribed.map_err(|error| request::failure("subscribe", &error))?;
        let topic = Topic {
            key: key.to_owned(),
            channel: channel.to_owned(),
        };
        let task = tokio::spawn(forward(events, topic.clone(), self.updates_tx.clone()));
        // The new subscription replaces any earlier one to the same channel.
        self.subscriptions.retain(|(it, _)| *it != topic);
        self.subscriptions.push((topic, task.abort_handle()));
        Ok(format!(
            "subscribed to {channel} of {key}; `unsubscribe {key} {channel}` ends it"
        ))
    }

    fn unsubscribe(&mut self, words: &[String]) -> Result<String, Failure> {
        let request::Channel { key, channel, .. } = request::channel(words, &[])?;
        let is_it =
            |(topic, _): &(Topic, AbortHandle)| topic.key == key && topic.channel == channel;
        let Some(at) = self.subscriptions.iter().position(is_it) else {
            return Err(Failure::NotFound(format!(
                "this shell is not subscribed to {channel} of {key}; `status` tells you the \
                 current subscriptions"
            )));
        };
        let (_, task) = self.subscriptions.swap_remove(at);
        task.abort();
        Ok(format!("unsubscribed from {channel} of {key}"))
    }

    fn status(&self) -> String {
        let mut lines = vec![format!("address        {}", self.addr)];
        if let Some(hello) = self.client.server() {
            lines.extend([
                format!(
                    "broker         {} {}, node {}",
                    hello.server, hello.version, hello.node_id
                ),
                format!("public key     {}", hello.public_key_text()),
            ]);
        }
        lines.push(match self.client.login() {
            Some(login) => {
                let rights = if login.is_superadmin {
                    " (superadmin)"
                } else {
                    ""
                };
                format!("you are        {}{rights}", login.name)
            }
            None => "you are        anonymous: no API key was given".to_owned(),
        });
        lines.push(match self.link.now() {
            ConnectionState::Up => "connection     up".to_owned(),
            ConnectionState::Lost { reason } | ConnectionState::Ended { reason } => {
                format!("connection     lost: {reason}")
            }
        });
        for (topic, _) in &self.subscriptions {
            lines.push(format!("subscribed to  {} of {}", topic.channel, topic.key));
        }
        let lines: Vec<_> = lines.iter().map(|line| escape_controls(line)).collect();
        lines.join("\n")
    }
}

/// Formats an event as one line: time (UTC), key, channel, payload, and any gap before it.
fn event_text(topic: &Topic, event: &Event) -> String {
    let clock = event.published_at.get(11..19).unwrap_or_default();
    let names = format!("{clock} {} {}  ", topic.key, event.channel);
    let mut text = printable(names.as_bytes());
    text.push_str(&page::json(JsonText::of(&event.payload).as_str()));
    if event.dropped > 0 {
        text.push_str(&format!("  ({} lost before it)", event.dropped));
    }
    if event.after_reconnect {
        text.push_str("  (the first after a lost connection)");
    }
    text
}

/// Forwards events until the subscription ends.
async fn forward(mut events: Subscription, topic: Topic, updates_tx: mpsc::Sender<Update>) {
    while let Some(update) = events.next().await {
        if updates_tx
            .send((topic.clone(), Some(update)))
            .await
            .is_err()
        {
            return;
        }
    }
    drop(updates_tx.send((topic, None)).await);
}
