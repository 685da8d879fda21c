//! A token in the handshake, and its renewal with a `Ping`, which extends the protocol.

use tanda_wire::cursor::Reader;
use tanda_wire::fila::control::{NamePing, Pong};
use tanda_wire::fila::field::Field;

use super::link::{Link, RawRequest};
use crate::Actor;
use crate::access_token::{self, TokenError};
use crate::login::{Login, LoginResult};

/// Starts a `Ping` that has a token in place of the name of a [`NamePing`].
const MARKER: &str = "tanda:token";

pub(super) fn is_renewal(ping: &RawRequest) -> bool {
    <&str>::read(&mut Reader::new(&ping.body)) == Ok(MARKER)
}

pub(super) fn on_renewal(link: &mut Link, ping: &RawRequest) {
    if link.token_expiry.is_none() {
        link.unauthorized(ping.request_id, TokenError::OtherUser);
    } else if let Some(NamePing { name: token, .. }) = link.decode(ping) {
        begin(link, ping.request_id, token);
    }
}

pub(super) fn on_renewed(link: &mut Link, answer: LoginResult) {
    if let Some(request_id) = finish(link, answer) {
        link.end_forbidden_subscriptions();
        link.outbound.body(request_id, &Pong {});
    }
}

/// Passes a token to the driver. Later frames wait for the result.
pub(super) fn begin(link: &mut Link, request_id: u32, token: &str) {
    link.protocol.token_request = Some(request_id);
    link.access.login = Some(Login::of_token(token.as_bytes()));
}

/// Returns the ID of the request that had the token, or `None` after sending an error.
pub(super) fn finish(link: &mut Link, answer: LoginResult) -> Option<u32> {
    let request_id = link.protocol.token_request.take()?;
    let (current, vhost) = (link.protocol.caller.token(), &link.protocol.vhost.name);
    let error = match access_token::check(answer, current, vhost) {
        // The old token expired during the check, and the subscriptions have ended.
        Ok(_) if link.protocol.lost.is_some() => TokenError::Expired,
        Ok(identity) => {
            link.token_expiry = identity.token_expiry();
            link.protocol.caller = Actor::of_token(identity, vhost);
            return Some(request_id);
        }
        Err(error) => error,
    };
    link.audit_token(
        if request_id == 0 {
            "Handshake"
        } else {
            "renewal"
        },
        error,
    );
    if error == TokenError::Unavailable {
        link.retry_later(request_id, error.reason(), None);
    } else {
        link.unauthorized(request_id, error);
    }
    None
}
