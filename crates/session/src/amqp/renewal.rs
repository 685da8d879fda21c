//! `connection.update-secret`: an authenticated client presents a new secret.

use tanda_model::{Held, SubscriptionEnd};
use tanda_wire::amqp::{ReplyCode, connection};

use super::consume::Stage;
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use crate::access_token::TokenError;
use crate::lifecycle::OpenState;
use crate::login::{Identity, LoginResult, Permission};

pub(super) fn finish(open: &mut Open, link: &mut Link, answer: LoginResult) -> Result<(), Fault> {
    let refused = || {
        Fault::new(
            ReplyCode::NotAllowed,
            "New secret was refused by one of the backends",
        )
    };
    let is_foreign = |it: &dyn Identity| {
        it.token_expiry().is_some()
            || it
                .bound_vhost()
                .is_some_and(|it| it != link.access.vhost_name)
    };
    match answer {
        answer if link.token_expiry.is_some() => {
            link.renew_token(answer)
                .map_err(|error| match error == TokenError::Unavailable {
                    // Clients reconnect after this code.
                    true => Fault::new(ReplyCode::ConnectionForced, error.reason()),
                    false => refused(),
                })?;
        }
        Ok(identity) if !is_foreign(&*identity) => {
            link.access.identity = identity;
            // The new secret may be another API key.
            link.admit()?;
        }
        // As with RabbitMQ's internal users, the identity stays unchanged.
        Err(_) if link.access.identity.needs_no_renewal() => {}
        Ok(_) | Err(_) => return Err(refused()),
    }
    open.on_permissions_changed(link);
    link.outbound.method(0, connection::UpdateSecretOk {});
    Ok(())
}

pub(super) fn cancel_forbidden_consumers(open: &mut Open, link: &mut Link) {
    for token in open.consumers.by_token.keys().copied().collect::<Vec<_>>() {
        if let Some(consumer) = open.consumers.by_token.get(&token)
            && matches!(consumer.stage, Stage::Starting { .. } | Stage::Live)
            && let Some(channel) = open.channels.peek(consumer.channel)
            && channel.reply_queue.as_deref() != Some(&*consumer.queue)
            && let Err(fault) = link.authorize(Permission::Read, "queue", &consumer.queue)
        {
            // The deliveries in flight would use up a shared prefetch limit for good.
            if consumer.stage == Stage::Live
                && channel.shared_prefetch.is_none()
                && link.protocol.capabilities.consumer_cancel_notify
            {
                link.unsubscribe(token, Held::Keep);
                // The client gets the same `basic.cancel` as for a deleted queue.
                open.on_subscription_ended(link, token, SubscriptionEnd::QueueDeleted);
            } else {
                open.fail_channel(link, consumer.channel, &fault);
            }
        }
    }
}
