//! Dispatches calls between groups, and their results.

use tanda_model::cluster::call::{Call, CallKind, Order, Return, ReturnKind};
use tanda_model::cluster::copy::{CopyChunk, CopyRequest};
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::dead_letter::letter::Letter;
use tanda_model::dead_letter::relay::{LetterBatch, RouteVersion};
use tanda_model::{CALLS, GroupHint, GroupId, GroupReply, GroupRequest, Millis, ReplyTo};

use super::Engine;
use crate::leader::admin::vhost_deletion::VhostSlice;
use crate::leader::context::Cx;
use crate::leader::groups::calls::CallPurpose;
use crate::leader::groups::dead_letters::orphans;
use crate::leader::groups::moves::balance::Balancer;
use crate::leader::groups::moves::copy::source::ChunkOrder;
use crate::leader::groups::moves::frozen::{FreezeCheck, Freezer};
use crate::leader::groups::moves::import::Importer;
use crate::leader::groups::moves::table::LocalStep;
use crate::throttle::groups::handover::{Delegator, Owner};

impl Engine {
    /// Tells the meta group's engine about the data groups. Queues move between them by themselves
    /// only while `may_balance`.
    pub fn set_groups(&mut self, now: Millis, hints: Vec<GroupHint>, may_balance: bool) {
        let has_changed = self.directory.hints != hints;
        self.moves.on_hints(now, may_balance, has_changed);
        if has_changed {
            self.sharing.on_hints(&self.directory.hints, &hints);
            self.directory.hints = hints;
        }
    }

    pub(super) fn on_group_request(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: GroupRequest) {
        let reply = match request {
            GroupRequest::Locate(keys) => return locator!(self).locate(cx, to, keys),
            GroupRequest::Move {
                vhost,
                name,
                to: node,
            } => return mover!(self).on_move(cx, to, (vhost, &name), node),
            GroupRequest::ListHomes(vhost) => {
                GroupReply::Homes(locator!(self).groups_of_queues(vhost))
            }
            GroupRequest::QueuesByGroup => GroupReply::QueuesByGroup(
                Balancer::new(&self.core, &self.directory, &mut self.moves).queues_by_group(),
            ),
            GroupRequest::MoveProgress => GroupReply::MoveProgress(
                Balancer::new(&self.core, &self.directory, &mut self.moves).move_progress(),
            ),
            GroupRequest::Hold(is_held) => GroupReply::Held(
                mover!(self)
                    .hold_moves(cx.now, is_held)
                    .filter(|_| self.relays.is_idle()),
            ),
            GroupRequest::Call(Call(call)) => match self.on_call(cx, to, call) {
                Some(result) => GroupReply::Return(Return(result)),
                None => return,
            },
            GroupRequest::Return(result) if to.conn == CALLS => {
                return self.on_return(cx, to.token, result.map(|it| it.0));
            }
            GroupRequest::Return(_) => return,
            GroupRequest::RenewGraces(consumers) => {
                let renew = |it| graces!(self).renew_grace(it, cx.now);
                GroupReply::Served(consumers.iter().filter_map(renew).collect())
            }
            // Only a cluster can pause events, and it answers these requests itself.
            GroupRequest::PauseEvents(_) | GroupRequest::ResumeEvents(_) => return,
            // The cluster holds the reply.
            GroupRequest::AwaitRoutes => GroupReply::RoutesCurrent,
            GroupRequest::AwaitDeletion(key, group) => {
                return locator!(self).await_deletion(cx, to, &key, group);
            }
            GroupRequest::CountRouted(reports) => {
                for (exchange, report) in &reports {
                    let topology = self.core.topology();
                    self.routes
                        .traffic
                        .add_report(topology, *exchange, report, cx.now);
                    self.core.change().metrics_mut().on_routed_elsewhere(report);
                }
                GroupReply::Counted
            }
            GroupRequest::ResumeGraces(graces) => {
                let serves_at = cx.now.after_ms(self.core.config().start_ms);
                return graces!(self).resume_graces(graces, serves_at);
            }
        };
        cx.answer(to, reply.into());
    }

