//! The network between the members: it loses, repeats, delays and reorders packets.

use std::collections::BTreeMap;

use bytes::Bytes;
use tanda_cluster::{Packet, TrafficClass};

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
        self.noise = Noise::default();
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
        for _ in 0..=u8::from(random.percent(noise.repeated_percent)) {
            let is_delayed = random.percent(noise.delayed_percent);
            let delay_ms = u64::from(is_delayed) * random.below(noise.delay_ms_max);
            self.sent += 1;
            let receiver = (to, !Packet::group_of(&packet.1).is_meta());
            self.packets
                .insert((receiver, now_ms + delay_ms, self.sent), packet.clone());
        }
    }

    pub(crate) fn is_healthy(&self, now_ms: u64) -> bool {
        self.noise.until_ms <= now_ms && self.cuts.iter().all(|cut| cut.until_ms <= now_ms)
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
