//! The pause and the phases with which a backup saves all groups as of one moment.

use tanda_cluster::{BackupOwner, BackupPhase};
use tanda_model::{
    AdminRequest, ClusterChange, Event, GroupReply, GroupRequest, QueueEvent, QueueRequest, Request,
};
use tanda_node::BackupRefused;

use crate::client::{QUEUE, batch};
use crate::net::Net;

fn is_paused(net: &mut Net, request: GroupRequest) -> bool {
    net.admin(0, request.into()) == GroupReply::EventsPaused(true).into()
}

/// Returns whether the phase has supplied the source.
fn run(net: &mut Net, owner: &BackupOwner, phase: BackupPhase) -> Result<bool, BackupRefused> {
    net.member(2).maintenance().begin_backup(owner, phase)?;
    let mut result = None;
    net.until(|net| {
        result = net.member(2).maintenance().take_backup();
        result.is_some()
    });
    result.unwrap().map(|it| it.is_some())
}

#[test]
fn a_pause_delays_confirms_and_counts_only_if_it_has_lasted_in_every_group() {
    for interruption in ["none", "timeout", "handover"] {
        let mut net = Net::with_groups(3);
        net.create(0);
        net.move_queue(QUEUE, 1);
        assert!(is_paused(&mut net, GroupRequest::PauseEvents(1)));
        assert!(!is_paused(&mut net, GroupRequest::PauseEvents(2)));
        assert!(!is_paused(&mut net, GroupRequest::ResumeEvents(2)));
        let publish = QueueRequest::Publish(batch(0..1, 0));
        let conn = net.send(2, |reply| Request::Queue(reply, publish));
        net.pass(500);
        assert!(!net.has_answer(2, conn));
        if interruption == "handover" {
            let now = net.now;
            let replicas = net.hosts[1].replicas.values_mut();
            replicas.for_each(|it| it.begin_leaving(now));
        }
        net.pass(if interruption == "timeout" {
            1_600
        } else {
            700
        });
        let has_lasted = interruption == "none";
        assert_eq!(net.has_answer(2, conn), !has_lasted, "{interruption}");
        assert_eq!(
            is_paused(&mut net, GroupRequest::ResumeEvents(1)),
            has_lasted
        );
        let answer = net.answer(2, conn);
        assert!(matches!(answer, Event::Queue(_, QueueEvent::Published(_))));
    }
}

#[test]
fn a_drain_waits_for_a_pause_and_fails_no_change_that_needs_the_paused_groups() {
    for resume_ms in [300, 1_500] {
        let mut net = Net::with_groups(3);
        let leader = net.leader().unwrap();
        assert!(is_paused(&mut net, GroupRequest::PauseEvents(1)));
        let (key, value) = ("key".to_owned(), "value".to_owned());
        let drain = AdminRequest::ChangeCluster(ClusterChange::Drain(net.id(leader)));
        let conns = [AdminRequest::SetConfig { key, value }, drain]
            .map(|request| net.send(leader, |reply| Request::Admin { reply, request }));
        net.pass(resume_ms);
        assert!(is_paused(&mut net, GroupRequest::ResumeEvents(1)));
        for conn in conns {
            let answer = net.answer(leader, conn);
            assert!(matches!(answer, Event::Admin { .. }), "{answer:?}");
        }
        assert_ne!(net.leader(), Some(leader));
    }
}

#[test]
fn only_its_owner_continues_a_backup_and_an_abandoned_one_ends() {
    use BackupPhase::{Cut, Reserve, Whole, Write};

    let mut net = Net::formed();
    net.create(0);
    let other = BackupOwner::default();
    for phases in [&[Reserve][..], &[Reserve, Cut], &[Reserve, Cut, Write]] {
        let owner = BackupOwner::default();
        for &phase in phases {
            net.publish(0, 0..100);
            assert_eq!(run(&mut net, &owner, phase), Ok(phase == Write));
            for next in [Cut, Write] {
                assert_eq!(run(&mut net, &other, next), Err(BackupRefused::Interrupted));
            }
            if phase != Write {
                assert_eq!(run(&mut net, &other, Whole), Err(BackupRefused::Busy));
            }
        }
        drop(owner);
        assert!(net.member(2).maintenance().take_backup().is_none());
    }
    net.assert_converges();
}
