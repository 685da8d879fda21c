//! Faults of links that last, as TCP and the runtime's links pass them on to the members.

use std::collections::BTreeMap;

use tanda_cluster::TrafficClass;
use tanda_model::LinkReport;

use crate::random::Random;

const SEGMENT_BYTES: usize = 1_400;
/// TCP repeats a lost segment after this time, which doubles with each further loss.
const RETRANSMIT_MS: u64 = 200;
/// A link replaces a connection that has made no progress for this long.
const STALL_MS: u64 = 15_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastingFault {
    Blocked,
    /// Full segments are lost.
    LargePackets,
    Loss {
        percent: u64,
    },
    Flapping {
        down_ms: u64,
        period_ms: u64,
    },
}

/// One direction of a link, with a connection for each traffic class.
pub(super) struct FaultyPath {
    fault: LastingFault,
    connections: BTreeMap<TrafficClass, Connection>,
    /// The segments since the last report.
    pub(super) report: LinkReport,
}

#[derive(Default)]
struct Connection {
    /// No packet overtakes an earlier one.
    arrival_ms: u64,
    /// The connection has stalled, and loses all packets until it is replaced.
    replaced_ms: u64,
}

impl LastingFault {
    pub(crate) fn draw(random: &mut Random) -> Self {
        match random.below(7) {
            0 => Self::Blocked,
            1 | 2 => Self::LargePackets,
            3 | 4 => Self::Loss {
                percent: random.between(5, 60),
            },
            _ => {
                let down_ms = random.between(500, 6_000);
                let period_ms = down_ms + random.between(500, 12_000);
                Self::Flapping { down_ms, period_ms }
            }
        }
    }
}

impl FaultyPath {
    pub(super) fn new(fault: LastingFault) -> Self {
        Self {
            fault,
            connections: BTreeMap::new(),
            report: LinkReport::default(),
        }
    }

    /// When a packet arrives; `None` if it is lost.
    pub(super) fn send(
        &mut self,
        now_ms: u64,
        class: TrafficClass,
        bytes: usize,
        random: &mut Random,
    ) -> Option<u64> {
        if (self.connections.get(&class)).is_some_and(|it| now_ms < it.replaced_ms) {
            return None;
        }
        let delay_ms = match self.fault {
            LastingFault::Blocked => return None,
            LastingFault::Flapping { down_ms, period_ms } => {
                return (now_ms % period_ms >= down_ms).then_some(now_ms);
            }
            LastingFault::LargePackets => u64::from(bytes > SEGMENT_BYTES) * STALL_MS,
            LastingFault::Loss { percent } => (0..bytes.div_ceil(SEGMENT_BYTES))
                .map(|_| self.send_segment(percent, random))
                .fold(0, u64::max),
        };
        let connection = self.connections.entry(class).or_default();
        if delay_ms >= STALL_MS {
            connection.replaced_ms = now_ms + STALL_MS;
            return None;
        }
        connection.arrival_ms = connection.arrival_ms.max(now_ms + delay_ms);
        Some(connection.arrival_ms)
    }

    /// Returns the time that the retransmissions take.
    fn send_segment(&mut self, lost_percent: u64, random: &mut Random) -> u64 {
        let mut delay_ms = 0;
        self.report.segments_sent += 1;
        while delay_ms < STALL_MS && random.percent(lost_percent) {
            delay_ms = 2 * delay_ms + RETRANSMIT_MS;
            self.report.segments_sent += 1;
            self.report.segments_lost += 1;
        }
        delay_ms
    }
}
