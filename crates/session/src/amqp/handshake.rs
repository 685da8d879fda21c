//! The handshake, from the protocol header to `connection.open-ok`.
//!
//! ```text
//! header ──► start ──► start-ok ──► (login) ──► tune ──► tune-ok ──► open ──► open-ok
//! ```

use std::sync::Arc;

use tanda_model::{AdminReply, Event};
use tanda_wire::amqp::frame::FRAME_MIN_SIZE;
use tanda_wire::amqp::{
    Arguments, Frame, FrameType, LongStr, Method, MethodId, ReplyCode, Scope, ShortStr, Table,
    TableWriter, Value, connection,
};

use super::Amqp;
use super::fault::Fault;
use super::link::{Capabilities, Link};
use super::names;
use super::open::bad_method;
use super::pending::Waiting;
use super::sasl;
use crate::lifecycle::{self, HandshakeState};
use crate::login::{Identity, LoginError, STALE_NODE};
use crate::status::client_properties;

/// The lowest valid `channel_max`.
const CHANNEL_MIN: u16 = 1;

type Turn = lifecycle::Turn<Amqp>;

/// The next expected input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// `connection.start-ok`.
    StartOk,
    /// The authentication result.
    Login,
    /// `connection.tune-ok`.
    TuneOk,
    /// `connection.open`.
    Open,
    /// The engine's virtual host lookup.
    Vhost,
}

/// A connection that is not open yet.
#[derive(Debug)]
pub(crate) struct Handshake {
    step: Step,
    /// The claimed user name.
    account: String,
    heartbeat_ms: u64,
}

impl Handshake {
    /// Sends `connection.start` after a valid protocol header.
    pub(super) fn begin(link: &mut Link) -> Self {
        let external = link.protocol.certificate.is_some();
        let properties = server_properties(link);
        let start = connection::Start {
            version_major: 0,
            version_minor: 9,
            server_properties: Table::new(&properties).unwrap_or_default(),
            mechanisms: LongStr::clip(sasl::offered(external)),
            locales: LongStr::clip("en_US"),
        };
        link.outbound.method(0, start);
        Self {
            step: Step::StartOk,
            account: String::new(),
            heartbeat_ms: 0,
        }
    }

    fn fail(&self, fault: Fault) -> Turn {
        if self.reports_errors() {
            Turn::Failed(fault)
        } else {
            Turn::Silent
        }
    }

    fn on_start_ok(&mut self, link: &mut Link, start_ok: &connection::StartOk<'_>) -> Turn {
        if start_ok.client_properties.validate().is_err() {
            return Turn::Silent;
        }
        link.protocol.capabilities = capabilities(start_ok.client_properties);
        link.client_properties = client_properties(start_ok.client_properties);
        let certificate = link.protocol.certificate.as_deref();
        let login = sasl::login(start_ok.mechanism, start_ok.response, certificate);
        match login {
            Ok(login) => {
                link.mechanism = login.mechanism;
                self.account = login.account();
                link.login = Some(login);
                self.step = Step::Login;
                Turn::Continue
            }
            Err(sasl::SaslError::UnknownMechanism) => Turn::Silent,
            Err(sasl::SaslError::BadResponse) => {
                link.mechanism = "PLAIN";
                Self::refuse(link)
            }
        }
    }

    fn refuse(link: &Link) -> Turn {
        if !link.protocol.capabilities.authentication_failure_close {
            return Turn::Silent;
        }
        let mechanism = link.mechanism;
        let text = format!(
            "Login was refused using authentication mechanism {mechanism}. \
             For details see the broker logfile."
        );
        Turn::Failed(Fault::new(ReplyCode::AccessRefused, text).fatal())
    }

