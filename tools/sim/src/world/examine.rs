//! Checks recovery on copies of a crashed disk, without affecting the run.

use std::collections::BTreeMap;

use tanda_model::{
    AdminReply, AdminRequest, ConnId, Event, MessageId, MessageStatus, Millis, ReplyTo, Request,
    VhostId,
};
use tanda_node::Node;
use tanda_wal::mem_disk::MemDisk;

use crate::coverage::Skippable;
use crate::disk::SimDisk;
use crate::failure::{Check, Violation};
use crate::invariants::{amqp, damage_is_told, one_place, recovers, replay_same};

use super::World;
use super::emptied::{Emptied, empty};

/// Maximum messages looked up.
const SAMPLE_MAX: usize = 40;
/// The same in a cluster, where each lookup takes a commit.
const CLUSTER_SAMPLE_MAX: usize = 8;
/// An offset past every record, so that leases that end at startup have ended in every copy.
const LATER_MS: u64 = 10;
/// Pass limit for a node that only looks up messages.
const PASSES_MAX: usize = 100_000;

/// The location of each message, as reported by its queue and by its dead-letter queue.
pub(crate) type Locations = BTreeMap<u128, [MessageStatus; 2]>;

impl World {
    /// Runs between a crash and the restart.
    pub(super) fn examine(&mut self) -> Check {
        if !self.history.checks.skips(
            Skippable::REPLAY_SAME,
            !self.looks.one_in(3) && !self.interrupts_confirms,
        ) {
            self.open_twice()?;
        }
        if self.looks.one_in(2) {
            self.damage_a_copy()?;
        }
        Ok(())
    }

    /// Checks where the leader of an idle cluster has some of the messages.
    pub(super) fn locate_in_cluster(&mut self) -> Check {
        let mut locations = Locations::new();
        for id in self.sample(CLUSTER_SAMPLE_MAX) {
            let [main, dead_letters] = self.lookups(id)?;
            let replies = [
                self.slow_admin_request(main)?,
                self.slow_admin_request(dead_letters)?,
            ];
            locations.insert(id, replies.map(status_in));
        }
        one_place::when_opened(&self.history, &locations)
    }

    /// The requests that look for a message in its queue and in the dead-letter queue.
    fn lookups(&self, id: u128) -> Result<[AdminRequest; 2], Violation> {
        let queue = &self.history.sent(self.history.message(id)?.tag)?.queue;
        let lookup = |name| AdminRequest::Explain {
            vhost: VhostId::DEFAULT,
            name,
            message: Some(MessageId(id)),
        };
        Ok([queue.clone(), format!("{queue}.dlq")].map(lookup))
    }

    fn open_twice(&mut self) -> Check {
        let ids = self.sample(SAMPLE_MAX);
        let first = copy_of(&self.hosts.operated().disk);
        let second = copy_of(&self.hosts.operated().disk);
        let locations = self.locations_on(&first, &ids)?;
        one_place::when_opened(&self.history, &locations)?;
        replay_same::equal(&locations, &self.locations_on(&second, &ids)?)?;
        // Kill the node during startup and reopen it.
        let again = self.locations_on(&first.kill(), &ids)?;
        replay_same::as_many(&locations, &again)?;
        self.compare_topology(&copy_of(&self.hosts.operated().disk))?;
        self.inspect_settings_on(&self.hosts.operated().disk, self.history.ticks)?;
        self.empty_copies()
    }

    /// Checks that the AMQP queues hold what was confirmed, identically in every copy.
    fn empty_copies(&self) -> Check {
        if !self.history.amqp.exists() {
            return Ok(());
        }
        let first = self.emptied_on(&copy_of(&self.hosts.operated().disk))?;
        amqp::one_moment::when_opened(&self.history.amqp, &self.history.amqp, &first)?;
        let second = self.emptied_on(&copy_of(&self.hosts.operated().disk))?;
        replay_same::equal_amqp(&first, &second)?;
        let third = copy_of(&self.hosts.operated().disk);
        drop(self.opened(&third)?);
        let again = self.emptied_on(&third.kill())?;
        replay_same::as_many_amqp(&self.history.amqp, &first, &again)
    }

    fn emptied_on(&self, disk: &MemDisk) -> Result<Emptied, Violation> {
        let mut node = self.opened(disk)?;
        let now = node.clock_floor().max(self.now).after_ms(LATER_MS);
        empty(&mut node, now)
    }

