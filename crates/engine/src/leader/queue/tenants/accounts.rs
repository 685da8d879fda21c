//! Finds the account of a lane, and the lanes of an account, without a search by name.

use tanda_base::collections::Chunks;

use super::account::Account;
use crate::state::queue::entries::NIL;

/// An account exists while it has a lane or an open delivery.
#[derive(Debug, Default)]
pub(super) struct Accounts {
    /// Each account with its first lane.
    accounts: Chunks<(Account, u32)>,
    free: Vec<u32>,
    /// Each lane's account, and the next lane of that account.
    lanes: Chunks<(u32, u32)>,
}

#[expect(clippy::indexing_slicing, reason = "the numbers in use have entries")]
impl Accounts {
    pub(super) fn at(&self, account: u32) -> &Account {
        &self.accounts[account as usize].0
    }

    pub(super) fn at_mut(&mut self, account: u32) -> &mut Account {
        &mut self.accounts[account as usize].0
    }

    pub(super) fn of_lane(&self, lane: u32) -> Option<u32> {
        Some(self.lanes.get(lane as usize)?.0).filter(|it| *it != NIL)
    }

    pub(super) fn lanes_of(&self, account: u32) -> impl Iterator<Item = u32> {
        let some = |lane| (lane != NIL).then_some(lane);
        let first = some(self.accounts[account as usize].1);
        core::iter::successors(first, move |it| some(self.lanes[*it as usize].1))
    }

    pub(super) fn add(&mut self, account: Account) -> u32 {
        if let Some(number) = self.free.pop() {
            *self.at_mut(number) = account;
            return number;
        }
        self.accounts.push((account, NIL));
        u32::try_from(self.accounts.len() - 1).unwrap_or(NIL)
    }

    pub(super) fn attach(&mut self, lane: u32, account: u32) {
        while self.lanes.len() <= lane as usize {
            self.lanes.push((NIL, NIL));
        }
        let next = core::mem::replace(&mut self.accounts[account as usize].1, lane);
        self.lanes[lane as usize] = (account, next);
    }

    /// Returns the account that the lane had.
    pub(super) fn detach(&mut self, lane: u32) -> Option<u32> {
        let account = self.of_lane(lane)?;
        let before = self.lanes_of(account).take_while(|it| *it != lane).last();
        let (_, next) = core::mem::replace(&mut self.lanes[lane as usize], (NIL, NIL));
        match before {
            Some(it) => self.lanes[it as usize].1 = next,
            None => self.accounts[account as usize].1 = next,
        }
        Some(account)
    }

    pub(super) fn remove_if_unused(&mut self, account: u32) -> Option<Account> {
        let (it, first_lane) = &mut self.accounts[account as usize];
        (it.open == 0 && *first_lane == NIL).then(|| {
            self.free.push(account);
            core::mem::take(it)
        })
    }

    pub(super) const fn len(&self) -> usize {
        self.accounts.len() - self.free.len()
    }

    pub(super) fn open_deliveries(&self) -> usize {
        self.accounts.iter().map(|it| it.0.open as usize).sum()
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.len() * size_of::<(Account, [u32; 3])>()
    }
}
