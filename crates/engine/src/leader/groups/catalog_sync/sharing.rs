//! Copies virtual hosts, policies, runtime configuration and quotas from the meta group to the data
//! groups, and compares each group's queues with the directory.

use std::collections::BTreeMap;

use tanda_model::cluster::call::{Order, Return, ReturnKind};
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::manage::{policy, quotas};
use tanda_model::{
    AdminReply, GroupHint, GroupId, GroupReply, Lsn, Millis, QueueId, ReplyTo, Subject, manage,
};

use super::confirmations::Confirmations;
use super::copies::CatalogCopy;
use super::reports::SettingsReports;
use crate::leader::context::{Cx, reply_after};
use crate::leader::groups::calls::{CallPurpose, Calls};
use crate::leader::groups::placement::directory::Directory;
use crate::leader::groups::placement::locate::Locator;
use crate::leader::store::QueueStore;
use crate::record::catalog::CatalogRecord;
use crate::throttle::registry::Throttles;

const RETRY_MS: u64 = 100;
/// The interval of comparisons, and of surveys while no quota limits stored bytes.
const COMPARE_MS: u64 = 10_000;
const QUOTA_MS: u64 = 250;

#[derive(Debug)]
pub(crate) struct Sharing {
    copies: BTreeMap<GroupId, GroupCopy>,
    pub(crate) confirmations: Confirmations,
    pub(crate) reports: SettingsReports,
    /// In a data group, the orders with catalog changes whose answers wait for their policies.
    pub(super) unapplied: Vec<ReplyTo>,
}

/// What the meta group knows about one group that has a leader.
#[derive(Debug, Default)]
struct GroupCopy {
    /// The versions that the group has confirmed, and that it was last sent.
    confirmed: Option<u64>,
    sent: Option<u64>,
    retry_at: Option<Millis>,
    /// `None` while a survey is in flight.
    survey_at: Option<Millis>,
    compare_at: Millis,
    stored_bytes: BTreeMap<Subject, u64>,
}

impl Sharing {
    pub(crate) fn new(now: Millis) -> Self {
        Self {
            copies: BTreeMap::new(),
            confirmations: Confirmations::new(now),
            reports: SettingsReports::default(),
            unapplied: Vec::new(),
        }
    }

    pub(crate) fn on_hints(&mut self, old: &[GroupHint], new: &[GroupHint]) {
        // A new leader has lost what is not logged.
        let is_new = |it: &&GroupHint| {
            !old.iter()
                .any(|old| (old.group, old.leader) == (it.group, it.leader))
        };
        for hint in new.iter().filter(is_new) {
            let copy = self.copies.entry(hint.group).or_default();
            *copy = GroupCopy {
                survey_at: hint.leader.map(|_| Millis(0)),
                retry_at: hint.leader.map(|_| Millis(0)),
                stored_bytes: core::mem::take(&mut copy.stored_bytes),
                ..GroupCopy::default()
            };
        }
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        let timers = self
            .copies
            .values()
            .flat_map(|it| [it.retry_at, it.survey_at]);
        timers
            .flatten()
            .chain(self.confirmations.next_time())
            .chain(self.reports.next_time())
            .min()
    }

    /// The stored bytes of a subject in all data groups but one.
    pub(super) fn stored_bytes(&self, subject: &Subject, except: GroupId) -> u64 {
        let others = self.copies.iter().filter(|(group, _)| **group != except);
        others
            .filter_map(|(_, it)| it.stored_bytes.get(subject))
            .sum()
    }
}

/// Whether a reply reports a change that the data groups must have first. A deletion that finds no
/// policy counts too, because it may repeat one whose reply was lost.
pub(crate) fn is_shared_change(reply: &AdminReply) -> bool {
    use policy::Reply::{
        ClearPolicy, PauseTenant, ResumeTenant, SetPolicies, SetPolicy, SetThrottleOverride,
        SetVhostMetadata,
    };
    if let AdminReply::Manage(reply) = reply {
        return matches!(
            **reply,
            manage::Reply::Policy(SetPolicy(Ok(_)) | ClearPolicy(_) | SetVhostMetadata(Ok(())))
                | manage::Reply::Policy(SetPolicies(Ok(_)) | SetThrottleOverride(Ok(_)))
                | manage::Reply::Policy(PauseTenant(Ok(())) | ResumeTenant(()))
                | manage::Reply::Quotas(quotas::Reply::ChangeQuota(Ok(_)))
        );
    }
    matches!(
        reply,
        AdminReply::ConfigSet(Ok(())) | AdminReply::VhostDeleted(Ok(_))
    )
}

/// Sends copies and surveys, and handles their results.
#[derive(derive_more::Constructor)]
pub(crate) struct Sharer<'a> {
    store: &'a mut QueueStore,
    throttles: &'a Throttles,
    calls: &'a mut Calls,
    directory: &'a mut Directory,
    sharing: &'a mut Sharing,
}

