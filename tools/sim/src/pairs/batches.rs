//! Puts a family's messages into job batches and tracks them, and closes and cancels the batches.

use std::collections::BTreeSet;

use tanda_model::manage::browse::Peeked;
use tanda_model::manage::job_batches::{JobBatchError, JobBatchState};
use tanda_model::report::TRACK_HEADER;
use tanda_model::settings::{Changes, Setting};

use super::config::{self, SOURCE};
use super::factor::{Action, BatchAction};
use super::losses::Losses;
use super::message::Message;
use crate::Canary;
use crate::failure::{Check, Violation};
use crate::faultless::Client;
use crate::history::settings::FamilyHistory;
use crate::job_batches::{Fate, HEADER, Model, Observation, TARGET};
use crate::random::Random;
use crate::settings::Operation;

/// Longer than a run.
const RETENTION_MS: u64 = 1 << 32;

pub(super) struct Batches {
    /// The operator's action since the last check.
    pub(super) action: Option<Action>,
    model: Model,
    /// The lower of the two names for new jobs. No job joins a closed batch, because that batch
    /// could finish at any time.
    first_name: u64,
    random: Random,
    canary: Canary,
}

impl Batches {
    /// `None` if the family has no batches.
    pub(super) fn create(
        client: &mut Client<'_>,
        history: &mut FamilyHistory,
        mut random: Random,
        canary: Canary,
    ) -> Result<Option<Self>, Violation> {
        let update = Operation::Update(Changes(vec![
            (Setting::BatchHeader, Some(HEADER.into())),
            (Setting::BatchRetention, Some(RETENTION_MS.into())),
            (Setting::ResultRetention, Some(1_000_u64.into())),
            (Setting::MaxResults, Some(8_u64.into())),
            (Setting::MaxResultsBytes, Some(64_u64.into())),
        ]));
        let is_drawn = matches!(canary, Canary::None | Canary::UncountedJobs) && random.percent(70);
        if !is_drawn || !config::change(client, history, SOURCE, update)? {
            return Ok(None);
        }
        client.apply(TARGET, &Operation::Create)?;
        Ok(Some(Self {
            action: None,
            model: Model::default(),
            first_name: 0,
            random,
            canary,
        }))
    }

    pub(super) fn assign(&mut self, message: &mut Message) {
        if self.random.percent(85) {
            let name = self.first_name + self.random.below(2);
            message.headers.push((HEADER, name.to_string()));
            (message.headers).push((TRACK_HEADER, message.tag.to_string()));
        }
    }

    pub(super) fn on_stored(&mut self, message: &Message) {
        let omitted = (self.canary == Canary::UncountedJobs).then(|| self.first_name.to_string());
        if let Some(name) = message.header(HEADER).or(omitted) {
            self.model.on_stored(&message.tenant, &name, message.tag);
        }
    }

    /// Sometimes closes or cancels a batch.
    pub(super) fn operate(
        &mut self,
        client: &mut Client<'_>,
        losses: &mut Losses,
    ) -> Result<Option<BatchAction>, Violation> {
        let index = self.random.index(self.model.unfinished().count());
        let Some(batch) = self
            .model
            .unfinished()
            .nth(index)
            .filter(|_| self.random.one_in(5))
        else {
            return Ok(None);
        };
        self.first_name += 2;
        if self.random.percent(60) {
            return Ok(client.call(batch.close())?.ok().map(|_| BatchAction::Close));
        }
        let before = batch.state;
        if client.call(batch.cancel())? == Err(JobBatchError::Finished) {
            batch.undo_cancel(before);
            return Ok(None);
        }
        losses.removed = batch.pending().count() as u64;
        Ok(Some(BatchAction::Cancel))
    }

    pub(super) fn close_all(&mut self, client: &mut Client<'_>) -> Check {
        self.first_name += 2;
        let mut open = self
            .model
            .unfinished()
            .filter(|it| it.state == JobBatchState::Open);
        open.try_for_each(|it| client.call(it.close()).map(drop))
    }

    /// A failed check can be repeated.
    pub(super) fn check(
        &mut self,
        client: &mut Client<'_>,
        queued: &[Peeked],
        dead: &[Peeked],
        completed: &BTreeSet<u64>,
    ) -> Check {
        let departure = |tag, was_pending| match self.action {
            _ if completed.contains(&tag) => vec![Fate::Completed],
            // The job may have reached the dead-letter queue, which the operator purges too.
            Some(Action::Purge) if was_pending => vec![Fate::Removed, Fate::Failed],
            _ if was_pending => vec![Fate::Removed],
            _ => Vec::new(),
        };
        let seen = Observation::read(&mut |it| client.ask(it), queued, dead)?;
        self.model = self.model.check(&seen, &departure)?;
        self.action = None;
        Ok(())
    }
}