    /// Flips a bit on a copy of the disk and checks recovery.
    fn damage_a_copy(&mut self) -> Check {
        let copy = copy_of(&self.hosts.operated().disk);
        let names = copy.names();
        let Some(name) = self.looks.pick(&names).cloned() else {
            return Ok(());
        };
        let len = copy.content(&name).map_or(0, |content| content.len());
        let offset = self.looks.index(len);
        let newest = segments(&copy).pop();
        copy.damage(&name, offset);
        let ids = self.sample(SAMPLE_MAX);
        let mut node = match self.hosts.operated().open_copy(&copy, self.now) {
            Ok(node) => node,
            Err(error) => return damage_is_told::on_refused(&error),
        };
        if self
            .history
            .checks
            .skips(Skippable::DAMAGE_IS_TOLD, newest.as_ref() == Some(&name))
        {
            // At the end of the log, damage is indistinguishable from a torn write.
            return Ok(());
        }
        let locations = self.ask(&mut node, &ids)?;
        if node.stats().page_errors > 0 {
            // Pages are read on demand. The error is reported, and the messages of a damaged page
            // cannot be looked up.
            return Ok(());
        }
        damage_is_told::when_opened(&self.history, &locations, &name, offset)
    }

    /// Samples known messages evenly across the run.
    fn sample(&mut self, count_max: usize) -> Vec<u128> {
        let known = self.history.messages.len();
        let step = known.div_ceil(count_max).max(1);
        let from = self.looks.index(step);
        let ids = self.history.messages.keys().copied();
        ids.skip(from).step_by(step).collect()
    }

    fn locations_on(&self, disk: &MemDisk, ids: &[u128]) -> Result<Locations, Violation> {
        let mut node = self.opened(disk)?;
        self.ask(&mut node, ids)
    }

    pub(super) fn opened(&self, disk: &MemDisk) -> Result<Node<SimDisk>, Violation> {
        let opened = self.hosts.operated().open_copy(disk, self.now);
        opened.map_err(|error| Violation {
            invariant: recovers::NAME,
            detail: format!("a copy of the disk does not open: {error}"),
        })
    }

    fn ask(&self, node: &mut Node<SimDisk>, ids: &[u128]) -> Result<Locations, Violation> {
        node.assert_invariants();
        let now = node.clock_floor().max(self.now).after_ms(LATER_MS);
        // Let the node become idle first, or a search could miss messages that move between memory
        // and pages.
        answers(node, now, 0)?;
        let mut asked = Vec::new();
        for id in ids {
            for request in self.lookups(*id)? {
                let token = u32::try_from(asked.len()).unwrap_or(u32::MAX);
                let conn = ConnId(0);
                let reply = ReplyTo { conn, token };
                node.handle(now, Request::Admin { reply, request });
                asked.push(*id);
            }
        }
        let mut locations = Locations::new();
        for (token, place) in answers(node, now, asked.len())? {
            let Some(id) = asked.get(token as usize) else {
                continue;
            };
            let both = locations
                .entry(*id)
                .or_insert([MessageStatus::Unknown, MessageStatus::Unknown]);
            let [main, dead_letters] = both;
            *(if token % 2 == 0 { main } else { dead_letters }) = place;
        }
        Ok(locations)
    }
}

/// Runs the node until it has answered `count` requests and is idle.
pub(super) fn answers(
    node: &mut Node<SimDisk>,
    now: Millis,
    count: usize,
) -> Result<Vec<(u32, MessageStatus)>, Violation> {
    let (mut events, mut found) = (Vec::new(), Vec::new());
    for _ in 0..PASSES_MAX {
        let more = node.run(now);
        if let Some(job) = node.take_flush() {
            node.on_flushed(now, job.run());
        }
        node.drain_released(&mut events);
        for (_, event) in events.drain(..) {
            let Event::Admin { token, reply } = event else {
                continue;
            };
            found.push((token, status_in(*reply)));
        }
        if found.len() == count && !more {
            return Ok(found);
        }
    }
    Err(recovers::stuck("a copy of the disk does not answer"))
}

fn status_in(reply: AdminReply) -> MessageStatus {
    if let AdminReply::Explained(Ok(it)) = reply {
        it.message.unwrap_or(MessageStatus::Unknown)
    } else {
        MessageStatus::Unknown
    }
}

/// Copies the disk's files without its planned faults.
pub(super) fn copy_of(disk: &MemDisk) -> MemDisk {
    let copy = MemDisk::new(1);
    for name in disk.names() {
        if let Some(content) = disk.content(&name) {
            copy.set_content(&name, &content);
        }
    }
    copy
}

/// The files of the log's segments, oldest first.
pub(super) fn segments(disk: &MemDisk) -> Vec<String> {
    const STATE: std::ops::Range<usize> = 10..12;
    const INDEX: std::ops::Range<usize> = 48..56;
    let names = disk.names().into_iter().filter(|it| it.ends_with(".seg"));
    let segments = names.filter_map(|name| {
        let content = disk.content(&name)?;
        let is_segment = content.get(STATE)? == [2, 0];
        let index = content.get(INDEX)?.try_into().ok()?;
        is_segment.then_some((u64::from_le_bytes(index), name))
    });
    segments.collect::<BTreeMap<_, _>>().into_values().collect()
}
