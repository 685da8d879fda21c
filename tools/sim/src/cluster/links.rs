//! The network between the members: it loses, repeats, delays and reorders packets.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tanda_cluster::{Packet, TrafficClass};
use tanda_model::LinkReport;

use super::lasting::{FaultyPath, LastingFault};
use crate::random::Random;

/// A host, and whether the packet is for one of its data groups.
type Receiver = (usize, bool);

/// Times are those of [`super::Cluster::elapsed_ms`].
pub(crate) struct Links {
    /// Packets in flight by receiver, arrival time and sequence number.
    packets: BTreeMap<(Receiver, u64, u64), (TrafficClass, Bytes)>,
    sent: u64,
    cuts: Vec<Cut>,
    noise: Noise,
    /// By sender and receiver.
    lasting: BTreeMap<(usize, usize), FaultyPath>,
    /// The directions that report their segments, because they have had a lasting fault.
    reporting: BTreeSet<(usize, usize)>,
    reported_ms: u64,
    random: Random,
}

/// One direction of a link that drops everything, on one traffic class or on all.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cut {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) class: Option<TrafficClass>,
    pub(crate) until_ms: u64,
}

/// Random faults on all links.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Noise {
    pub(crate) lost_percent: u64,
    pub(crate) repeated_percent: u64,
    pub(crate) delayed_percent: u64,
    pub(crate) delay_ms_max: u64,
    pub(crate) until_ms: u64,
}

impl Links {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            packets: BTreeMap::new(),
            sent: 0,
            cuts: Vec::new(),
            noise: Noise::default(),
            lasting: BTreeMap::new(),
            reporting: BTreeSet::new(),
            reported_ms: 0,
            random: Random::stream(seed, "links"),
        }
    }

    pub(crate) fn cut(&mut self, cut: Cut) {
        self.cuts.push(cut);
    }

    pub(crate) const fn disturb(&mut self, noise: Noise) {
        self.noise = noise;
    }

    /// Ends all faults. Delayed packets still arrive late.
    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
        self.lasting.clear();
        self.noise = Noise::default();
    }

    /// Heals the links between these hosts, and keeps the other cuts for good. A cut of one traffic
    /// class then covers all, because a link replaces a single connection that has stalled.
    pub(crate) fn heal_between(&mut self, now_ms: u64, hosts: &[usize]) {
        self.noise = Noise::default();
        for cut in core::mem::take(&mut self.cuts) {
            if cut.until_ms > now_ms && !(hosts.contains(&cut.from) && hosts.contains(&cut.to)) {
                self.impair((cut.from, cut.to), LastingFault::Blocked);
            }
        }
    }

    pub(crate) fn impair(&mut self, path: (usize, usize), fault: LastingFault) {
        self.lasting.insert(path, FaultyPath::new(fault));
        self.reporting.insert(path);
    }

    /// Once a second, the reports with their senders and receivers.
    pub(crate) fn take_reports(&mut self, now_ms: u64) -> Vec<((usize, usize), LinkReport)> {
        if now_ms < self.reported_ms + 1_000 {
            return Vec::new();
        }
        self.reported_ms = now_ms;
        let take = |path: &(usize, usize)| {
            let report = self.lasting.get_mut(path).map(|it| &mut it.report);
            (*path, report.map(core::mem::take).unwrap_or_default())
        };
        self.reporting.iter().map(take).collect()
    }

    /// A process has ended, and with it the connections of its links.
    pub(crate) fn drop_packets_for(&mut self, host: usize) {
        self.packets.retain(|(to, ..), _| to.0 != host);
    }

    pub(crate) fn send(
        &mut self,
        now_ms: u64,
        (from, to): (usize, usize),
        packet: (TrafficClass, Bytes),
    ) {
        self.cuts.retain(|cut| cut.until_ms > now_ms);
        let drops = |cut: &Cut| {
            (cut.from, cut.to) == (from, to) && cut.class.is_none_or(|class| class == packet.0)
        };
        if self.noise.until_ms <= now_ms {
            self.noise = Noise::default();
        }
        let (noise, random) = (self.noise, &mut self.random);
        if self.cuts.iter().any(drops) || random.percent(noise.lost_percent) {
            return;
        }
        let arrival_ms = (self.lasting.get_mut(&(from, to))).map_or(Some(now_ms), |it| {
            it.send(now_ms, packet.0, packet.1.len(), random)
        });
        let Some(arrival_ms) = arrival_ms else {
            return;
        };
        for _ in 0..=u8::from(random.percent(noise.repeated_percent)) {
            let is_delayed = random.percent(noise.delayed_percent);
            let delay_ms = u64::from(is_delayed) * random.below(noise.delay_ms_max);
            self.sent += 1;
            let receiver = (to, !Packet::group_of(&packet.1).is_meta());
            self.packets
                .insert((receiver, arrival_ms + delay_ms, self.sent), packet.clone());
        }
    }

    pub(crate) fn is_healthy(&self, now_ms: u64) -> bool {
        self.lasting.is_empty()
            && self.noise.until_ms <= now_ms
            && self.cuts.iter().all(|cut| cut.until_ms <= now_ms)
    }

    pub(crate) fn has_arrived(&self, now_ms: u64, to: usize) -> bool {
        self.first_arrived(now_ms, (to, false)).is_some()
    }

    /// The next packet that has arrived for a host's member of the meta group.
    pub(crate) fn receive(&mut self, now_ms: u64, to: usize) -> Option<(TrafficClass, Bytes)> {
        self.packets
            .remove(&self.first_arrived(now_ms, (to, false))?)
    }

    /// The next packet that has arrived for one of a host's data groups.
    pub(crate) fn receive_for_groups(
        &mut self,
        now_ms: u64,
        to: usize,
    ) -> Option<(TrafficClass, Bytes)> {
        self.packets
            .remove(&self.first_arrived(now_ms, (to, true))?)
    }

    fn first_arrived(&self, now_ms: u64, to: Receiver) -> Option<(Receiver, u64, u64)> {
        let (key, _) = self.packets.range((to, 0, 0)..).next()?;
        (key.0 == to && key.1 <= now_ms).then_some(*key)
    }
}
