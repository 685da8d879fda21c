//! COMMAND frames: dispatch, and the state kept until the reply.

use tanda_model::{
    AdminRequest, Caller, GetSpec, KvInput, KvRequest, Permission, QueueCounts, ReplyTo, Request,
};
use tanda_wire::amaquet::command::{ArgumentLimits, Command, Spec, write_commands};
use tanda_wire::amaquet::envelope::Failure;

use super::active::{PendingCommand, Wait};
use super::claims::{BudgetShare, Reserved};
use super::fields::refused;
use super::key_ops::key_op;
use super::link::Link;
use super::outbound::CallOrigin;
use super::published::Suspended;
use super::queue_replies::GivenId;
use crate::Actor;

/// How to handle the engine's reply to a command. Strings are queue names.
#[derive(Debug)]
pub(super) enum Call {
    /// A key-value command.
    Keys(&'static Spec),
    /// A key-value command that reads a whole collection or many keys.
    ManyKeys(&'static Spec),
    /// `server.info`.
    Info,
    /// `queue.create`.
    Create(Box<str>),
    /// `queue.push`.
    Push(Box<str>),
    /// `queue.push` without messages, which only checks the queue.
    PushNothing(Box<str>),
    /// `queue.ack`, `queue.nack` or `queue.extend` without ids, which only checks the queue.
    SettleNothing(Box<str>),
    /// `queue.pop`.
    Pop(Box<GetSpec>),
    /// `queue.peek`.
    Peek(Box<str>),
    /// `queue.ack`, `queue.nack`, `queue.extend`.
    Settle {
        /// The message ids as the client gave them.
        named: Vec<GivenId>,
        /// True for `queue.extend`.
        extends: bool,
    },
    /// `queue.stats`.
    Stats(Box<str>),
    /// `queue.stats`, second step: fetching the oldest message's age.
    Counted(Box<QueueCounts>),
    /// `queue.redrive`.
    Redrive(Box<str>),
    /// `queue.redrive`, second step: counting the remaining dead letters.
    Left { redriven: u64 },
    /// `queue.delete`.
    Delete(Box<str>),
    /// `pubsub.publish`.
    Publish,
    /// `pubsub.channels`.
    Channels,
    /// A command of the published dialect.
    Published(Box<Suspended>),
}

impl Call {
    /// Whether this is a non-blocking read that may have a very large reply or load whole messages.
    pub(super) const fn is_large_read(&self) -> bool {
        matches!(
            self,
            Self::ManyKeys(_) | Self::Peek(_) | Self::Stats(_) | Self::Counted(_)
        ) || matches!(self, Self::Published(it) if it.is_large_read())
    }

    /// The memory of the results that the command has collected.
    pub(super) const fn held_bytes(&self) -> usize {
        let Self::Published(it) = self else {
            return 0;
        };
        it.held_bytes()
    }
}

/// An admitted command with its permit and payload reservation.
#[derive(Debug)]
pub(super) struct Admitted {
    pub(super) request_id: u64,
    pub(super) claims: (BudgetShare, Reserved),
}

impl Admitted {
    /// Continues a command that needs another engine request.
    pub(super) fn again(entry: PendingCommand) -> Self {
        Self {
            request_id: entry.request_id,
            claims: entry.claims,
        }
    }
}

impl Link {
    /// Runs or starts a command.
    ///
    /// # Errors
    /// The command is invalid, forbidden or over a limit.
    pub(super) fn on_command(
        &mut self,
        request_id: u64,
        payload: &[u8],
        reserved: Reserved,
    ) -> Result<(), Failure> {
        let claim = self.begin_command()?;
        let limits = ArgumentLimits {
            wait_ms_max: self.config.limits.max_wait_ms,
        };
        let command = Command::parse(payload, &limits).map_err(|error| refused(&error))?;
        self.authorize(&command)?;
        let admitted = Admitted {
            request_id,
            claims: (claim, reserved),
        };
        self.run(admitted, &command)
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "most commands are about keys"
    )]
    fn run(&mut self, admitted: Admitted, command: &Command<'_>) -> Result<(), Failure> {
        match command {
            Command::ServerPing(_) => {
                let asked = CallOrigin::command(admitted.request_id);
                self.reply_object(asked, |out| out.key("pong").bool(true));
                Ok(())
            }
            Command::ServerCommands(_) => {
                let asked = CallOrigin::command(admitted.request_id);
                self.outbound.result(asked, write_commands);
                Ok(())
            }
            Command::ServerInfo(_) => {
                let vhost = self.vhost()?;
                self.ask(admitted, Call::Info, AdminRequest::CountVhost { vhost })
            }
            Command::QueueCreate(_)
            | Command::QueuePush(_)
            | Command::QueuePop(_)
            | Command::QueueAck(_)
            | Command::QueueNack(_)
            | Command::QueueExtend(_)
            | Command::QueueStats(_)
            | Command::QueuePeek(_)
            | Command::QueueRedrive(_)
            | Command::QueueDelete(_) => self.on_queue(admitted, command),
            Command::PubsubPublish(it) => self.on_publish(admitted, it),
            Command::PubsubChannels(it) => self.on_channels(admitted, it),
            _ => self.on_keys(admitted, command),
        }
    }

    /// Starts a key-value command.
    fn on_keys(&mut self, admitted: Admitted, command: &Command<'_>) -> Result<(), Failure> {
        let vhost = self.vhost()?;
        // The engine knows no user's permissions, so `reply_keys` filters a user's scan.
        let caller = self.protocol.caller.as_ref().and_then(Actor::as_caller);
        let caller = caller.unwrap_or(&Caller::Anyone);
        // Other commands were dispatched earlier.
        let Some(op) = key_op(command, caller) else {
            return Ok(());
        };
        let request = KvRequest {
            vhost,
            answer_bytes_max: self.config.limits.max_payload as usize,
            op,
        };
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "no other command on keys waits"
        )]
        let wait = match command {
            Command::ListPop(it) => wait_of(&it.key.0, Permission::Produce, it.wait_ms.0),
            Command::LockAcquire(it) => wait_of(&it.key.0, Permission::Produce, it.wait_ms.0),
            _ => None,
        };
        let reads_many = matches!(
            command,
            Command::KeyScan(_)
                | Command::MapAll(_)
                | Command::ListRange(_)
                | Command::SetMembers(_)
                | Command::RankingRange(_)
        );
        let call = if reads_many {
            Call::ManyKeys
        } else {
            Call::Keys
        };
        let reply = self.begin(admitted, call(command.spec()), wait)?;
        self.requests
            .push(Request::Kv(reply, KvInput::Command(request)));
        Ok(())
    }

    /// Sends an admin request to the engine.
    pub(super) fn ask(
        &mut self,
        admitted: Admitted,
        call: Call,
        request: AdminRequest,
    ) -> Result<(), Failure> {
        let reply = self.begin(admitted, call, None)?;
        self.requests.push(Request::Admin { reply, request });
        Ok(())
    }

    /// Tracks a command until the engine replies.
    ///
    /// # Errors
    /// All slots are in use.
    pub(super) fn begin(
        &mut self,
        admitted: Admitted,
        call: Call,
        wait: Option<Wait>,
    ) -> Result<ReplyTo, Failure> {
        let (request_id, (permit, reserved)) = (admitted.request_id, admitted.claims);
        // A command that may block releases its payload reservation, unless it keeps the payload.
        let is_kept = wait.is_none() || matches!(&call, Call::Published(it) if it.is_batch());
        let claims = (permit, reserved.filter(|_| is_kept));
        let token = self.pending.insert(PendingCommand {
            request_id,
            call,
            wait,
            stopped: None,
            claims,
        });
        match token {
            Some(token) => Ok(self.reply_to(token)),
            None => Err(self.overloaded("too many commands are in flight")),
        }
    }

    /// Acquires a permit for an in-flight command.
    pub(super) fn begin_command(&self) -> Result<BudgetShare, Failure> {
        let limits = &self.config.limits;
        let max = limits.active_per_connection;
        if self.pending.len() >= max || !self.pending.has_capacity() {
            let text = format!("{max} commands of this connection are not answered yet");
            return Err(self.overloaded(text));
        }
        let max = limits.active_total;
        let claim = self.config.shared.begin(self.tenant(), max);
        claim.ok_or_else(|| {
            self.overloaded(match self.tenant().vhosts {
                0 | 1 => format!("{max} commands are not answered yet"),
                _ => format!("the virtual host has its share of {max} unanswered commands"),
            })
        })
    }
}

pub(super) fn wait_of(name: &str, permission: Permission, wait_ms: u64) -> Option<Wait> {
    (wait_ms > 0).then(|| Wait {
        name: name.into(),
        permission,
    })
}