    fn on_tune_ok(&mut self, link: &mut Link, tune_ok: connection::TuneOk) -> Turn {
        let frame_max = Negotiated {
            name: "frame_max",
            min: FRAME_MIN_SIZE,
            max: link.config.frame_max.max(FRAME_MIN_SIZE),
            asked: tune_ok.frame_max,
        };
        let channel_max = Negotiated {
            name: "channel_max",
            min: u32::from(CHANNEL_MIN),
            max: u32::from(link.config.channel_max),
            asked: u32::from(tune_ok.channel_max),
        };
        for negotiated in [frame_max, channel_max] {
            if let Err(fault) = negotiated.check() {
                return Turn::Failed(fault.by(connection::Tune::ID));
            }
        }
        link.frame_max = tanda_wire::amqp::frame::effective_frame_max(tune_ok.frame_max);
        link.protocol.channel_max = match tune_ok.channel_max {
            0 => u16::MAX,
            max => max,
        };
        self.heartbeat_ms = u64::from(tune_ok.heartbeat) * 1_000;
        self.step = Step::Open;
        Turn::Tuned(self.heartbeat_ms)
    }

    fn on_open(&mut self, link: &mut Link, open: connection::Open<'_>) -> Turn {
        link.vhost_name = match names::text(open.virtual_host) {
            Ok(name) => name.to_owned(),
            Err(fault) => return Turn::Failed(fault),
        };
        link.connect(Waiting::Vhost);
        self.step = Step::Vhost;
        Turn::Continue
    }
}

impl HandshakeState<Amqp> for Handshake {
    fn takes_frames(&self) -> bool {
        match self.step {
            Step::StartOk | Step::TuneOk | Step::Open => true,
            Step::Login | Step::Vhost => false,
        }
    }

    /// Unauthenticated peers get no error details.
    fn reports_errors(&self) -> bool {
        match self.step {
            Step::StartOk | Step::Login => false,
            Step::TuneOk | Step::Open | Step::Vhost => true,
        }
    }

    fn on_frame(&mut self, link: &mut Link, frame: Frame<'_>) -> Turn {
        if frame.frame_type == FrameType::Heartbeat && frame.channel == 0 {
            return Turn::Continue;
        }
        if frame.frame_type != FrameType::Method || frame.channel != 0 {
            return self.fail(Fault::new(
                ReplyCode::UnexpectedFrame,
                "a method was expected",
            ));
        }
        let method = match Method::decode(frame.payload) {
            Ok(method) => method,
            Err(error) => return self.fail(bad_method(&error)),
        };
        let Method::Connection(method) = method else {
            return self.fail(unexpected(method.id()));
        };
        match (self.step, method) {
            (_, connection::Method::Close(_)) => Turn::ClosedByPeer,
            (Step::StartOk, connection::Method::StartOk(it)) => self.on_start_ok(link, &it),
            (Step::TuneOk, connection::Method::TuneOk(it)) => self.on_tune_ok(link, it),
            (Step::Open, connection::Method::Open(it)) => self.on_open(link, it),
            (_, method) => self.fail(unexpected(method.id())),
        }
    }

    fn on_login(&mut self, link: &mut Link, answer: Result<Arc<dyn Identity>, LoginError>) -> Turn {
        if self.step != Step::Login {
            return Turn::Continue;
        }
        match answer {
            Ok(identity) => link.identity = identity,
            // Clients retry after this code, but not after a refused password.
            Err(LoginError::Stale) => {
                return Turn::Failed(Fault::new(ReplyCode::ConnectionForced, STALE_NODE));
            }
            Err(error) => {
                link.on_login_error(&self.account, error);
                return Self::refuse(link);
            }
        }
        let tune = connection::Tune {
            channel_max: link.config.channel_max,
            frame_max: link.config.frame_max.max(FRAME_MIN_SIZE),
            heartbeat: link.config.heartbeat_s,
        };
        link.outbound.method(0, tune);
        self.step = Step::TuneOk;
        Turn::Continue
    }

