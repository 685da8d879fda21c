//! Sends and answers the calls with which groups share throttles.

use tanda_model::cluster::call::{CallKind, Order, Return, ReturnKind};
use tanda_model::{Feature, GroupId, GroupReply, Millis};

use super::calls::{CallPurpose, Calls};
use crate::leader::context::Cx;
use crate::leader::store::QueueStore;
use crate::leader::store::shared_changes::SharedKey;
use crate::throttle::budget::BucketBudget;
use crate::throttle::groups::grantor::{Granting, Grantor};
use crate::throttle::groups::handover::Delegator;
use crate::throttle::permits::BucketAmount;
use crate::throttle::registry::Throttles;

#[derive(derive_more::Constructor)]
pub(crate) struct ThrottleCalls<'a> {
    store: &'a mut QueueStore,
    throttles: &'a mut Throttles,
    calls: &'a mut Calls,
    grantor: &'a mut Grantor,
}

impl ThrottleCalls<'_> {
    pub(crate) fn start(&mut self, now: Millis, open: Vec<BucketAmount>) {
        self.throttles.tokens = self.store.is_data_group().then(Box::default);
        // The previous leader's last withdrawal may not have reached the meta group.
        self.throttles.redeclare();
        (self.grantor).start(self.throttles, now, self.calls.epoch, open);
    }

    pub(crate) fn granting<'s>(&'s mut self, cx: &'s mut Cx<'_>) -> Granting<'s> {
        Granting {
            throttles: self.throttles,
            grantor: self.grantor,
            budget: BucketBudget::new(self.store.config(), self.store.topology().vhosts().len()),
            log: cx.writer(self.store.record_mut()),
            epoch: self.calls.epoch,
        }
    }

    pub(crate) fn withdraw_thawed(&mut self, now: Millis) {
        let store = &*self.store;
        let is_frozen = |id| {
            store
                .index_of(id)
                .is_some_and(|it| store.placement(it).is_frozen())
        };
        self.throttles.withdraw_thawed(is_frozen, now);
    }

    /// Ends a pass of the meta group.
    pub(crate) fn run_grantor(&mut self, cx: &mut Cx<'_>) {
        if !self.throttles.logs_remote && self.store.config().supports(Feature::LoggedDeclarations)
        {
            (self.throttles).begin_logging_remote(&mut cx.writer(self.store.record_mut()));
        }
        self.granting(cx).run_grantor();
        for it in Delegator(self.granting(cx)).due_recalls() {
            let order = Order::RecallThrottle(it.id, it.from);
            (self.calls).order(
                cx,
                it.owner,
                order,
                CallPurpose::Recall(it.throttle, it.from),
            );
        }
        if core::mem::take(&mut self.throttles.must_announce) {
            self.store.shared_mut().add(SharedKey::Throttles);
        }
    }

    /// Ends a pass of a data group.
    pub(crate) fn run_tokens(&mut self, cx: &mut Cx<'_>) {
        self.granting(cx).expire_grants();
        for order in (self.throttles.tokens.iter_mut()).flat_map(|it| it.take_declared()) {
            cx.answer(order, GroupReply::Return(Return(ReturnKind::Done)).into());
        }
        if let Some(request) =
            (self.throttles).take_token_request(cx.now, self.store.config().group)
        {
            let call = CallKind::of_grant_request(request);
            (self.calls).call(cx, GroupId::META, call, CallPurpose::Tokens);
        }
    }
}
