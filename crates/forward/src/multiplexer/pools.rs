//! Prefetch pools that are shared by consumers in different groups.
//!
//! Each group is given the pool's full limit, so together they may exceed it. The excess deliveries
//! wait here.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::{DeliveryBatch, GroupId, PoolChange};

/// The messages or bytes that each group has delivered, oldest first. Credit that the client
/// returns goes to the groups in this order.
#[derive(Debug, Default)]
pub(super) struct Charges(VecDeque<(GroupId, u64)>);

impl Charges {
    pub(super) fn add(&mut self, group: GroupId, amount: u64) {
        match self.0.back_mut() {
            Some(last) if last.0 == group => last.1 += amount,
            _ => self.0.push_back((group, amount)),
        }
    }

    /// Divides returned credit among the groups.
    pub(super) fn take(&mut self, mut amount: u64) -> BTreeMap<GroupId, u64> {
        let mut shares = BTreeMap::new();
        while amount > 0
            && let Some((group, owed)) = self.0.front_mut()
        {
            let part = amount.min(*owed);
            (amount, *owed) = (amount - part, *owed - part);
            *shares.entry(*group).or_default() += part;
            self.0.pop_front_if(|it| it.1 == 0);
        }
        shares
    }
}

/// A delivery with its group and its subscription's token.
pub(super) type Delivery = (GroupId, u32, DeliveryBatch);

#[derive(Debug)]
pub(super) struct Pool {
    limit: u32,
    left: i64,
    /// The messages that were unacknowledged when the limit was set, which every group counts.
    inherited: u64,
    charges: Charges,
    held: VecDeque<Delivery>,
}

impl Pool {
    pub(super) fn new(limit: u32, left: i64, old: Option<Self>) -> Self {
        Self {
            limit,
            left,
            inherited: u64::try_from(i64::from(limit) - left).unwrap_or(0),
            charges: Charges::default(),
            held: old.map(|it| it.held).unwrap_or_default(),
        }
    }

    /// The change that creates the pool in a newly attached group.
    pub(super) const fn setting(&self) -> PoolChange {
        PoolChange::Set {
            limit: self.limit,
            left: (self.limit as i64).saturating_sub_unsigned(self.inherited),
        }
    }

    /// Splits returned credit into the amount that every group gets, and an extra amount per group.
    pub(super) fn on_credit(&mut self, credit: i64) -> (u64, BTreeMap<GroupId, u64>) {
        self.left = self.left.saturating_add(credit);
        let credit = u64::try_from(credit).unwrap_or(0);
        let inherited = credit.min(self.inherited);
        self.inherited -= inherited;
        (inherited, self.charges.take(credit - inherited))
    }

    pub(super) fn hold(&mut self, delivery: Delivery) {
        self.held.push_back(delivery);
    }

    /// The next delivery, or the part of it that fits in the limit.
    pub(super) fn take_next(&mut self) -> Option<Delivery> {
        let room = usize::try_from(self.left).ok().filter(|it| *it > 0)?;
        let (group, token, mut batch) = self.held.pop_front()?;
        if batch.items.len() > room {
            let items = batch.items.split_off(room);
            let rest = DeliveryBatch {
                items,
                ..batch.clone()
            };
            self.held.push_front((group, token, rest));
        }
        self.charge(group, &batch);
        Some((group, token, batch))
    }

    /// Takes one subscription's deliveries, or all if `token` is `None`, regardless of the limit.
    pub(super) fn take_all(&mut self, token: Option<u32>) -> Vec<Delivery> {
        let is_taken = |it: &Delivery| token.is_none_or(|token| it.1 == token);
        let (taken, kept): (VecDeque<_>, _) = self.held.drain(..).partition(is_taken);
        self.held = kept;
        taken
            .iter()
            .for_each(|(group, _, batch)| self.charge(*group, batch));
        taken.into()
    }

    fn charge(&mut self, group: GroupId, batch: &DeliveryBatch) {
        let count = batch.items.len() as u64;
        self.left = self.left.saturating_sub_unsigned(count);
        self.charges.add(group, count);
    }
}
