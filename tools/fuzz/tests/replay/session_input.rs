//! The replies and API keys that `session_input` generates.

use std::collections::BTreeSet;

use tanda_fuzz::script::Script;
use tanda_fuzz::session_input::START;
use tanda_fuzz::session_input::admin_replies::{FITTING, any, to};
use tanda_fuzz::session_input::keys::tables;
use tanda_model::{AdminReply, AdminRequest, Millis};

/// The index of the reply's kind. The exhaustive match forces new kinds to be added.
fn place(reply: &AdminReply) -> u8 {
    match reply {
        AdminReply::Created(_) => 0,
        AdminReply::Updated(_) => 1,
        AdminReply::ScriptsChecked(_) => 2,
        AdminReply::Deleted(_) => 3,
        AdminReply::Purged(_) => 4,
        AdminReply::Throttle(_) => 5,
        AdminReply::ThrottleBucket(_) => 6,
        AdminReply::Stats(_) => 7,
        AdminReply::Inspected(_) => 8,
        AdminReply::Queues(_) => 9,
        AdminReply::Redriven(_) => 10,
        AdminReply::ConfigSet(_) => 11,
        AdminReply::Config(_) => 12,
        AdminReply::ConfigList(_) => 13,
        AdminReply::RebalancingSet => 14,
        AdminReply::ClusterStatus(_) | AdminReply::ClusterChanged(_) => 15,
        AdminReply::Explained(_) => 16,
        AdminReply::ApiKeyCreated(_) => 17,
        AdminReply::Bootstrapped(_) => 18,
        AdminReply::ApiKeyRevoked(_) => 19,
        AdminReply::ApiKeys(_) => 20,
        AdminReply::AclSet(_) => 21,
        AdminReply::Acl(_) => 22,
        AdminReply::Vhost(_)
        | AdminReply::VhostChanged(_)
        | AdminReply::VhostDeleted(_)
        | AdminReply::Vhosts(_)
        | AdminReply::ExchangeDeclared(_)
        | AdminReply::ExchangeDeleted(_)
        | AdminReply::Bound(_)
        | AdminReply::Unbound(_)
        | AdminReply::Exchanges(_)
        | AdminReply::Bindings(_)
        | AdminReply::Channels(_)
        | AdminReply::Manage(_)
        | AdminReply::Group(_)
        | AdminReply::VhostCounts(_)
        | AdminReply::QueuesOf(_)
        | AdminReply::QueueDeclared(_)
        | AdminReply::QueueRemoved(_)
        | AdminReply::QueuePurged(_) => 23,
        AdminReply::User(_) => 24,
    }
}

#[test]
fn every_kind_of_answer_is_drawn() {
    let kinds = (0..=u8::MAX).map(|byte| place(&any(&mut Script::new(&[byte]))));
    let drawn: BTreeSet<u8> = kinds.collect();
    assert_eq!(drawn, (0..25).collect());
}

#[test]
fn an_answer_fits_its_request_mostly() {
    let request = AdminRequest::ListApiKeys;
    let fits = |byte: &u8| place(&to(&mut Script::new(&[*byte]), &request)) == 20;
    assert_eq!((FITTING..=u8::MAX).filter(fits).count(), 192);
    assert!((0..FITTING).filter(fits).count() < 4);
}

#[test]
fn keys_come_and_go() {
    let knows = |name: &str, at: Millis| -> Vec<bool> {
        let tables = tables().iter();
        tables
            .map(|table| table.authenticate(Some(name.as_bytes()), at).is_ok())
            .collect()
    };
    assert_eq!(knows("root", START), [false, true, true, true, false]);
    assert_eq!(knows("some", START), [false, true, true, false, false]);
    assert_eq!(knows("late", START), [false, true, true, true, true]);
    assert_eq!(knows("late", START.after_ms(60_000)), [false; 5]);
}
