//! Users on upgraded HTTP connections.

use std::sync::Arc;

use tanda_wire::fila::config::ListConfig;
use tanda_wire::fila::keys::ListApiKeys;
use tanda_wire::fila::queue_admin::{CreateQueue, DeleteQueue, UpdateQueue};
use tanda_wire::fila::redrive::Redrive;
use tanda_wire::fila::stats::GetStats;
use tanda_wire::fila::{Body, Capabilities};

use super::{Peer, config, handshake};
use crate::login::{Identity, Permission, Role};
use crate::{Actor, Session};

/// Has every permission on the queue `q`.
#[derive(Debug)]
struct User(Role);

impl Identity for User {
    fn name(&self) -> &'static str {
        "anna"
    }

    fn role(&self) -> Role {
        self.0
    }

    fn may_open(&self, _vhost: &str) -> bool {
        true
    }

    fn may(&self, _permission: Permission, _vhost: &str, name: &str) -> bool {
        name == "q"
    }
}

#[track_caller]
fn needs<'a>(lowest: Role, request: &impl Body<'a>) {
    for role in [
        Role::Messaging,
        Role::Management,
        Role::Monitoring,
        Role::Administrator,
    ] {
        let user = Actor::User(Arc::new(User(role)), "/".into());
        let mut peer = Peer::of(Peer::accepted(config()).session.upgraded(user));
        peer.send(&handshake(1, Capabilities::CREDIT_FLOW_CONTROL));
        peer.request();
        peer.call(5, request);
        assert_eq!(peer.requests().is_empty(), role < lowest, "{role:?}");
        let denied = peer.session.take_audit().pop().filter(|it| it.is_denial());
        let denied = denied.and_then(|it| it.user);
        assert_eq!(denied.as_deref(), (role < lowest).then_some("anna"));
    }
}

#[test]
fn a_request_needs_a_permission_and_a_role() {
    needs(Role::Messaging, &DeleteQueue { queue: "q" });
    needs(Role::Administrator, &DeleteQueue { queue: "other" });
    needs(Role::Management, &GetStats { queue: "q" });
    needs(
        Role::Administrator,
        &Redrive {
            dlq_queue: "q",
            ..Redrive::default()
        },
    );
    needs(Role::Administrator, &ListConfig { prefix: "" });
    needs(Role::Administrator, &ListApiKeys {});
}

#[test]
fn only_an_administrator_installs_or_removes_a_script() {
    for (lowest, on_enqueue_script, on_failure_script) in [
        (Role::Messaging, None, None),
        (Role::Administrator, Some("x"), None),
        (Role::Administrator, None, Some("x")),
    ] {
        needs(
            lowest,
            &CreateQueue {
                name: "q",
                on_enqueue_script,
                on_failure_script,
                ..CreateQueue::default()
            },
        );
    }
    for (lowest, on_enqueue_change, on_failure_change) in [
        (Role::Management, 0, 0),
        (Role::Administrator, 1, 0),
        (Role::Administrator, 0, 2),
    ] {
        needs(
            lowest,
            &UpdateQueue {
                queue: "q",
                on_enqueue_change,
                on_failure_change,
                ..UpdateQueue::default()
            },
        );
    }
}
