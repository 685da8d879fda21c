//! The handshake, from the protocol header to `connection.open-ok`.
//!
//! ```text
//! header ──► start ──► start-ok ──► (login) ──► tune ──► tune-ok ──► open ──► open-ok
//! ```

use bytes::{Buf, BytesMut};
use tanda_model::{TopologyError, VhostId};
use tanda_wire::amqp::frame::{FRAME_MIN_SIZE, PROTOCOL_HEADER, ProtocolHeader, protocol_header};
use tanda_wire::amqp::{
    Arguments, Frame, FrameType, LongStr, Method, MethodId, ReplyCode, Scope, ShortStr, Table,
    TableWriter, Value, connection,
};

use super::Amqp;
use super::fault::Fault;
use super::link::{Capabilities, Link};
use super::names;
use super::open::bad_method;
use super::sasl;
use crate::amqp_family::{AmqpFamily, Negotiation};
use crate::heartbeat::Heartbeat;
use crate::lifecycle::{self, CloseReason};
use crate::login::LoginResult;
use crate::status::client_properties;

/// The AMQP 0-9 protocol header, which old clients send. Its frames are the same.
const OLD_HEADER: &[u8; 8] = b"AMQP\x01\x01\x00\x09";

/// The lowest valid `channel_max`.
const CHANNEL_MIN: u16 = 1;

type Transition = lifecycle::Transition<Amqp>;

/// The next expected input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HandshakeStep {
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
    step: HandshakeStep,
    /// The claimed user name.
    account: String,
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
            step: HandshakeStep::StartOk,
            account: String::new(),
        }
    }

    fn fail(&self, fault: Fault) -> Transition {
        if self.reports_errors() {
            Transition::fail(fault)
        } else {
            Transition::END
        }
    }

    fn on_start_ok(&mut self, link: &mut Link, start_ok: &connection::StartOk<'_>) -> Transition {
        if start_ok.client_properties.validate().is_err() {
            return Transition::END;
        }
        link.protocol.capabilities = capabilities(start_ok.client_properties);
        link.access.client_properties = client_properties(start_ok.client_properties);
        let certificate = link.protocol.certificate.as_deref();
        let login = sasl::login(start_ok.mechanism, start_ok.response, certificate);
        match login {
            Ok(login) => {
                link.access.mechanism = login.mechanism;
                self.account = login.account();
                link.access.login = Some(login);
                self.step = HandshakeStep::Login;
                Transition::Stay
            }
            Err(sasl::SaslError::UnknownMechanism) => Transition::END,
            Err(sasl::SaslError::BadResponse) => {
                link.access.mechanism = "PLAIN";
                Self::refuse(link)
            }
        }
    }

    fn refuse(link: &Link) -> Transition {
        if !link.protocol.capabilities.authentication_failure_close {
            return Transition::END;
        }
        let mechanism = link.access.mechanism;
        let text = format!(
            "Login was refused using authentication mechanism {mechanism}. \
             For details see the broker logfile."
        );
        Transition::fail(Fault::new(ReplyCode::AccessRefused, text).fatal())
    }

    fn on_tune_ok(&mut self, link: &mut Link, tune_ok: connection::TuneOk) -> Transition {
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
                return Transition::fail(fault.by(connection::Tune::ID));
            }
        }
        link.frame_max = tanda_wire::amqp::frame::effective_frame_max(tune_ok.frame_max);
        link.protocol.channel_max = match tune_ok.channel_max {
            0 => u16::MAX,
            max => max,
        };
        link.timer = Heartbeat::new(link.now, u64::from(tune_ok.heartbeat) * 1_000);
        self.step = HandshakeStep::Open;
        Transition::Stay
    }

    fn on_open(&mut self, link: &mut Link, open: connection::Open<'_>) -> Transition {
        link.access.vhost_name = match names::text(open.virtual_host) {
            Ok(name) => name.to_owned(),
            Err(fault) => return Transition::fail(fault),
        };
        link.connect();
        self.step = HandshakeStep::Vhost;
        Transition::Stay
    }
}

