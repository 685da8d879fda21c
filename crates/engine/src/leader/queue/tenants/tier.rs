//! How far the rounds of the keys that compete with each other have advanced.

use tanda_model::Millis;

use super::account::{Account, Estimate, Standing};

/// The most turns that a key can make up for, so that it does not shut others out.
const CREDIT_TURNS: u64 = 32;
/// Turns of very different lengths make the level jump. A key can therefore also make up for what
/// it has missed within at least this time, and at most twice that.
const CREDIT_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct Tier {
    /// The round of the last delivery to a key that nothing has held back.
    pub(super) level: u64,
    /// That round without the estimates of open deliveries, which a settlement can refund.
    pub(super) elapsed_level: u64,
    /// With fairness by time or cost: two recent values of that, and their times.
    recent_levels: [Option<(Millis, u64)>; 2],
    /// The rounds that one job takes, of the last such key that had not just arrived.
    job_rounds: Option<u64>,
    /// Advances with the first jobs of keys, so that a stream of new keys cannot starve an old one.
    arrival_round: u64,
    /// The estimate for a key that has finished no job.
    pub(super) estimate: Estimate,
}

impl Tier {
    pub(super) fn limit_credit(&self, now: Millis, account: &mut Account) {
        let turn = self.job_rounds.max(account.turn()).unwrap_or(0);
        let credit = turn.max(1).saturating_mul(CREDIT_TURNS);
        let recent = self.recent_levels.into_iter().flatten();
        let floor = recent
            .filter(|it| now < it.0.after_ms(2 * CREDIT_MS))
            .fold(self.elapsed_level.saturating_sub(credit), |a, b| a.min(b.1));
        account.advance_to(now, floor);
    }

    pub(super) fn set_standing(&self, account: &mut Account, standing: Standing) {
        if (account.standing, standing) == (Standing::Behind, Standing::Idle) {
            account.idle_level = self.elapsed_level;
        }
        account.standing = standing;
    }

    /// Call when a key can deliver again. It is then behind if it has kept any credit, which may be
    /// only the rest of a turn.
    pub(super) fn resume(&self, now: Millis, account: &mut Account) {
        let idle_level = Some(core::mem::take(&mut account.idle_level)).filter(|it| *it > 0);
        if let Some(credit) = idle_level.and_then(|it| it.checked_sub(account.round(now)))
            && account.standing == Standing::Idle
        {
            account.advance_to(now, self.elapsed_level.saturating_sub(credit));
            account.standing = Standing::Behind;
        }
        if account.standing == Standing::Behind {
            self.limit_credit(now, account);
        }
    }

    /// The level may have risen with the time that has just been refunded to the account.
    pub(super) fn on_abandoned(&mut self, now: Millis, account: &mut Account) {
        self.recent_levels = [None; 2];
        self.limit_credit(now, account);
    }

    pub(super) fn note_level(&mut self, now: Millis) {
        let [_, last] = self.recent_levels;
        if last.is_none_or(|it| now >= it.0.after_ms(CREDIT_MS)) {
            self.recent_levels = [last, Some((now, self.elapsed_level))];
        }
    }

    /// The round at which an idle key starts, if `first` is the key that goes next.
    pub(super) fn start_round(&self, now: Millis, first: Option<&Account>) -> u64 {
        // The level stands still while long jobs occupy all workers.
        let elapsed = first.map_or(0, |it| it.elapsed_round(now, self.level));
        (self.elapsed_level.saturating_add(1))
            .max(self.arrival_round)
            .max(elapsed.saturating_sub(1))
    }

    /// Call when a key's first job ends, which was delivered at `level`. The waiting keys are owed
    /// `rounds` for it, except for those that they have received meanwhile.
    pub(super) fn on_first_job_end(&mut self, level: u64, rounds: u64) {
        self.arrival_round = self.arrival_round.max(level).saturating_add(rounds);
        if let Some(rounds) = self.job_rounds {
            self.set_job_rounds(rounds);
        }
    }

    /// Also limits how long a new key waits for the others.
    pub(super) fn set_job_rounds(&mut self, rounds: u64) {
        self.job_rounds = Some(rounds);
        let credit = rounds.max(1).saturating_mul(CREDIT_TURNS);
        self.arrival_round = self.arrival_round.min(self.level.saturating_add(credit));
    }
}
