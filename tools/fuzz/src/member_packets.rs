//! Damages the packets between two members while they form a cluster, serve a client through the
//! follower, and move the leadership. A member may stop, but must not panic.
//!
//! Each four bytes of input are one change: the number of packets to leave alone, an offset of two
//! bytes, and the bits to flip there. If those are 0, the packet ends at the offset.

use std::sync::Arc;

use tanda_cluster::{Member, MemberConfig};
use tanda_model::{
    AdminRequest, ClusterChange, ConnId, ConnLimits, ConnRequest, GetSpec, Millis, NodeId,
    PublishBatch, PublishItem, PublishTarget, QueueRequest, QueueSpec, ReplyTo, Request, Span,
    Take,
};
use tanda_node::NodeConfig;
use tanda_wal::mem_disk::MemDisk;

const STEPS: u64 = 40;
const STEP_MS: u64 = 50;
const CONN: ConnId = ConnId(1);

/// Runs one input.
///
/// # Panics
/// If a member panics, or undamaged packets leave a request unanswered.
pub fn run(input: &[u8]) {
    let mut changes = Changes {
        left: input.as_chunks().0,
        skipped: 0,
    };
    let (Some(mut first), Some(mut second)) = (member(1), member(2)) else {
        unreachable!("an empty directory opens");
    };
    let mut events = Vec::new();
    for step in 0..STEPS {
        let now = Millis(1_000_000 + step * STEP_MS);
        if let Some(request) = request(step) {
            second.on_request(now, request);
        }
        for _ in 0..3 {
            turn(now, &mut first, &mut second, &mut changes);
            first.drain_released(&mut events);
            turn(now, &mut second, &mut first, &mut changes);
            second.drain_released(&mut events);
        }
    }
    if input.len() < 4 {
        assert!(second.view().is_leader() && events.len() == 4, "{events:?}");
    }
}

struct Changes<'a> {
    left: &'a [[u8; 4]],
    skipped: u8,
}

impl Changes<'_> {
    fn apply(&mut self, packet: &mut Vec<u8>) {
        while let Some((&[skip, high, low, bits], rest)) = self.left.split_first() {
            if self.skipped < skip {
                self.skipped += 1;
                return;
            }
            (self.left, self.skipped) = (rest, 0);
            let at = usize::from(u16::from_be_bytes([high, low])) % packet.len().max(1);
            match packet.get_mut(at) {
                Some(byte) if bits != 0 => *byte ^= bits,
                Some(_) | None => packet.truncate(at),
            }
        }
    }
}

fn member(number: u8) -> Option<Member<MemDisk>> {
    let node = NodeConfig {
        log: tanda_wal::Config::small(number.into(), 0),
        ..NodeConfig::new(number.into())
    };
    let mut config = MemberConfig::new(node, number.to_string());
    (config.init, config.seed) = (number == 1, number.into());
    config.join = vec!["1".to_owned()];
    let disk = Arc::new(MemDisk::new(number.into()));
    Member::open(disk, config, Millis(0), &mut |_| ()).ok()
}

fn turn(
    now: Millis,
    own: &mut Member<MemDisk>,
    other: &mut Member<MemDisk>,
    changes: &mut Changes<'_>,
) {
    while let Some(request) = own.next_request() {
        own.handle(now, request);
    }
    let _more = own.run(now);
    if let Some(job) = own.take_flush() {
        own.on_flushed(now, job.run());
    }
    if let Some(job) = own.take_background() {
        own.on_background(now, job.run());
    }
    let mut packets = Vec::new();
    own.drain_packets(&mut packets);
    for packet in packets {
        let mut bytes = packet.bytes.to_vec();
        changes.apply(&mut bytes);
        other.on_packet(now, bytes.into());
    }
}

fn request(step: u64) -> Option<Request> {
    let reply = ReplyTo {
        conn: CONN,
        token: u32::try_from(step).ok()?,
    };
    let admin = |request| Request::Admin { reply, request };
    let limits = ConnLimits {
        outbound_bytes_max: 1 << 20,
        subscriptions_max: 1,
    };
    Some(match step {
        0 => Request::Conn(CONN, ConnRequest::Connect(limits)),
        1 => admin(AdminRequest::CreateQueue(Box::new(QueueSpec {
            name: "q".to_owned(),
            ..QueueSpec::default()
        }))),
        20 => Request::Queue(reply, QueueRequest::Publish(one_message())),
        22 => {
            let take = Take::Leased {
                max: 1,
                lease_ms: Some(100),
                wait_ms: 0,
            };
            let spec = GetSpec {
                queue: "q".to_owned(),
                take,
                ..GetSpec::default()
            };
            Request::Queue(reply, QueueRequest::Get(spec))
        }
        26 => admin(AdminRequest::ChangeCluster(ClusterChange::Drain(NodeId(1)))),
        _ => return None,
    })
}

fn one_message() -> PublishBatch {
    let item = PublishItem {
        target: PublishTarget::Name(Span { start: 0, len: 1 }),
        content: Span { start: 1, len: 7 },
        ..PublishItem::default()
    };
    PublishBatch {
        items: vec![item],
        data: b"q\0\0\0\0\0\x01x".to_vec().into(),
        ..PublishBatch::default()
    }
}
