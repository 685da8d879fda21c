//! The meta group tells nodes where queues are.

use tanda_model::{
    AdminReply, AdminRequest, CALLS, EngineConfig, Event, GroupHint, GroupId, GroupReply,
    GroupRequest, NodeId, Output, QueueKey, QueueSpec, ReplyTo, Request, VhostId,
};

use crate::harness::{CONN, Harness, build};

pub(super) const DATA: GroupId = GroupId(1);

pub(super) fn engine(group: GroupId) -> Harness {
    Harness::with_config(EngineConfig {
        is_replicated: true,
        has_groups: true,
        group,
        ..EngineConfig::default()
    })
}

fn handle(h: &mut Harness, reply: ReplyTo, request: AdminRequest) -> Vec<Output> {
    let mut out = h.handle(Request::Admin { reply, request });
    out.extend(h.run());
    out
}

fn of_group(reply: AdminReply) -> GroupReply {
    let AdminReply::Group(reply) = reply else {
        panic!("{reply:?}");
    };
    *reply
}

/// Returns whether the meta group answers at once. Without `data`, its calls fail.
pub(super) fn is_answered(
    meta: &mut Harness,
    mut data: Option<&mut Harness>,
    request: AdminRequest,
) -> bool {
    let mut out = handle(meta, build::reply_to(CONN, 0), request);
    while let Some(at) = out.iter().position(|it| it.conn == CALLS) {
        if let Event::Admin { token, reply } = out.remove(at).event
            && let GroupReply::Call(_, call) = of_group(*reply)
        {
            let answer = data
                .as_mut()
                .map(|it| it.admin(GroupRequest::Call(call).into()));
            let result = if let Some(GroupReply::Return(it)) = answer.map(of_group) {
                Some(it)
            } else {
                None
            };
            out.extend(handle(
                meta,
                ReplyTo { conn: CALLS, token },
                GroupRequest::Return(result).into(),
            ));
        }
    }
    !out.is_empty()
}

#[test]
fn a_lookup_after_a_refusal_pauses_only_if_the_group_is_unreachable() {
    let (mut meta, mut data) = (engine(GroupId::META), engine(DATA));
    let hint = GroupHint {
        group: DATA,
        leader: Some(NodeId(1)),
        is_open: true,
    };
    meta.engine.set_groups(meta.now, vec![hint], false);
    let spec = Box::new(QueueSpec {
        name: "q".to_owned(),
        ..QueueSpec::default()
    });
    assert!(is_answered(
        &mut meta,
        Some(&mut data),
        AdminRequest::CreateQueue(spec)
    ));
    let key = QueueKey::Name(VhostId::DEFAULT, "q".into());
    let lookup = || GroupRequest::Locate(vec![(key.clone(), Some(DATA))]).into();
    for _ in 0..2 {
        assert!(is_answered(&mut meta, Some(&mut data), lookup()));
        assert!(!is_answered(&mut meta, None, lookup()));
        assert!(meta.advance(100).iter().any(|it| it.conn == CONN));
    }
}

#[test]
fn a_declaration_waits_for_a_slow_group_while_it_has_a_leader() {
    for (leader, wait_ms) in [(Some(NodeId(1)), 60_000), (None, 5_000)] {
        let mut meta = engine(GroupId::META);
        let hint = |leader| GroupHint {
            group: DATA,
            leader,
            is_open: true,
        };
        (meta.engine).set_groups(meta.now, vec![hint(Some(NodeId(1)))], false);
        let spec = Box::new(QueueSpec {
            name: "q".to_owned(),
            ..QueueSpec::default()
        });
        let request = AdminRequest::CreateQueue(spec);
        assert!(!is_answered(&mut meta, None, request));
        meta.engine.set_groups(meta.now, vec![hint(leader)], false);
        let fails = |_: &u64| meta.advance(1_000).iter().any(|it| it.conn == CONN);
        assert_eq!((1_000..70_000).step_by(1_000).find(fails), Some(wait_ms));
    }
}