impl Sharer<'_> {
    /// Sends a group what it may lack of the catalog, unless it has been sent this version.
    pub(crate) fn share_with(&mut self, cx: &mut Cx<'_>, group: GroupId) {
        let version = self.store.shared().version();
        let copy = self.sharing.copies.entry(group).or_default();
        if copy.sent.replace(version) == Some(version) {
            return;
        }
        let confirmed = copy.confirmed;
        let order = self.catalog_of(group).order(confirmed);
        self.calls
            .order(cx, group, order, CallPurpose::Share(version));
    }

    pub(crate) fn on_lease_request(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        group: GroupId,
        is_applying: bool,
    ) {
        let is_granted = self.sharing.confirmations.renew(cx.now, group, is_applying);
        if !is_granted {
            // The hints may not name the group's new leader yet.
            self.share_with(cx, group);
        }
        // The answer depends on no record, so a slow disk must not delay it.
        let reply = GroupReply::Return(Return(ReturnKind::Lease(is_granted)));
        reply_after(cx, to, Lsn::ZERO, reply.into());
    }

    fn catalog_of(&self, group: GroupId) -> CatalogCopy<'_> {
        CatalogCopy {
            store: self.store,
            sharing: self.sharing,
            throttles: self.throttles,
            group,
        }
    }

    pub(crate) fn on_shared(
        &mut self,
        cx: &Cx<'_>,
        group: GroupId,
        version: u64,
        result: Option<ReturnKind>,
    ) {
        let copy = self.sharing.copies.entry(group).or_default();
        if result == Some(ReturnKind::Done) {
            // After a failure, the group must still get the whole catalog.
            if copy.sent.is_some() {
                copy.confirmed = copy.confirmed.max(Some(version));
            }
            self.sharing.confirmations.on_applied(group, version);
            // The change may be a new quota.
            copy.survey_at = copy.survey_at.map(|at| at.min(cx.now.after_ms(QUOTA_MS)));
        } else {
            // The group may have a new leader, which has lost what is not logged.
            (copy.sent, copy.confirmed) = (None, None);
            copy.retry_at = Some(cx.now.after_ms(RETRY_MS));
        }
    }

    pub(crate) fn run_sharing(&mut self, cx: &mut Cx<'_>) {
        for at in 0..self.directory.hints.len() {
            let Some(hint) = self.directory.hints.get(at).copied() else {
                break;
            };
            let copy = self.sharing.copies.entry(hint.group).or_default();
            if hint.leader.is_none() {
                (copy.retry_at, copy.survey_at) = (None, None);
                continue;
            }
            // Changes that arrive while an order is in flight go together in the next.
            let is_due = match copy.retry_at {
                Some(_) => copy.retry_at.take_if(|at| *at <= cx.now).is_some(),
                None => copy.sent <= copy.confirmed,
            };
            let surveys = copy.survey_at.take_if(|at| *at <= cx.now).is_some();
            let with_queues = copy.compare_at <= cx.now;
            if is_due {
                self.share_with(cx, hint.group);
            }
            if surveys {
                let limits = self.catalog_of(hint.group).byte_limits();
                let order = Order::Survey {
                    limits,
                    with_queues,
                };
                self.calls.order(cx, hint.group, order, CallPurpose::Survey);
            }
        }
        let has_leases = self.store.config().has_policy_leases;
        self.sharing
            .confirmations
            .release(cx, self.directory.data_groups(), has_leases);
    }

    pub(crate) fn on_surveyed(
        &mut self,
        cx: &mut Cx<'_>,
        group: GroupId,
        result: Option<ReturnKind>,
    ) {
        let copy = self.sharing.copies.entry(group).or_default();
        if let Some(ReturnKind::SurveyedWithRefusals(_, refusals)) = &result {
            for (subject, count) in refusals {
                self.store.quotas_mut().add_refusals(subject, *count);
            }
        }
        let Some(ReturnKind::Surveyed(survey) | ReturnKind::SurveyedWithRefusals(survey, _)) =
            result
        else {
            copy.survey_at = Some(cx.now.after_ms(QUOTA_MS));
            return;
        };
        let pause_ms = if self.store.quotas().limits_bytes() {
            QUOTA_MS
        } else {
            COMPARE_MS
        };
        copy.survey_at = Some(cx.now.after_ms(pause_ms));
        let before = core::mem::replace(
            &mut copy.stored_bytes,
            survey.stored_bytes.into_iter().collect(),
        );
        let subjects: Vec<_> = before
            .into_keys()
            .chain(copy.stored_bytes.keys().cloned())
            .collect();
        if survey.queues.is_some() {
            copy.compare_at = cx.now.after_ms(COMPARE_MS);
        }
        for subject in subjects {
            let bytes = self.sharing.stored_bytes(&subject, GroupId::META);
            self.store.quotas_mut().set_elsewhere(&subject, bytes);
        }
        // After a forced recovery, a group may know ids that the meta group has forgotten.
        if survey.next_id > self.store.queues().next_id().0 {
            let (rebalancing, pause_ends_at) = self.store.state().settings.rebalancing();
            let record = CatalogRecord::Shard {
                next_queue_id: survey.next_id,
                rebalancing,
                pause_ends_at,
            };
            self.store.commit(cx, record);
        }
        if let Some(queues) = survey.queues {
            self.compare(cx, group, &queues);
        }
    }

    /// Repairs what lost calls have left: entries of deleted queues, and copies of moved ones.
    fn compare(&mut self, cx: &mut Cx<'_>, group: GroupId, queues: &[(QueueId, bool)]) {
        let own = self.store.queues().iter().map(|(_, queue)| queue);
        let expected =
            own.filter(|it| it.placement() == QueuePlacement::In(group) && !it.is_dead_letter());
        let ids = expected.map(|it| it.identity().id);
        let missing = ids.filter(|id| queues.binary_search_by_key(id, |(own, _)| *own).is_err());
        for id in missing.collect::<Vec<_>>() {
            Locator::new(self.store, self.calls, self.directory).check_queue(cx, id, group);
        }
        for (id, _) in queues.iter().filter(|(_, is_frozen)| *is_frozen) {
            let index = self.store.index_of(*id);
            if index.is_none_or(|it| {
                self.directory.is_settled(self.store, it)
                    && self.store.placement(it) != QueuePlacement::In(group)
                    && self.directory.copying.get(id) != Some(&group)
            }) {
                self.calls
                    .order(cx, group, Order::Drop(*id), CallPurpose::Notice);
            }
        }
    }
}
