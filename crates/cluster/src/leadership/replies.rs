//! Recognizes the engine's replies that the leader must act on before it passes them on.

use tanda_model::manage::{self, quotas};
use tanda_model::{AdminReply, ClusterChange, Event, GroupReply};

/// The leader change that the engine requests in place of a queue move, with the request's token.
pub(super) fn group_move(event: &Event) -> Option<(u32, ClusterChange)> {
    if let Event::Admin { token, reply } = event
        && let AdminReply::Group(reply) = &**reply
        && let GroupReply::MoveGroup(group, node) = **reply
    {
        return Some((
            *token,
            match group.is_meta() {
                true => ClusterChange::MoveLeader(node),
                false => ClusterChange::MoveGroup(group, node),
            },
        ));
    }
    None
}

pub(super) fn may_change_tables(event: &Event) -> bool {
    use AdminReply::{AclSet, ApiKeyCreated, ApiKeyRevoked, Bootstrapped, User, VhostDeleted};

    let Event::Admin { reply, .. } = event else {
        return false;
    };
    let is_key = matches!(
        **reply,
        ApiKeyCreated(_) | Bootstrapped(_) | ApiKeyRevoked(_) | AclSet(_)
    );
    let is_quota = matches!(&**reply, AdminReply::Manage(it)
        if matches!(**it, manage::Reply::Quotas(quotas::Reply::ChangeQuota(_))));
    is_key || is_quota || matches!(**reply, User(_) | VhostDeleted(_))
}
