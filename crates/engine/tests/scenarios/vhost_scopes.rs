//! Bound API keys and the runtime configuration of virtual hosts, in snapshots, logs and copies.

use tanda_model::admin::admin_call::{CreateBoundApiKey, OpenVhost};
use tanda_model::cluster::call::{Call, CallKind, Order};
use tanda_model::cluster::catalog::{Shared, SharedConfig};
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ApiKeyHash, ConfigChange, ConfigRequest, ConfigScope,
    GroupRequest, NewApiKey, ReplyTo, Request, VhostId,
};

use crate::harness::{CONN, Harness};

const VHOST_RECORD: u8 = 22;

/// A broker with a key that is bound to `shop`, and 25 entries in each virtual host.
fn shop() -> (Harness, VhostId) {
    let (mut h, name) = (Harness::new(), || "shop".to_owned());
    h.admin(AdminRequest::CreateVhost { name: name() });
    let opened = h.admin(OpenVhost { name: name() }.into_request());
    let id = OpenVhost::from_reply(opened).unwrap().unwrap();
    let new = Box::new(NewApiKey {
        name: name(),
        expires_at: None,
        is_superadmin: false,
        hash: ApiKeyHash::of(b"secret"),
    });
    h.admin(CreateBoundApiKey { new, vhost: name() }.into_request());
    for (vhost, value) in [(VhostId::DEFAULT, "root"), (id, "shop")] {
        for n in 0..25 {
            let (key, value) = (n.to_string(), value.to_owned());
            h.admin(AdminRequest::VhostConfig(
                vhost,
                ConfigRequest::Set { key, value },
            ));
        }
    }
    (h, id)
}

fn values(h: &mut Harness, vhost: VhostId) -> Vec<String> {
    let prefix = String::new();
    match h.admin(AdminRequest::VhostConfig(
        vhost,
        ConfigRequest::List { prefix },
    )) {
        AdminReply::ConfigList(entries) => entries.into_iter().map(|it| it.1).collect(),
        other => panic!("{other:?}"),
    }
}

fn bindings(h: &mut Harness) -> Vec<Option<VhostId>> {
    let keys = h.engine.pickup().take_api_keys().unwrap();
    keys.iter().map(|it| Some(it.vhost.as_ref()?.id)).collect()
}

#[test]
fn a_snapshot_in_slices_keeps_the_binding_and_every_table() {
    let (mut h, id) = shop();
    h.take_snapshot();
    let key = "7".to_owned();
    h.admin(AdminRequest::VhostConfig(id, ConfigRequest::Unset { key }));
    h.restart(0);
    assert_eq!(bindings(&mut h), [Some(id)]);
    assert_eq!(values(&mut h, id), ["shop"; 24]);
    assert_eq!(values(&mut h, VhostId::DEFAULT), ["root"; 25]);
}

#[test]
fn replay_drops_the_keys_and_entries_of_a_lost_virtual_host() {
    let (mut h, id) = shop();
    let mut records = h.journal.records.clone();
    records.retain(|(_, record)| record[0] != VHOST_RECORD);
    h.restart_from(records, 0);
    assert_eq!(bindings(&mut h), []);
    assert!(values(&mut h, id).is_empty());
}

#[test]
fn a_complete_copy_removes_the_entries_whose_removal_a_group_missed() {
    for (is_complete, expected) in [(false, [25, 25]), (true, [0, 1])] {
        let (mut h, id) = shop();
        let vhosts = vec![(VhostId::DEFAULT, "/".to_owned()), (id, "shop".to_owned())];
        let shared = Box::new(Shared {
            vhosts,
            ..Shared::default()
        });
        let changes = vec![ConfigChange {
            scope: ConfigScope::Vhost(id),
            key: "0".to_owned(),
            value: Some("new".to_owned()),
        }];
        let order = Order::ShareWithConfig(
            shared,
            SharedConfig {
                changes,
                is_complete,
            },
        );
        let request = GroupRequest::Call(Call(CallKind::Order { epoch: 1, order })).into();
        let reply = ReplyTo {
            conn: CONN,
            token: h.token(),
        };
        h.handle(Request::Admin { reply, request });
        h.restart(0);
        assert_eq!(
            [VhostId::DEFAULT, id].map(|it| values(&mut h, it).len()),
            expected
        );
        assert_eq!(values(&mut h, id)[0], "new");
    }
}
