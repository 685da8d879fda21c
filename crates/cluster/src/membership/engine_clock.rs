//! The engine's time relative to this node's clock. A new leader continues the time of the last
//! one, so that leases, delays and throttles do not depend on the clocks agreeing.

use tanda_model::{Millis, NodeRole};

use crate::MemberConfig;
use crate::membership::configuration::ClusterConfiguration;
use crate::network::peers::{Peers, Status};

/// The newest term whose engine time is known, and that time minus this node's clock.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EngineClock(Option<(u32, i64)>);

impl EngineClock {
    pub(crate) const fn set(&mut self, term: u32, offset_ms: i64) {
        self.0 = Some((term, offset_ms));
    }

    pub(crate) fn on_status(&mut self, now: Millis, status: &Status) {
        let Some((term @ 1.., time)) = status.engine_clock else {
            return;
        };
        let Some(sample) = time.0.checked_signed_diff(now.0) else {
            return;
        };
        match self.0 {
            // A delayed status underestimates the time, so keep the highest sample. Lower it by 1
            // ms per status to allow for clock drift.
            Some((known, offset_ms)) if known == term && status.role == NodeRole::Leader => {
                self.set(term, sample.max(offset_ms.saturating_sub(1)));
            }
            Some((known, _)) if known >= term => {}
            Some(_) | None => self.set(term, sample),
        }
    }

    /// `None` until the node has learned the time of a leader.
    pub(crate) fn offset_ms(self) -> Option<i64> {
        self.0.map(|(_, offset_ms)| offset_ms)
    }

    /// The offset for an engine that this node starts; `None` while it is not known yet.
    pub(crate) fn start_offset_ms(
        self,
        config: &MemberConfig,
        peers: &Peers,
        configuration: &ClusterConfiguration,
    ) -> Option<i64> {
        self.offset_ms().or_else(|| match config.group().is_meta() {
            true => agreed_offset_ms(peers, configuration),
            false => config.meta_offset_ms,
        })
    }

    /// The term and the time for a status. Term 0 marks the node's own estimate.
    pub(crate) fn at(self, now: Millis) -> (u32, Millis) {
        let (term, offset_ms) = self.0.unwrap_or_default();
        (term, Millis(now.0.saturating_add_signed(offset_ms)))
    }
}

/// The offset after all nodes have restarted: the lower median of the voters' estimates, so that
/// one wrong clock cannot advance the time. `None` until a majority has reported.
fn agreed_offset_ms(peers: &Peers, configuration: &ClusterConfiguration) -> Option<i64> {
    // Ignore learners: one that has just joined knows only its wall clock.
    let others = configuration
        .voters()
        .filter_map(|id| peers.get(id)?.engine_offset_ms);
    let mut offsets: Vec<_> = others.chain([0]).collect();
    offsets.sort_unstable();
    let median = offsets.get((offsets.len() - 1) / 2).copied();
    median.filter(|_| 2 * offsets.len() > configuration.voters().count())
}

#[cfg(test)]
mod tests {
    use tanda_model::{Membership, NodeId};
    use tanda_node::NodeConfig;

    use super::*;

    #[test]
    fn only_voters_decide_the_time_after_a_restart() {
        let ahead_ms = 3_600_000;
        for (membership, expected_ms) in [(Membership::Learner, 0), (Membership::Voter, ahead_ms)] {
            let info = MemberConfig::new(NodeConfig::new(1), "host".to_owned()).info;
            let mut configuration = ClusterConfiguration::of_founder(1, info.clone());
            configuration.add(2, info.clone(), membership);
            configuration.add(3, info, membership);
            let mut peers = Peers::default();
            peers.on_configuration(Millis(0), &configuration, NodeId(1));
            for id in [NodeId(2), NodeId(3)] {
                peers.on_heard(Millis(0), id).unwrap().engine_offset_ms = Some(ahead_ms);
            }
            assert_eq!(agreed_offset_ms(&peers, &configuration), Some(expected_ms));
        }
    }
}