    /// `None` if the answer follows later.
    fn on_call(&mut self, cx: &mut Cx<'_>, to: ReplyTo, call: CallKind) -> Option<ReturnKind> {
        match call {
            CallKind::Order { epoch, order } => self.on_order(cx, to, epoch, order),
            CallKind::ArriveBatch(batch) => {
                Some(ReturnKind::Outcomes(arrivals!(self).arrive(cx, *batch)))
            }
            // A backup may have read the source already, and then needs the receipts.
            CallKind::CheckReceipts(..) if cx.now < self.moves.held_until => Some(ReturnKind::Busy),
            CallKind::CheckReceipts(source, positions) => {
                Some(receipt_checker!(self).answer(source, &positions))
            }
            CallKind::Deleted(id) => {
                let stale = locator!(self).stale_entry(id);
                self.delete_queues(cx, stale);
                Some(ReturnKind::Done)
            }
            CallKind::RelayBatch(batch) => {
                self.relay(cx, to, *batch, None);
                None
            }
            CallKind::RelayIfUnchanged(batch, known) => {
                self.relay(cx, to, *batch, Some(known));
                None
            }
            CallKind::Settings(report) => Some(updater!(self).on_report(cx, report)),
            CallKind::RenewLease { group, is_applying } => {
                sharer!(self).on_lease_request(cx, to, group, is_applying);
                None
            }
            CallKind::TenantGrants(request, costs) | CallKind::MixedGrants(request, costs, _) => {
                Some(Delegator(throttle_calls!(self).granting(cx)).on_request(*request, &costs))
            }
            // The group then asks for tokens.
            CallKind::Allotments(_) => Some(ReturnKind::Busy),
        }
    }

    fn on_return(&mut self, cx: &mut Cx<'_>, ticket: u32, mut result: Option<ReturnKind>) {
        let Some((group, purpose)) = self.calls.finish(ticket, &mut result) else {
            return;
        };
        match purpose {
            CallPurpose::Notice => {}
            CallPurpose::Create(id) | CallPurpose::Activate(id) => {
                let stale = locator!(self).on_placed(cx, id, result);
                self.delete_queues(cx, stale);
            }
            CallPurpose::Check(id) => {
                let stale = locator!(self).on_queue_checked(cx, id, group, result);
                self.delete_queues(cx, stale);
            }
            CallPurpose::Export(id) => mover!(self).on_exported(cx, id, result),
            CallPurpose::Import(id) => mover!(self).on_imported(cx, id, result),
            CallPurpose::Share(version) => sharer!(self).on_shared(cx, group, version, result),
            CallPurpose::Lease(asked_at) if result == Some(ReturnKind::Lease(true)) => {
                let was_suspended = self.core.is_suspended(cx.now);
                self.core.change().policy_lease_mut().on_granted(asked_at);
                if was_suspended {
                    // No client could use a queue meanwhile.
                    self.conditions().on_serving(cx.now);
                }
            }
            CallPurpose::Lease(_) => self.core.change().policy_lease_mut().on_refused(cx.now),
            CallPurpose::Settings => self.sharing.reports.on_result(cx.now, result),
            CallPurpose::Survey => sharer!(self).on_surveyed(cx, group, result),
            CallPurpose::Arrive(relay, to) => self.relays.on_arrived(cx, relay, &to, result),
            CallPurpose::Receipts(check) => receipt_checker!(self).on_answer(cx, check, result),
            CallPurpose::Depart(it) => departure_sender!(self).on_departed(cx, &it, result),
            CallPurpose::Orphans(id, batch) => {
                orphan_keeper!(self).on_orphans_sent(cx, id, batch, result);
            }
            CallPurpose::FinalJobs(id, numbers) => {
                job_batch_runner!(self).on_relayed(cx, id, &numbers, result)
            }
            CallPurpose::Redrive(operation) => {
                let operation = departure_sender!(self).on_redrive_relayed(cx, *operation, result);
                self.operations.push_back(operation);
            }
            CallPurpose::Tokens => {
                Owner(throttle_calls!(self).granting(cx)).on_granted(result);
                self.core.change().agenda_mut().gets.on_tokens();
            }
            CallPurpose::Recall(throttle, from) => {
                Delegator(throttle_calls!(self).granting(cx)).on_recalled(throttle, from, result);
            }
        }
    }