impl Negotiation<Amqp> for Handshake {
    /// Reads the eight-byte protocol header.
    fn take_preamble(
        link: &mut Link,
        input: &mut BytesMut,
    ) -> Result<Option<Self>, CloseReason<Amqp>> {
        let is_old = input.starts_with(OLD_HEADER);
        match protocol_header(input) {
            ProtocolHeader::Incomplete => Ok(None),
            ProtocolHeader::Refused if OLD_HEADER.starts_with(input) && !is_old => Ok(None),
            ProtocolHeader::Refused if !is_old => {
                // Reply to an unsupported protocol with the supported header.
                link.outbound
                    .raw(|out| out.extend_from_slice(&PROTOCOL_HEADER));
                Err(CloseReason::Ended)
            }
            ProtocolHeader::Accepted | ProtocolHeader::Refused => {
                input.advance(PROTOCOL_HEADER.len().min(input.len()));
                Ok(Some(Self::begin(link)))
            }
        }
    }

    fn takes_frames(&self) -> bool {
        match self.step {
            HandshakeStep::StartOk | HandshakeStep::TuneOk | HandshakeStep::Open => true,
            HandshakeStep::Login | HandshakeStep::Vhost => false,
        }
    }

    /// Unauthenticated peers get no error details.
    fn reports_errors(&self) -> bool {
        match self.step {
            HandshakeStep::StartOk | HandshakeStep::Login => false,
            HandshakeStep::TuneOk | HandshakeStep::Open | HandshakeStep::Vhost => true,
        }
    }

    fn on_frame(&mut self, link: &mut Link, frame: Frame<'_>) -> Transition {
        if frame.frame_type == FrameType::Heartbeat && frame.channel == 0 {
            return Transition::Stay;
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
            (_, connection::Method::Close(_)) => Transition::Close(CloseReason::ByPeer),
            (HandshakeStep::StartOk, connection::Method::StartOk(it)) => {
                self.on_start_ok(link, &it)
            }
            (HandshakeStep::TuneOk, connection::Method::TuneOk(it)) => self.on_tune_ok(link, it),
            (HandshakeStep::Open, connection::Method::Open(it)) => self.on_open(link, it),
            (_, method) => self.fail(unexpected(method.id())),
        }
    }

    fn on_login(&mut self, link: &mut Link, answer: LoginResult) -> Transition {
        if self.step != HandshakeStep::Login {
            return Transition::Stay;
        }
        match answer {
            Ok(identity) => link.access.identity = identity,
            // Clients retry after this code, but not after a refused password.
            Err(error) if let Some(text) = error.retry_text() => {
                return Transition::fail(Fault::new(ReplyCode::ConnectionForced, text));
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
        self.step = HandshakeStep::TuneOk;
        Transition::Stay
    }

    fn on_vhost(
        &self,
        link: &mut Link,
        vhost: Result<VhostId, TopologyError>,
    ) -> Result<(), Fault> {
        let result = vhost.map_err(|error| {
            let fault = Amqp::topology_fault(error);
            match fault.code.scope() {
                // No channel exists yet, so channel errors become connection errors.
                Scope::Channel | Scope::None => Fault::new(ReplyCode::NotAllowed, fault.text),
                Scope::Connection => fault,
            }
        });
        let not_allowed = |text| Fault::new(ReplyCode::NotAllowed, text);
        let entered = result.and_then(|vhost| link.enter(vhost).map_err(not_allowed));
        let admitted = entered.and_then(|()| link.admit());
        admitted.map_err(|fault| fault.fatal().by(connection::Open::ID))?;
        link.outbound.method(0, connection::OpenOk {});
        link.timer = Heartbeat::new(link.now, link.timer.interval_ms);
        Ok(())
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
