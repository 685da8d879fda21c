//! The handshake, from the first frame to `welcome`.
//!
//! ```text
//! hello ──► (login) ──► (virtual host lookup) ──► welcome
//! ```
//!
//! Every handshake error is fatal: nothing may follow a rejected `hello`, not even another one.

use std::sync::Arc;

use bytes::{Buf, BytesMut};
use tanda_model::{TopologyError, VhostId};
use tanda_wire::amqp::Table;
use tanda_wire::firemq::frame::{Frame, PREAMBLE, check_preamble};
use tanda_wire::firemq::session::{Auth, Hello, MECHANISM_PLAIN, ServerInfo, Welcome};
use tanda_wire::firemq::{Op, PROTOCOL_VERSION, ReplyCode, capability};

use super::Fire;
use super::fault::Fault;
use super::link::Link;
use super::protocol::frame_fault;
use super::topology::arguments;
use crate::amqp_family::Negotiation;
use crate::heartbeat::Heartbeat;
use crate::lifecycle::{self, CloseReason};
use crate::login::{Login, LoginResult, Password, Proof};
use crate::status::client_properties;

const USER_BYTES_MAX: usize = 255;
/// A password may be a token.
const PASSWORD_BYTES_MAX: usize = crate::access_token::TOKEN_BYTES_MAX;
/// The mechanism for client certificates.
const MECHANISM_EXTERNAL: &str = "external";
/// The virtual host for an empty name.
const VHOST_DEFAULT: &str = "/";

type Transition = lifecycle::Transition<Fire>;

/// The next expected input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HandshakeStep {
    /// `hello`.
    Hello,
    /// The authentication result.
    Login,
    /// The engine's virtual host lookup.
    Vhost,
}

/// A connection that is not open yet.
#[derive(Debug)]
pub(crate) struct Handshake {
    step: HandshakeStep,
    /// The claimed user name.
    account: String,
    heartbeat_s: u64,
}

impl Handshake {
    pub(super) const fn new() -> Self {
        Self {
            step: HandshakeStep::Hello,
            account: String::new(),
            heartbeat_s: 0,
        }
    }

    fn on_hello(&mut self, link: &mut Link, hello: &Hello<'_>) -> Result<(), Fault> {
        if hello.ver != PROTOCOL_VERSION {
            let text = format!(
                "protocol version {} is not supported: use {PROTOCOL_VERSION}",
                hello.ver
            );
            return Err(Fault::new(ReplyCode::NotImplemented, text));
        }
        link.access.vhost_name = vhost(hello.vhost, link.protocol.vhost.as_deref())?.to_owned();
        let Some(login) = login(&hello.auth, link.protocol.certificate.as_deref()) else {
            link.audit_denial("plain", "no user and password");
            return Err(denied());
        };
        self.account = login.account();
        link.access.mechanism = login.mechanism;
        let properties = arguments(hello.client).unwrap_or_default();
        link.access.client_properties =
            client_properties(Table::new(&properties).unwrap_or_default());
        link.access.login = Some(login);
        self.heartbeat_s = heartbeat_s(hello.heartbeat, link.config.heartbeat_s.into());
        self.step = HandshakeStep::Login;
        Ok(())
    }

    fn welcome(&self, link: &mut Link) {
        let config = Arc::clone(&link.config);
        let conn_id = core::mem::take(&mut link.protocol.name);
        link.outbound.frame(&Welcome {
            ver: PROTOCOL_VERSION,
            server: ServerInfo {
                name: &config.server_name,
                version: &config.server_version,
            },
            conn_id: &conn_id,
            heartbeat: self.heartbeat_s,
            max_frame: config.max_frame.into(),
            caps: capability::VERSION_1.to_vec(),
        });
        link.frame_max = config.max_frame;
    }
}

impl Negotiation<Fire> for Handshake {
    /// Reads the four-byte preamble.
    fn take_preamble(
        _link: &mut Link,
        input: &mut BytesMut,
    ) -> Result<Option<Self>, CloseReason<Fire>> {
        match check_preamble(input) {
            Ok(false) => Ok(None),
            Ok(true) => {
                input.advance(PREAMBLE.len());
                Ok(Some(Self::new()))
            }
            Err(error) => Err(CloseReason::Aborted(frame_fault(&error))),
        }
    }

    fn takes_frames(&self) -> bool {
        self.step == HandshakeStep::Hello
    }