    /// `None` if the answer follows later.
    fn on_order(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        epoch: u64,
        order: Order,
    ) -> Option<ReturnKind> {
        if let Some(newer) = orders!(self).raise_epoch(cx, epoch) {
            return Some(ReturnKind::Fenced(newer));
        }
        let index_of = |id| self.core.index_of(id);
        Some(match order {
            Order::ShareWithConfig(shared, config) => {
                let stale = orders!(self).stale_vhosts(&shared);
                for name in stale {
                    let found = catalog!(self).check_delete_vhost(&name);
                    if let Ok(id) = found {
                        self.delete_in_vhost(cx, VhostSlice::Vhost(id, Vec::new()));
                    }
                }
                orders!(self).adopt(cx, to, *shared);
                self.vhost_deletions.follow_marks(&self.core);
                orders!(self).adopt_config(cx, config);
                return None;
            }
            Order::ShareChanges(changes) => {
                orders!(self).adopt_changes(cx, to, *changes);
                self.vhost_deletions.follow_marks(&self.core);
                return None;
            }
            Order::Survey {
                limits,
                with_queues,
            } => {
                self.core.change().quotas_mut().set_byte_limits(&limits);
                orders!(self).survey(with_queues)
            }
            Order::Check(id) => index_of(id).map_or(ReturnKind::Missing, |_| ReturnKind::Done),
            Order::Create(record) => self.on_create_order(cx, &record),
            Order::ReadCopy(request) => {
                self.export(cx, request, QueuePlacement::Frozen, Some(to))?
            }
            Order::StoreCopy(chunk) => self.import(cx, to, &chunk)?,
            Order::EndCopy(id) => {
                copy_source!(self).end(id);
                ReturnKind::Done
            }
            Order::Activate { queue, since } => match index_of(queue) {
                None => ReturnKind::Missing,
                Some(index) => {
                    if self.core.placement(index).is_frozen() {
                        let graces = placements!(self).place_here(cx, index, since);
                        activator!(self).thaw(cx, index, graces);
                        self.sharing.reports.add(&self.core, queue);
                    }
                    ReturnKind::Done
                }
            },
            Order::RecallThrottle(id, from) => {
                Owner(throttle_calls!(self).granting(cx)).on_recall(&id, from)
            }
            Order::Drop(id) => {
                let frozen = index_of(id).filter(|it| self.core.placement(*it).is_frozen());
                self.delete_queues(cx, frozen);
                ReturnKind::Done
            }
        })
    }

    fn on_create_order(&mut self, cx: &mut Cx<'_>, record: &[u8]) -> ReturnKind {
        if !Importer::new(&mut self.core.change()).is_created(record) {
            let replaced = Importer::new(&mut self.core.change()).replaced_by(record);
            self.delete_queues(cx, replaced);
            let Some(index) = Importer::new(&mut self.core.change()).create_ordered(cx, record)
            else {
                return ReturnKind::Busy;
            };
            activator!(self).start_created(cx, index);
        }
        ReturnKind::Done
    }

    /// `None` if the answer follows later.
    fn import(&mut self, cx: &mut Cx<'_>, to: ReplyTo, chunk: &CopyChunk) -> Option<ReturnKind> {
        let Some(replaced) = Importer::new(&mut self.core.change()).admit(cx, chunk) else {
            return Some(ReturnKind::Busy);
        };
        self.delete_queues(cx, replaced);
        let result = self
            .transfers
            .incoming
            .store(cx, &mut self.core.change(), chunk);
        if let (Some(graces), ReturnKind::Done) = (&chunk.graces, &result) {
            graces!(self).resume_graces(graces.clone(), cx.now);
            let source = self.core.index_of(chunk.queue);
            let both = source.map(|it| self.core.lookup().with_dead_letters(it));
            for index in both.into_iter().flatten() {
                reconfigurer!(self).match_queue(cx, index);
            }
            // After the answer, the source withdraws the queue's throttles.
            let tokens = &mut self.core.change().throttles.tokens;
            if tokens.as_mut().is_some_and(|it| it.hold_until_declared(to)) {
                return None;
            }
        }
        Some(result)
    }

    /// Accepts a request for a chunk, or returns its refusal. If the request freezes the queue, it
    /// gets the placement `frozen`.
    fn export(
        &mut self,
        cx: &mut Cx<'_>,
        request: CopyRequest,
        frozen: QueuePlacement,
        reply: Option<ReplyTo>,
    ) -> Option<ReturnKind> {
        let Some(index) = self.core.index_of(request.queue) else {
            return Some(ReturnKind::Missing);
        };
        let check = FreezeCheck::new(&self.core, &self.inbound, &self.operations, &self.calls);
        let is_busy = check.check_freeze(index, u64::MAX).is_some();
        let freezes = match check.check_request(index, &request, &self.transfers.outgoing) {
            Ok(freezes) => freezes,
            Err(refusal) => return Some(refusal),
        };
        if freezes {
            Freezer {
                core: &mut self.core.change(),
                inbound: &mut self.inbound,
                policies: &mut self.policies,
                scripts: &mut self.scripts,
                replies: &mut self.replies,
                grace: &mut self.grace,
                directory: &mut self.directory,
            }
            .freeze(cx, index, frozen);
        }
        let order = ChunkOrder::new(request, reply, self.calls.epoch, is_busy);
        copy_source!(self).enqueue(order);
        None
    }

