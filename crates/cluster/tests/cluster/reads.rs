//! Administrative reads write no log entry, and only the current leader answers them.

use tanda_model::manage::catalog::{SliceDefinitions, SliceHomes, SlicePolicies};
use tanda_model::manage::policy::ListVhostMetadata;
use tanda_model::{AdminCall, AdminRequest, ConnId, Event, GroupRequest, Request, VhostId};

use crate::client::QUEUE;
use crate::net::Net;

fn reads() -> Vec<AdminRequest> {
    let (vhost, name) = (VhostId::DEFAULT, || QUEUE.to_owned());
    vec![
        AdminRequest::ListVhosts,
        AdminRequest::OpenVhost { name: "/".into() },
        AdminRequest::CountVhost { vhost },
        AdminRequest::ListExchanges { vhost },
        AdminRequest::ListBindings { vhost },
        AdminRequest::ListQueues(vhost),
        AdminRequest::ListQueuesOf { vhost },
        AdminRequest::ListApiKeys,
        AdminRequest::ClusterStatus,
        AdminRequest::GetConfig { key: name() },
        AdminRequest::ListConfig { prefix: name() },
        AdminRequest::QueueStats {
            vhost,
            name: name(),
        },
        AdminRequest::InspectQueue {
            vhost,
            name: name(),
        },
        AdminRequest::Explain {
            vhost,
            name: name(),
            message: None,
        },
        AdminRequest::ThrottleStats {
            name: name(),
            top_buckets: 1,
        },
        GroupRequest::ListHomes(vhost).into(),
        GroupRequest::QueuesByGroup.into(),
        GroupRequest::MoveProgress.into(),
        ListVhostMetadata {}.into_request(),
        SlicePolicies { from: 0 }.into_request(),
        SliceHomes { from: 0 }.into_request(),
        SliceDefinitions {
            vhost: None,
            from: 0,
        }
        .into_request(),
    ]
}

fn send_all(net: &mut Net, host: usize) -> Vec<ConnId> {
    let send = |request| net.send(host, |reply| Request::Admin { reply, request });
    reads().into_iter().map(send).collect()
}

#[test]
fn no_read_writes_an_entry_or_waits_for_a_disk() {
    let mut net = Net::formed();
    net.create(0);
    net.assert_converges();
    let last = net.member(0).probe().last_index();
    for is_stalled in [false, true] {
        for host in &mut net.hosts {
            host.is_stalled = is_stalled;
        }
        for host in 0..3 {
            for request in reads() {
                net.admin(host, request.clone());
                assert_eq!(net.member(0).probe().last_index(), last, "{request:?}");
            }
        }
    }
}

#[test]
fn a_leader_without_a_majority_answers_no_read() {
    let mut net = Net::formed();
    net.create(0);
    net.assert_converges();
    net.cut.insert(0);
    for (conn, request) in send_all(&mut net, 0).into_iter().zip(reads()) {
        let answer = net.answer(0, conn);
        assert!(matches!(answer, Event::Unavailable { .. }), "{request:?}");
    }
}

#[test]
fn reads_are_answered_after_their_heartbeats_were_lost() {
    let mut net = Net::formed();
    net.assert_converges();
    net.cut.insert(0);
    let mut conns = send_all(&mut net, 0);
    net.pass(100);
    conns.extend(send_all(&mut net, 0));
    net.pass(100);
    assert!(conns.iter().all(|it| !net.has_answer(0, *it)));
    net.cut.clear();
    for conn in conns {
        assert!(matches!(net.answer(0, conn), Event::Admin { .. }));
    }
    assert_eq!(net.leader(), Some(0));
}
