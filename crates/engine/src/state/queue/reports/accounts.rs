//! What the reports of each tenant take, and the order in which they go.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tanda_base::collections::Slab;
use tanda_model::Millis;
use tanda_model::manage::browse::Load;

use crate::record::report::Row;

/// Approximate memory without names, with tree nodes that are half full.
const ACCOUNT_BYTES: usize = size_of::<Account>() + 160;
const ENDED_BYTES: usize = 32;

#[derive(Debug)]
struct Account {
    tenant: Arc<str>,
    rows: u64,
    ended: Load,
    pinned: Load,
}

#[derive(Debug, Default)]
pub(crate) struct Accounts {
    all: Slab<Account>,
    by_tenant: BTreeMap<Arc<str>, u32>,
    /// The slots of ended reports, by account and time.
    ended: BTreeSet<(u32, Millis, u32)>,
    /// The accounts that have ended reports, by their oldest and by their load.
    by_age: BTreeSet<(Millis, u32)>,
    by_count: BTreeSet<(u64, u32)>,
    by_bytes: BTreeSet<(u64, u32)>,
    ended_load: Load,
    pinned_load: Load,
    name_bytes: usize,
}

impl Accounts {
    pub(crate) fn tenant(&self, account: u32) -> &Arc<str> {
        &self.all.at(account).tenant
    }

    pub(crate) const fn ended(&self) -> Load {
        self.ended_load
    }

    pub(crate) const fn pinned(&self) -> Load {
        self.pinned_load
    }

    pub(crate) fn pinned_of(&self, tenant: &str) -> Load {
        let account = self.by_tenant.get(tenant);
        account.map_or_else(Load::default, |it| self.all.at(*it).pinned)
    }

    /// The time and slot of the report that has ended first.
    pub(super) fn oldest(&self) -> Option<(Millis, u32)> {
        self.oldest_of(self.by_age.first()?.1)
    }

    /// The slot of the oldest report of the tenant with the most bytes, or else the most reports.
    pub(super) fn oldest_of_largest(&self, is_by_bytes: bool) -> Option<u32> {
        let order = if is_by_bytes {
            &self.by_bytes
        } else {
            &self.by_count
        };
        Some(self.oldest_of(order.last()?.1)?.1)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.all.len() * ACCOUNT_BYTES + self.name_bytes + self.ended.len() * ENDED_BYTES
    }

    /// The account of a tenant. [`Self::add`] must follow.
    pub(super) fn open(&mut self, tenant: &str) -> u32 {
        if let Some(account) = self.by_tenant.get(tenant) {
            return *account;
        }
        let tenant = Arc::<str>::from(tenant);
        self.name_bytes += tenant.len();
        let account = self.all.insert(Account {
            tenant: Arc::clone(&tenant),
            rows: 0,
            ended: Load::default(),
            pinned: Load::default(),
        });
        self.by_tenant.insert(tenant, account);
        account
    }

    /// A pinned report counts as `weight` reports.
    pub(super) fn add(&mut self, slot: u32, row: &Row, weight: u64) {
        self.count(slot, row, weight, true);
    }

    /// The inverse of [`Self::add`].
    pub(super) fn remove(&mut self, slot: u32, row: &Row, weight: u64) {
        self.count(slot, row, weight, false);
        if self.all.at(row.account).rows == 0
            && let Some(it) = self.all.remove(row.account)
        {
            self.name_bytes -= it.tenant.len();
            self.by_tenant.remove(&it.tenant);
        }
    }

    fn count(&mut self, slot: u32, row: &Row, weight: u64, is_added: bool) {
        let shift = |total: &mut u64, by: u64| match is_added {
            true => *total += by,
            false => *total -= by,
        };
        let shift_both = |loads: [&mut Load; 2], count| {
            for load in loads {
                shift(&mut load.messages, count);
                shift(&mut load.bytes, row.len.into());
            }
        };
        let account = self.all.at_mut(row.account);
        shift(&mut account.rows, 1);
        if row.is_pinned {
            shift_both([&mut account.pinned, &mut self.pinned_load], weight);
        } else if row.has_ended() {
            self.rank(row.account, false);
            let account = self.all.at_mut(row.account);
            shift_both([&mut account.ended, &mut self.ended_load], 1);
            toggle(&mut self.ended, (row.account, row.since, slot), is_added);
            self.rank(row.account, true);
        }
    }

    fn rank(&mut self, account: u32, is_added: bool) {
        if let Some((since, _)) = self.oldest_of(account) {
            let load = self.all.at(account).ended;
            toggle(&mut self.by_age, (since, account), is_added);
            toggle(&mut self.by_count, (load.messages, account), is_added);
            toggle(&mut self.by_bytes, (load.bytes, account), is_added);
        }
    }

    fn oldest_of(&self, account: u32) -> Option<(Millis, u32)> {
        let (found, since, slot) = *self.ended.range((account, Millis(0), 0)..).next()?;
        (found == account).then_some((since, slot))
    }
}

fn toggle<T: Ord>(set: &mut BTreeSet<T>, item: T, is_added: bool) {
    match is_added {
        true => set.insert(item),
        false => set.remove(&item),
    };
}
