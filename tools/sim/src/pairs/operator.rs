//! Sends the operator's requests.

use tanda_model::admin::admin_call::PurgeQueue;
use tanda_model::manage::browse::{Filter, MessageState, OpenRedrive, RedriveSource, RedriveStep};
use tanda_model::manage::controls::{ControlChange, SetControl};
use tanda_model::manage::messages::{Action, ForgettingPurge, OnMessage, RemovalStep, Selector};
use tanda_model::settings::{Changes, Setting};
use tanda_model::{AdminCall, AdminReply, VhostId};

use super::config::{self, SOURCE};
use super::losses::Losses;
use crate::clients::SCRIPT;
use crate::clients::settings::operator::{Step, unblock};
use crate::clients::settings::requests::redrive_step;
use crate::failure::{Check, Violation};
use crate::faultless::Client;
use crate::history::settings::{FamilyHistory, tag_of};
use crate::invariants::recovers::stuck;
use crate::random::Random;
use crate::settings::{CONTROLLED, Listing, Operation, ordering};

const VHOST: VhostId = VhostId::DEFAULT;

/// Whether a request has had an effect.
type Acted = Result<bool, Violation>;

pub(super) struct Operator<'a, 'b> {
    pub(super) client: &'a mut Client<'b>,
    pub(super) random: &'a mut Random,
    pub(super) history: &'a mut FamilyHistory,
    pub(super) losses: &'a mut Losses,
    pub(super) source: &'a Listing,
}

impl Operator<'_, '_> {
    pub(super) fn configure(&mut self, by_policy: bool) -> Acted {
        let operation = loop {
            let mut operation = self.history.family.draw_change(self.random, SOURCE);
            if self.random.one_in(2) {
                let changes = Changes(ordering(self.random));
                operation = match by_policy {
                    true => Operation::Policy(self.history.family.source_type, changes.values()),
                    false => Operation::Update(changes),
                };
            }
            if matches!(operation, Operation::Policy(..)) == by_policy {
                break operation;
            }
        };
        config::change(self.client, self.history, SOURCE, operation)
    }

    pub(super) fn control(&mut self, change: ControlChange) -> Acted {
        let key = self.random.pick(&CONTROLLED).copied().flatten();
        let reply = self.client.call(SetControl {
            vhost: VHOST,
            name: SOURCE.to_owned(),
            key: key.map(str::to_owned),
            changes: vec![change],
        })?;
        Ok(reply.is_ok())
    }

    pub(super) fn cancel(&mut self) -> Acted {
        let force = self.random.one_in(2);
        match self.random.one_in(2) {
            true => self.on_message(Action::Cancel { force }),
            false => self.on_message(Action::CancelAndForget { force }),
        }
    }

    pub(super) fn on_message(&mut self, action: Action) -> Acted {
        let is_cancel = action != Action::Release;
        let all = self.source.messages.iter();
        let all = Vec::from_iter(all.filter(|it| is_cancel || it.state == MessageState::Delayed));
        let Some(message) = self.random.pick(&all) else {
            return Ok(false);
        };
        let reply = self.client.call(OnMessage {
            vhost: VHOST,
            name: SOURCE.to_owned(),
            selector: Selector::Id(message.id),
            action,
        })?;
        if let Some(tag) = tag_of(message).filter(|_| is_cancel && reply.is_ok()) {
            self.losses.on_finished(tag);
        }
        Ok(reply.is_ok())
    }

    pub(super) fn remove(&mut self) -> Acted {
        let source = self.open(SOURCE.to_owned())?;
        let reply = self.client.call(RemovalStep {
            queue: source.queue,
            positions: self.random.below(source.end)..source.end,
            filter: Filter::default(),
            count: self.random.between(1, 3),
            dry_run: false,
        })?;
        self.losses.removed = reply.map_or(0, |it| it.removed);
        Ok(self.losses.removed > 0)
    }

    /// Also purges the automatic dead-letter queue, so that a pending ordering can take effect.
    pub(super) fn purge(&mut self) -> Acted {
        let name = SOURCE.to_owned();
        let purged = match self.random.one_in(2) {
            true => self.client.call(PurgeQueue { vhost: VHOST, name })?.ok(),
            false => self
                .client
                .call(ForgettingPurge { vhost: VHOST, name })?
                .ok(),
        };
        self.losses.removed = purged.unwrap_or(0);
        if let Some(name) = self.history.family.paired.clone() {
            let reply = self.client.call(PurgeQueue { vhost: VHOST, name })?;
            self.losses.removed += reply.unwrap_or(0);
        }
        Ok(purged > Some(0))
    }

    pub(super) fn redrive(&mut self) -> Acted {
        let mut has_moved = false;
        for name in Vec::from_iter(self.history.family.targets().cloned()) {
            let from = self.open(name)?;
            let step = redrive_step(self.random, &self.history.family, from);
            let progress = RedriveStep::from_reply(self.client.ask(step)?).and_then(Result::ok);
            self.client.note(|| format!("redrives: {progress:?}"));
            has_moved |= progress.is_some_and(|it| !it.moved.is_empty());
        }
        Ok(has_moved)
    }

    /// Moves the queue twice, because it may already be on the first node.
    pub(super) fn move_queue(&mut self) -> Acted {
        // A new leader serves only after its slow read, and this client repeats no request.
        while self.client.broker.is_disk_busy() {
            self.client.pass(100)?;
        }
        let first = self.random.index(3);
        for node in [first, (first + 1) % 3] {
            let Some(to) = self.client.broker.node_id(node) else {
                return Ok(false);
            };
            let reply = self.client.move_queue(SOURCE, to)?;
            if reply != AdminReply::ClusterChanged(Ok(())) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Removes the settings that can hold messages back for good.
    pub(super) fn begin_drain(&mut self) -> Check {
        self.client.broker.disable_script_faults();
        if self.source.effective(Setting::OnEnqueue).is_some() {
            // A parked message waits for another script.
            let script = Changes(vec![(Setting::OnEnqueue, Some(SCRIPT.into()))]);
            config::change(self.client, self.history, SOURCE, Operation::Update(script))?;
        }
        let limits = Changes(vec![(Setting::MaxLength, None)]);
        for name in self.history.family.targets() {
            self.client
                .ask(Operation::Update(limits.clone()).request(name))?;
        }
        Ok(())
    }

    /// Ends the delays that would outlast the run.
    pub(super) fn unblock(&mut self) -> Check {
        for Step::Call(_, request) | Step::Prepare(_, request) in unblock(self.source) {
            self.client.ask(request)?;
        }
        Ok(())
    }

    fn open(&mut self, name: String) -> Result<RedriveSource, Violation> {
        let reply = self.client.call(OpenRedrive { vhost: VHOST, name })?;
        reply.map_err(|it| stuck(&format!("a queue cannot be opened: {it:?}")))
    }
}