    /// Handles a frame. Requests before `hello` fail with 503.
    fn on_frame(&mut self, link: &mut Link, frame: Frame<'_>) -> Transition {
        if frame.op == Op::Close {
            return Transition::Close(CloseReason::ByPeer);
        }
        if frame.op != Op::Hello {
            let text = format!("{} before hello", frame.op.name());
            let rid = tanda_wire::firemq::peek_uint(frame.header, "rid").unwrap_or(0);
            return Transition::fail(Fault::new(ReplyCode::CommandInvalid, text).of(rid));
        }
        let done = match Hello::decode(frame.header) {
            Ok(hello) => self.on_hello(link, &hello),
            Err(error) => Err(Fault::of_header(&error)),
        };
        done.map_or_else(Transition::fail, |()| Transition::Stay)
    }

    fn on_login(&mut self, link: &mut Link, answer: LoginResult) -> Transition {
        if self.step != HandshakeStep::Login {
            return Transition::Stay;
        }
        match answer {
            Ok(identity) => {
                link.access.identity = identity;
                link.connect();
                self.step = HandshakeStep::Vhost;
                Transition::Stay
            }
            // Clients retry after this code, but not after a refused password.
            Err(error) if let Some(text) = error.retry_text() => {
                Transition::fail(Fault::new(ReplyCode::ConnectionForced, text))
            }
            Err(error) => {
                link.on_login_error(&self.account, error);
                Transition::fail(denied())
            }
        }
    }

    fn on_vhost(
        &self,
        link: &mut Link,
        vhost: Result<VhostId, TopologyError>,
    ) -> Result<(), Fault> {
        // Every failure to open a virtual host is reported as NOT_ALLOWED.
        let vhost = vhost.map_err(|error| Fault::new(ReplyCode::NotAllowed, error.text));
        link.enter(vhost?).map_err(Fault::refused)?;
        link.admit()?;
        self.welcome(link);
        link.timer = Heartbeat::new(link.now, self.heartbeat_s.saturating_mul(1_000));
        Ok(())
    }
}

/// Selects the virtual host. The URL's applies if `hello` names none.
fn vhost<'a>(asked: &'a str, of_url: Option<&'a str>) -> Result<&'a str, Fault> {
    let of_url = of_url.filter(|name| !name.is_empty());
    match (asked, of_url) {
        ("", None) => Ok(VHOST_DEFAULT),
        ("", Some(name)) => Ok(name),
        (name, Some(other)) if name != other => {
            let text = format!("hello names the vhost '{name}', and the URL '{other}'");
            Err(Fault::new(ReplyCode::NotAllowed, text))
        }
        (name, _) => Ok(name),
    }
}

/// The login to verify; `None` if the mechanism or credentials are unusable.
fn login(auth: &Auth<'_>, certificate: Option<&str>) -> Option<Login> {
    let (mechanism, proof) = match (auth.mech, certificate) {
        (MECHANISM_PLAIN, _) => {
            if auth.user.len() > USER_BYTES_MAX || auth.pass.len() > PASSWORD_BYTES_MAX {
                return None;
            }
            let proof = Proof::Password {
                user: auth.user.to_owned(),
                password: Password::new(auth.pass.as_bytes().to_vec()),
            };
            (MECHANISM_PLAIN, proof)
        }
        (MECHANISM_EXTERNAL, Some(name)) => {
            let name = name.to_owned();
            (MECHANISM_EXTERNAL, Proof::Certificate { name })
        }
        _ => return None,
    };
    Some(Login { mechanism, proof })
}

fn denied() -> Fault {
    Fault::refused("the login was refused: see the broker's log for the reason")
}

/// Negotiates the heartbeat: 0 from the client disables it, 0 from the server defers, otherwise the
/// smaller wins.
fn heartbeat_s(client: u64, server: u64) -> u64 {
    match (client, server) {
        (0, _) => 0,
        (client, 0) => client,
        (client, server) => client.min(server),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smaller_heartbeat_wins_and_the_client_can_disable_it() {
        let all = [(0, 60), (0, 0), (30, 60), (90, 60), (90, 0)];
        let agreed = all.map(|(client, server)| heartbeat_s(client, server));
        assert_eq!(agreed, [0, 0, 30, 60, 90]);
    }

    #[test]
    fn the_url_names_the_virtual_host_when_hello_does_not() {
        assert_eq!(vhost("", None).unwrap(), "/");
        assert_eq!(vhost("", Some("")).unwrap(), "/");
        assert_eq!(vhost("", Some("dev")).unwrap(), "dev");
        assert_eq!(vhost("dev", Some("dev")).unwrap(), "dev");
        assert_eq!(vhost("dev", None).unwrap(), "dev");
        let fault = vhost("dev", Some("prod")).unwrap_err();
        assert_eq!(fault.code, ReplyCode::NotAllowed);
    }
}
