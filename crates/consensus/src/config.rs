//! The timing and the options of `raft`.

use std::ops::Range;

use raft::Config;

use crate::index::BATCH_BYTES;

/// The interval of [`crate::Group::tick`].
pub const TICK_MS: u64 = 100;
const HEARTBEAT_TICKS: usize = 2;
/// A member that has heard its leader within this time votes for no other.
pub(crate) const ELECTION_TICKS: usize = 10;
/// An election starts after this time. It is longer, since members do not tick at the same moment.
pub(crate) const TIMEOUT_TICKS: Range<usize> = 11..18;
/// Unanswered appends to one member.
const INFLIGHT_MAX: usize = 32;

pub(crate) fn raft_config(id: u64, applied: u64) -> Result<Config, String> {
    let config = Config {
        id,
        applied,
        election_tick: ELECTION_TICKS,
        heartbeat_tick: HEARTBEAT_TICKS,
        min_election_tick: TIMEOUT_TICKS.start,
        max_election_tick: TIMEOUT_TICKS.end,
        max_size_per_msg: BATCH_BYTES as u64,
        max_inflight_msgs: INFLIGHT_MAX,
        check_quorum: true,
        pre_vote: true,
        // Followers learn the commit index with the next append or heartbeat.
        skip_bcast_commit: true,
        ..Config::default()
    };
    config.validate().map_err(|error| error.to_string())?;
    Ok(config)
}
