//! `ranking.*`: sets of strings sorted by score.

use super::argument::{Key, Member, Score, TtlMs};
use super::error::RequestError;
use super::table::commands;

commands! {
    /// Sets a member's score.
    RankingAdd<'a> = "ranking.add", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The member.
        must member: Member<'a>,
        /// The score.
        must score: Score,
        /// The TTL in milliseconds, if this creates the key.
        may ttl_ms: TtlMs,
    } -> {
        /// `false` if the member already existed.
        created: Bool,
    }

    /// Removes a member.
    RankingRemove<'a> = "ranking.remove", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The member.
        must member: Member<'a>,
    } -> {
        /// `false` if the member did not exist.
        removed: Bool,
    }

    /// Reads a member's score. Fails with NOT_FOUND if the key or member does not exist.
    RankingScore<'a> = "ranking.score", Read(key) {
        /// The key.
        must key: Key<'a>,
        /// The member.
        must member: Member<'a>,
    } -> {
        /// The score.
        score: Number,
    }

    /// Reads a member's rank. Ranks start at 0 for the lowest score, and ties are ordered by the
    /// members' bytes. Fails with NOT_FOUND if the key or member does not exist.
    RankingRank<'a> = "ranking.rank", Read(key) {
        /// The key.
        must key: Key<'a>,
        /// The member.
        must member: Member<'a>,
        /// Whether to count from the highest score (default false).
        or reverse: bool = false,
    } -> {
        /// The rank.
        rank: U64,
    }

    /// Reads a range of a ranking: by rank with start and stop, or by score with min and max.
    RankingRange<'a> = "ranking.range", Read(key) {
        /// The key.
        must key: Key<'a>,
        /// The first rank, zero-based; negative counts from the end.
        may start: i64,
        /// The last rank, inclusive.
        may stop: i64,
        /// The lowest score.
        may min: Score,
        /// The highest score.
        may max: Score,
        /// Whether to order and rank from the highest score (default false).
        or reverse: bool = false,
        /// The maximum number of members.
        may limit: u64,
    } -> {
        /// An array of `{"member","score"}`.
        members: Object,
    }

    /// Counts the members of a ranking.
    RankingLength<'a> = "ranking.length", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// The number of members.
        length: U64,
    }
}

/// The members that a range selects.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum RankingSpan {
    /// An inclusive range of ranks.
    Places {
        /// The first rank.
        start: i64,
        /// The last rank.
        stop: i64,
    },
    /// An inclusive range of scores.
    Scores {
        /// The lowest score.
        min: f64,
        /// The highest score.
        max: f64,
    },
}

impl RankingRange<'_> {
    /// Returns the selected range.
    ///
    /// # Errors
    /// Fails unless exactly one pair is given: `start` and `stop`, or `min` and `max`.
    pub fn span(&self) -> Result<RankingSpan, RequestError> {
        const WANTED: &str = "given with stop, or replaced by min and max";
        let is_bad = |found: &str| RequestError::out_of_limits(found, WANTED).within("start");
        match ((self.start, self.stop), (self.min, self.max)) {
            ((Some(start), Some(stop)), (None, None)) => Ok(RankingSpan::Places { start, stop }),
            ((None, None), (Some(Score(min)), Some(Score(max)))) => {
                Ok(RankingSpan::Scores { min, max })
            }
            ((None, None), (None, None)) => Err(is_bad("missing, and so are min and max")),
            ((_, None) | (None, _), (None, None)) => Err(is_bad("missing or has no stop")),
            ((None, None), (_, _)) => Err(is_bad("missing, and only one of min and max is given")),
            _ => Err(is_bad("combined with min or max")),
        }
    }
}
