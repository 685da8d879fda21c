//! Reclaim and compaction on followers, and across changes of role.

use tanda_model::OwnState;
use tanda_node::CompactionStage;

use crate::net::Net;

const DELAY_MS: u64 = 30_000;
/// The number of the message that is erased.
const GONE: u32 = 0x5ec2_e75e;

/// Hosts with 20 delayed messages, scattered among consumed ones.
fn with_survivors() -> Net {
    let mut net = Net::formed();
    net.create(0);
    for number in 0..20 {
        net.publish_delayed(0, number..number + 1, DELAY_MS);
        net.publish(0, 100..200);
        assert_eq!(net.consume(0).len(), 100);
    }
    net.publish(0, GONE..GONE + 1);
    net
}

fn begin(net: &mut Net, host: usize) {
    let now = net.time_of(host);
    net.member(host).maintenance().begin_compaction(now);
}

fn stage(net: &mut Net, host: usize) -> CompactionStage {
    net.member(host)
        .maintenance()
        .compaction()
        .unwrap()
        .unwrap()
        .stage
}

fn is_marked(net: &Net, host: usize) -> bool {
    let disk = &net.hosts[host].disk;
    !disk.names_containing(&GONE.to_be_bytes()).is_empty()
}

fn assert_erased_and_complete(mut net: Net) {
    net.until(|net| (0..3).all(|host| stage(net, host) == CompactionStage::Done));
    assert!((0..3).all(|host| !is_marked(&net, host)));
    (0..3).for_each(|host| net.crash(host));
    (0..3).for_each(|host| net.start(host));
    net.until_healthy();
    net.assert_converges();
    net.pass(DELAY_MS);
    net.assert_holds(0, 0..20);
}

#[test]
fn followers_reclaim_the_space_around_scattered_messages() {
    let mut net = with_survivors();
    net.pass(5_000);
    for host in 0..3 {
        let stats = net.member(host).stats();
        let dead = stats.pinned.file_bytes - stats.pinned.live_bytes;
        assert!(
            stats.copied.messages >= 15 && dead < 3 * (64 << 10),
            "{stats:?}"
        );
    }
    net.assert_converges();
}

#[test]
fn a_follower_first_applies_the_removals_that_it_has_missed() {
    let mut net = with_survivors();
    net.until(|net| is_marked(net, 2));
    net.cut.insert(2);
    assert_eq!(net.consume(0), [GONE]);
    (0..3).for_each(|host| begin(&mut net, host));
    net.pass(10_000);
    assert_eq!(stage(&mut net, 2), CompactionStage::Starting);
    net.cut.clear();
    assert_erased_and_complete(net);
}

#[test]
fn a_compaction_survives_a_change_of_leader() {
    for after_ms in [0, 400, 1_200] {
        let mut net = with_survivors();
        assert_eq!(net.consume(0), [GONE]);
        (0..3).for_each(|host| begin(&mut net, host));
        net.pass(after_ms);
        net.move_leader(1);
        assert_erased_and_complete(net);
    }
}

#[test]
fn a_replica_that_moves_to_another_node_fails_no_compaction() {
    let mut net = Net::new(4);
    for host in &mut net.hosts {
        host.config.info.shards = 1;
    }
    (0..3).for_each(|host| net.start(host));
    net.pass(5_000);
    net.start(3);
    net.until(|net| {
        let now = net.now;
        let mut has_moved = false;
        for member in net.hosts.iter_mut().flat_map(|it| it.replicas.values_mut()) {
            let status = member.maintenance().compaction().transpose().unwrap();
            if matches!(member.view().own_state, OwnState::Stopped(_)) {
                assert_eq!(status.unwrap().stage, CompactionStage::Erasing);
                has_moved = true;
            }
            member.maintenance().begin_compaction(now);
        }
        has_moved
    });
}
