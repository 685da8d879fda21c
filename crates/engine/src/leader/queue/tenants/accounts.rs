//! Finds the account of a lane, and the lanes of an account, without a search by name.

use tanda_base::collections::{Slab, SparseVec};

use super::account::Account;
use crate::state::queue::entries::NIL;

/// An account exists while it has a lane or an open delivery.
#[derive(Debug, Default)]
pub(super) struct Accounts {
    /// Each account with its first lane.
    accounts: Slab<(Account, u32)>,
    /// Each lane's account, and the next lane of that account.
    lanes: SparseVec<(u32, u32)>,
}

impl Accounts {
    pub(super) fn at(&self, account: u32) -> &Account {
        &self.accounts.at(account).0
    }

    pub(super) fn at_mut(&mut self, account: u32) -> &mut Account {
        &mut self.accounts.at_mut(account).0
    }

    pub(super) fn of_lane(&self, lane: u32) -> Option<u32> {
        Some(self.lanes.get(lane)?.0)
    }

    pub(super) fn lanes_of(&self, account: u32) -> impl Iterator<Item = u32> {
        let some = |lane| (lane != NIL).then_some(lane);
        let first = some(self.accounts.at(account).1);
        core::iter::successors(first, move |it| some(self.lanes.at(*it).1))
    }

    pub(super) fn add(&mut self, account: Account) -> u32 {
        self.accounts.insert((account, NIL))
    }

    pub(super) fn attach(&mut self, lane: u32, account: u32) {
        let next = core::mem::replace(&mut self.accounts.at_mut(account).1, lane);
        self.lanes.insert(lane, (account, next));
    }

    /// Returns the account that the lane had.
    pub(super) fn detach(&mut self, lane: u32) -> Option<u32> {
        let account = self.of_lane(lane)?;
        let before = self.lanes_of(account).take_while(|it| *it != lane).last();
        let (_, next) = self.lanes.remove(lane)?;
        match before {
            Some(it) => self.lanes.at_mut(it).1 = next,
            None => self.accounts.at_mut(account).1 = next,
        }
        Some(account)
    }

    pub(super) fn remove_if_unused(&mut self, account: u32) -> Option<Account> {
        let (it, first_lane) = self.accounts.at(account);
        if it.open > 0 || *first_lane != NIL {
            return None;
        }
        Some(self.accounts.remove(account)?.0)
    }

    pub(super) fn len(&self) -> usize {
        self.accounts.len()
    }

    pub(super) fn open_deliveries(&self) -> usize {
        self.accounts.values().map(|it| it.0.open as usize).sum()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.len() * size_of::<(Account, [u32; 3])>()
    }
}
