//! Connects Fila to the shared [lifecycle](crate::lifecycle).

use std::convert::Infallible;
use std::sync::Arc;

use tanda_model::{ApiKey, ClusterView, CredentialError, Outcome, Request, VhostId};
use tanda_wire::fila::frame::LENGTH_BYTES;

use super::SessionConfig;
use super::closing::Closing;
use super::cluster::ClusterRefusal;
use super::handshake::AwaitHandshake;
use super::keepalive::Keepalive;
use super::link::{Fila, Link};
use super::merged;
use super::open::Open;
use super::outbound::Encoder;
use super::slots::Slots;
use super::unsent::Undelivered;
use crate::Actor;
use crate::Buffers;
use crate::lifecycle::{KeyAccess, Protocol};
use crate::login::Identity;
use crate::status::Status;

impl Protocol for Fila {
    type Config = SessionConfig;
    type Access = KeyAccess;
    type Pending = Slots;
    type Undelivered = Undelivered;
    type Encoder = Encoder;
    type Fault = Infallible;
    type Timer = Keepalive;
    type Handshake = AwaitHandshake;
    type Open = Open;
    type Closing = Closing;
    type Blocker = Infallible;

    const STALLS: bool = false;
    const WITHDRAWS: bool = true;

    #[inline]
    fn has_capacity(link: &Link) -> bool {
        link.pending.waiting() < link.config.requests_in_flight_max
            && link.pending.admin_waiting() < link.config.admin_in_flight_max
            && link.outbound.unwritten_replies() <= link.config.reply_bytes_max
            && link.protocol.token_request.is_none()
    }

    fn announced_bytes(link: &Link, input: &[u8]) -> Option<usize> {
        let length = input.first_chunk::<LENGTH_BYTES>()?;
        let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
        (length <= link.outbound.frame_bytes_max()).then(|| length.saturating_add(LENGTH_BYTES))
    }

    /// Requests that the peer can retry fail with `ChannelFull`.
    fn on_refused(link: &mut Link, request: Request) {
        let token = request.reply_to().map(|reply| reply.token);
        match token.filter(|token| *token != Slots::NO_ANSWER) {
            None => link.requests.keep(link.now, request),
            Some(token) => {
                if let Some(entry) = link.pending.remove(token) {
                    merged::fail_each(link, &entry, Link::channel_full);
                }
            }
        }
    }

    fn on_key_changed(link: &mut Link, key: Result<Arc<ApiKey>, CredentialError>) {
        match key {
            Ok(key) => {
                link.protocol.caller = Actor::of_key(key);
                link.end_forbidden_subscriptions();
            }
            Err(error) => link.lose_key(error),
        }
    }

    fn on_token_expired(link: &mut Link) -> bool {
        link.lose_access(None);
        false
    }

    fn subscriber(link: &mut Link) -> Option<Actor> {
        Some(link.protocol.caller.clone())
    }

    fn on_user_changed(link: &mut Link, identity: &Arc<dyn Identity>) {
        link.protocol.caller.renew(identity);
        link.end_forbidden_subscriptions();
    }

    fn on_cluster(link: &mut Link, view: &Arc<ClusterView>) {
        link.protocol.set_view(Arc::clone(view));
        link.check_leadership();
    }

    fn is_administrative(link: &Link) -> bool {
        !link.protocol.is_messaging
    }

    fn withdraw_deliveries(link: &mut Link) {
        // A subscription that continued would have lost the credit of its deliveries.
        link.refuse_subscriptions(&ClusterRefusal::Unavailable(Outcome::NotExecuted));
        link.requeue_unwritten();
    }

    fn close(link: &mut Link) {
        link.access.watched = None;
    }

    fn held_bytes(_link: &Link, open: Option<&Open>) -> usize {
        open.map_or(0, Open::held_bytes)
    }

    fn buffers(link: &Link, open: Option<&Open>) -> Buffers {
        Buffers {
            partial_bytes: Self::held_bytes(link, open),
            unanswered_bytes: link.pending.published_bytes(),
            ..Buffers::default()
        }
    }

    fn status(link: &Link, open: Option<&Open>) -> Status {
        let properties = open.map(|it| it.name.client_properties());
        Status {
            client_properties: properties.unwrap_or_default(),
            ..Status::of_caller(Some(&link.protocol.caller), &link.protocol.vhost.name)
        }
    }

    /// A bound key is revoked with its virtual host, and its client gets that error instead.
    fn vhost<'a>(link: &'a Link, open: Option<&Open>) -> Option<(VhostId, &'a str)> {
        let Self { vhost, caller, .. } = &link.protocol;
        (open.is_some() && caller.bound_vhost().is_none()).then_some((vhost.id, &vhost.name))
    }

    fn assert_invariants(link: &Link, _open: Option<&Open>) {
        link.pending.assert_invariants();
    }
}