    fn on_event(&mut self, link: &mut Link, event: Event) -> Turn {
        let (token, vhost) = match event {
            Event::Admin { token, reply } => {
                let AdminReply::Vhost(vhost) = *reply else {
                    return Turn::Continue;
                };
                (token, vhost)
            }
            Event::Unavailable { outcome, .. } => {
                return Turn::Failed(Fault::new(ReplyCode::ConnectionForced, outcome.to_string()));
            }
            Event::StorageFailed { .. } => {
                return Turn::Failed(Fault::new(ReplyCode::InternalError, "the log failed"));
            }
            Event::Queue(..) | Event::Kv { .. } | Event::Watch(..) | Event::Blocked(_) => {
                return Turn::Continue;
            }
        };
        if !matches!(link.pending.remove(token), Some(Waiting::Vhost)) {
            return Turn::Continue;
        }
        let result = vhost.map_err(|error| {
            let fault = Fault::of_topology(error);
            match fault.code.scope() {
                // No channel exists yet, so channel errors become connection errors.
                Scope::Channel | Scope::None => Fault::new(ReplyCode::NotAllowed, fault.text),
                Scope::Connection => fault,
            }
        });
        let not_allowed = |text| Fault::new(ReplyCode::NotAllowed, text);
        let entered = result.and_then(|vhost| link.enter(vhost).map_err(not_allowed));
        match entered.and_then(|()| link.admit()) {
            Ok(()) => {
                link.outbound.method(0, connection::OpenOk {});
                Turn::Opened(self.heartbeat_ms)
            }
            Err(fault) => Turn::Failed(fault.fatal().by(connection::Open::ID)),
        }
    }
}

fn unexpected(method: MethodId) -> Fault {
    let text = "unexpected method in connection state opening";
    Fault::new(ReplyCode::ChannelError, text).by(method)
}

/// A negotiated limit.
struct Negotiated {
    name: &'static str,
    min: u32,
    /// 0: no limit.
    max: u32,
    asked: u32,
}

impl Negotiated {
    fn check(&self) -> Result<(), Fault> {
        let Self {
            name,
            min,
            max,
            asked,
        } = self;
        let detail = if *asked == 0 { " (no limit)" } else { "" };
        let text = if *asked != 0 && asked < min {
            format!("negotiated {name} = {asked} is lower than the minimum allowed value ({min})")
        } else if *max != 0 && (*asked == 0 || asked > max) {
            format!(
                "negotiated {name} = {asked}{detail} is higher than the maximum allowed value \
                 ({max})"
            )
        } else {
            return Ok(());
        };
        Err(Fault::new(ReplyCode::NotAllowed, text))
    }
}

fn server_properties(link: &Link) -> Vec<u8> {
    const CAPABILITIES: &[&str] = &[
        "publisher_confirms",
        "exchange_exchange_bindings",
        "basic.nack",
        "consumer_cancel_notify",
        "connection.blocked",
        "consumer_priorities",
        "authentication_failure_close",
        "per_consumer_qos",
        "direct_reply_to",
    ];
    let config = &link.config;
    let mut entries = Vec::new();
    let mut writer = TableWriter::new(&mut entries);
    writer.table(ShortStr::clip("capabilities"), |table| {
        for name in CAPABILITIES {
            table.value(ShortStr::clip(name), &Value::Bool(true));
        }
    });
    let texts = [
        ("cluster_name", config.cluster_name.as_str()),
        ("information", "Speaks AMQP 0-9-1 as RabbitMQ does"),
        ("platform", config.platform.as_str()),
        ("product", config.product.as_str()),
        ("version", config.version.as_str()),
    ];
    for (name, text) in texts {
        writer.value(ShortStr::clip(name), &Value::text(text));
    }
    entries
}

/// Reads the client's capabilities from its properties.
fn capabilities(properties: Table<'_>) -> Capabilities {
    let Ok(Some(Value::Table(table))) = properties.find(b"capabilities") else {
        return Capabilities::default();
    };
    let has = |name: &[u8]| matches!(table.find(name), Ok(Some(Value::Bool(true))));
    Capabilities {
        authentication_failure_close: has(b"authentication_failure_close"),
        consumer_cancel_notify: has(b"consumer_cancel_notify"),
        connection_blocked: has(b"connection.blocked"),
    }
}
