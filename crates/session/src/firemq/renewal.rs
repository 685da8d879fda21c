//! Replaces a connection's token with that of a further `hello`. This extends the protocol.

use tanda_model::Held;
use tanda_wire::firemq::ReplyCode;
use tanda_wire::firemq::session::Hello;

use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use crate::lifecycle::OpenState;
use crate::login::{Login, LoginResult, Permission};

pub(super) fn begin(
    open: &mut Open,
    link: &mut Link,
    rid: u64,
    hello: &Hello<'_>,
) -> Result<(), Fault> {
    if open.renewal.is_some() {
        let text = "a new token is being checked already";
        return Err(Fault::new(ReplyCode::CommandInvalid, text).of(rid));
    }
    open.renewal = Some(rid);
    link.access.login = Some(Login::of_token(hello.auth.pass.as_bytes()));
    Ok(())
}

pub(super) fn finish(open: &mut Open, link: &mut Link, answer: LoginResult) {
    let Some(rid) = open.renewal.take() else {
        return;
    };
    if let Err(error) = link.renew_token(answer) {
        return link.outbound.error(&Fault::refused(error.reason()).of(rid));
    }
    open.on_permissions_changed(link);
    link.outbound.ok(rid);
}

pub(super) fn cancel_forbidden_subscriptions(open: &mut Open, link: &mut Link) {
    let live = open.subs.by_token.iter().filter(|(_, sub)| !sub.is_ending);
    let forbidden = live.filter_map(|(token, sub)| {
        Some((
            *token,
            link.authorize(Permission::Read, "queue", &sub.queue)
                .err()?,
        ))
    });
    for (token, fault) in forbidden.collect::<Vec<_>>() {
        link.unsubscribe(token, Held::Keep);
        open.cancel(link, token, fault);
    }
}