    fn relay(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        batch: LetterBatch<Letter>,
        known: Option<RouteVersion>,
    ) {
        // A backup's snapshots could miss a message that passes between their groups.
        let routed = match cx.now < self.moves.held_until {
            true => Some(Default::default()),
            false => letter_batch_router!(self).route(cx, batch, known),
        };
        let Some((outcomes, parts)) = routed else {
            let result = ReturnKind::RoutesChanged(self.core.route_changes().version());
            return cx.answer(reply, GroupReply::Return(Return(result)).into());
        };
        let number = self.relays.open(cx, reply, outcomes, parts.len());
        for (group, part) in parts {
            // The call would time out, and delay the letters for other groups until then.
            if self.directory.lacks_leader(group) {
                self.relays.on_arrived(cx, number, &part.recipients, None);
                continue;
            }
            // The targets need the policies under which the source gave up the messages.
            sharer!(self).share_with(cx, group);
            let purpose = CallPurpose::Arrive(number, part.recipients);
            self.calls.call(
                cx,
                group,
                CallKind::ArriveBatch(part.arrivals.into()),
                purpose,
            );
        }
    }

    /// Ends a pass: sends the calls that are due.
    pub(super) fn run_groups(&mut self, cx: &mut Cx<'_>) {
        self.run_orphans(cx);
        receipt_checker!(self).run(cx);
        self.transfers.discarder.run(cx, &mut self.core.change());
        if !self.core.config().has_groups {
            return;
        }
        departure_sender!(self).run_departures(cx);
        copy_source!(self).end_idle(cx.now);
        let answers = copy_source!(self).run(cx);
        for (id, result) in answers {
            mover!(self).on_exported(cx, id, Some(result));
        }
        throttle_calls!(self).withdraw_thawed(cx.now);
        if self.core.is_data_group() {
            throttle_calls!(self).run_tokens(cx);
            orders!(self).answer_applied(cx);
            orders!(self).renew_lease(cx);
            self.sharing
                .reports
                .send_due(cx, &self.core, &mut self.calls);
        } else {
            throttle_calls!(self).run_grantor(cx);
            sharer!(self).run_sharing(cx);
            mover!(self).place_due(cx);
            self.run_local_steps(cx);
            locator!(self).answer_waiting(cx);
            mover!(self).run_moves(cx);
            self.run_local_steps(cx);
        }
    }

    pub(super) fn run_local_steps(&mut self, cx: &mut Cx<'_>) {
        while let Some(step) = self.moves.local.pop_front() {
            match step {
                LocalStep::EndCopy(id) => {
                    self.transfers.outgoing.cancel(id);
                    copy_source!(self).end(id);
                }
                LocalStep::Read(request, frozen) => {
                    if let Some(result) = self.export(cx, request, frozen, None) {
                        mover!(self).on_exported(cx, request.queue, Some(result));
                    }
                }
                LocalStep::Thaw(index, graces) => activator!(self).thaw(cx, index, graces),
            }
        }
    }

    /// Sends the batches that are due.
    pub(super) fn run_orphans(&mut self, cx: &mut Cx<'_>) {
        while let Some((id, batch)) = (self.orphans).next_batch(cx.now, &self.core.state().orphans)
        {
            let letters = orphans::letters_of(cx, &batch);
            if self.core.config().has_groups {
                let (call, purpose) = (CallKind::relay(letters), CallPurpose::Orphans(id, batch));
                self.calls.call(cx, GroupId::META, call, purpose);
            } else {
                // This node was restored from the backup of a cluster.
                let (outcomes, _) = letter_batch_router!(self)
                    .route(cx, letters, None)
                    .unwrap_or_default();
                let result = Some(ReturnKind::Outcomes(outcomes));
                orphan_keeper!(self).on_orphans_sent(cx, id, batch, result);
            }
        }
    }
}
