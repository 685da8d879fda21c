//! Counts the queues and stored bytes of each virtual host, user and API key, and checks them
//! against the quotas. The counts are derived from the queues at startup.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::cluster::catalog::ByteLimit;
use tanda_model::manage::quotas::QuotaStatus;
use tanda_model::{
    Limit, PublishError, Quota, QuotaExceeded, QuotaTable, Resource, Subject, Usage,
};
use tanda_routing::{Topology, TopologyRecord};

use crate::leader::queue::Queue;
use crate::leader::queue::memory::Charge;
use crate::record::api_keys::ApiKeyRecord;
use crate::record::catalog::CatalogRecord;
use crate::record::users::UserRecord;
use crate::state::State;
use crate::state::queue::entries::NIL;

/// Name prefix of direct reply-to queues.
pub(crate) const REPLY_QUEUE: &str = "amq.rabbitmq.reply-to.";

/// The quotas, and an account for each subject that has a queue or a quota.
#[derive(Debug, Default)]
pub(crate) struct Quotas {
    table: Arc<QuotaTable>,
    /// The node has not taken the newest table.
    has_changed: bool,
    accounts: Vec<Option<Account>>,
    free: Vec<u32>,
    by_subject: BTreeMap<Subject, u32>,
    /// The number of accounts with a limit on bytes.
    byte_limits: usize,
}

#[derive(Debug)]
struct Account {
    subject: Subject,
    /// The queues that are charged to the account, also those that `queues` leaves out.
    members: u64,
    queues: Usage,
    bytes: Usage,
    /// A copy of the limit, so that a publish needs no lookup.
    bytes_max: Option<u64>,
    /// The bytes in other groups, as of their last report.
    elsewhere: u64,
}

/// The bytes that a step is about to add to each account; negative for those that it removes.
#[derive(Debug, Default)]
pub(crate) struct PlannedBytes(BTreeMap<u32, i64>);

impl Quotas {
    pub(crate) fn new(table: QuotaTable) -> Self {
        let mut quotas = Self::default();
        for (subject, quota) in table {
            quotas.set(&subject, quota);
        }
        quotas
    }

    pub(crate) fn table(&self) -> &QuotaTable {
        &self.table
    }

    pub(crate) fn take_table(&mut self) -> Option<Arc<QuotaTable>> {
        core::mem::take(&mut self.has_changed).then(|| Arc::clone(&self.table))
    }

    /// Follows a change of the stored quota.
    pub(crate) fn set(&mut self, subject: &Subject, quota: Quota) {
        let number = self.open(subject);
        if let Some(account) = self.account_mut(number) {
            let max = quota.max(Resource::StoredBytes);
            let before = core::mem::replace(&mut account.bytes_max, max);
            self.byte_limits += usize::from(max.is_some());
            self.byte_limits -= usize::from(before.is_some());
        }
        let table = Arc::make_mut(&mut self.table);
        match quota.0.is_empty() {
            true => table.remove(subject),
            false => table.insert(subject.clone(), quota),
        };
        self.has_changed = true;
        self.close_if_unused(number);
    }

    /// Removes the quota of a subject that the record deletes. Call before applying the record.
    pub(crate) fn on_catalog_change(&mut self, record: &CatalogRecord, topology: &Topology) {
        let deleted = if let CatalogRecord::Topology(TopologyRecord::VhostDeleted(id)) = record {
            topology.vhost_name(*id).cloned().map(Subject::Vhost)
        } else if let CatalogRecord::User(UserRecord::Deleted(name)) = record {
            Some(Subject::User(Arc::clone(name)))
        } else if let CatalogRecord::ApiKey(ApiKeyRecord::Revoked(id)) = record {
            Some(Subject::Key(*id))
        } else {
            None
        };
        if let Some(subject) = deleted.filter(|it| self.table.contains_key(it)) {
            self.set(&subject, Quota::default());
        }
    }

    /// Fails if the virtual host or the creator has its maximum number of queues.
    pub(crate) fn check_new_queue(
        &mut self,
        vhost: &Arc<str>,
        creator: Option<&Subject>,
    ) -> Result<(), QuotaExceeded> {
        let vhost = Subject::Vhost(Arc::clone(vhost));
        for subject in core::iter::once(&vhost).chain(creator) {
            let limit = self.table.get(subject);
            let limit = limit.and_then(|it| it.max(Resource::Queues));
            if let Some((limit, number)) = limit.zip(self.by_subject.get(subject).copied())
                && let Some(account) = self.account_mut(number)
                && account.queues.used >= limit
            {
                account.queues.refusals += 1;
                return Err(QuotaExceeded {
                    subject: subject.clone(),
                    resource: Resource::Queues,
                    limit,
                    used: account.queues.used,
                });
            }
        }
        Ok(())
    }

    pub(crate) fn add_queue(&mut self, queue: &mut Queue, topology: &Topology) {
        let accounts = subjects_of(queue, topology).map(|it| it.map_or(NIL, |it| self.open(&it)));
        queue.charge = Charge { accounts, bytes: 0 };
        for number in accounts {
            if let Some(account) = self.account_mut(number) {
                account.members += 1;
                account.queues.used += u64::from(is_counted(queue));
            }
        }
        self.count_bytes(queue);
    }

    pub(crate) fn remove_queue(&mut self, queue: &mut Queue) {
        let charge = core::mem::replace(&mut queue.charge, Charge::NONE);
        for number in charge.accounts {
            if let Some(account) = self.account_mut(number) {
                account.members -= 1;
                account.queues.used -= u64::from(is_counted(queue));
                account.bytes.used -= charge.bytes;
            }
            self.close_if_unused(number);
        }
    }

    /// Updates the accounts after messages entered or left the queue.
    #[inline]
    pub(crate) fn count_bytes(&mut self, queue: &mut Queue) {
        let bytes = charged_bytes(queue);
        let before = core::mem::replace(&mut queue.charge.bytes, bytes);
        for number in queue.charge.accounts {
            if let Some(account) = self.account_mut(number) {
                account.bytes.used = account.bytes.used + bytes - before;
            }
        }
    }

    /// Fails if `bytes` more in the queue, besides the `planned` ones, exceed a quota. Otherwise
    /// adds them to `planned`.
    #[inline]
    pub(crate) fn check_bytes(
        &mut self,
        queue: &mut Queue,
        bytes: u64,
        planned: Option<&mut PlannedBytes>,
    ) -> Result<(), PublishError> {
        if self.byte_limits == 0 {
            return Ok(());
        }
        self.count_bytes(queue);
        for number in queue.charge.accounts {
            let earlier = planned.as_ref().and_then(|it| it.0.get(&number));
            let growth = bytes.saturating_add_signed(earlier.copied().unwrap_or(0));
            if let Some(account) = self.account_mut(number).filter(|_| growth > 0)
                && (account.bytes_max)
                    .is_some_and(|max| account.bytes.used + account.elsewhere + growth > max)
            {
                account.bytes.refusals += 1;
                return Err(PublishError::Limited(Limit::StoredBytes(number)));
            }
        }
        if let Some(planned) = planned {
            for number in queue.charge.accounts {
                *planned.0.entry(number).or_default() += bytes.cast_signed();
            }
        }
        Ok(())
    }

    /// The plan of a step that takes a message out of a queue, so that moving it within a quota
    /// always succeeds.
    pub(crate) fn plan_move(&self, from: &Queue, bytes: u64) -> PlannedBytes {
        if self.byte_limits == 0 {
            return PlannedBytes::default();
        }
        PlannedBytes(
            from.charge
                .accounts
                .map(|it| (it, -bytes.cast_signed()))
                .into(),
        )
    }

    /// The text for [`Limit::StoredBytes`].
    pub(crate) fn describe_stored_bytes(&self, number: u32) -> String {
        let exceeded = self.account(number).and_then(Account::stored_bytes);
        exceeded.map(|it| it.to_string()).unwrap_or_default()
    }

    /// The quotas of a queue that have no room for another message of its average size.
    pub(crate) fn exhausted(&self, queue: &Queue) -> Vec<QuotaExceeded> {
        let next_bytes = queue.bytes().checked_div(queue.messages()).unwrap_or(1);
        let accounts = queue.charge.accounts.into_iter();
        let limited = accounts.filter_map(|number| self.account(number)?.stored_bytes());
        limited
            .filter(|it| it.used + next_bytes > it.limit)
            .collect()
    }

    /// The status of one subject, or of all that have a limit.
    pub(crate) fn list(&self, subject: Option<&Subject>) -> Vec<QuotaStatus> {
        let status = |subject: &Subject| {
            let account = self.by_subject.get(subject);
            let account = account.and_then(|number| self.account(*number));
            QuotaStatus {
                subject: subject.clone(),
                quota: self.table.get(subject).cloned().unwrap_or_default(),
                queues: account.map(|it| it.queues).unwrap_or_default(),
                stored_bytes: account
                    .map(|it| Usage {
                        used: it.bytes.used + it.elsewhere,
                        ..it.bytes
                    })
                    .unwrap_or_default(),
            }
        };
        match subject {
            Some(subject) => vec![status(subject)],
            None => self.table.keys().map(status).collect(),
        }
    }

    pub(crate) const fn limits_bytes(&self) -> bool {
        self.byte_limits > 0
    }

    /// The limits on stored bytes for another group, with this group's use.
    pub(crate) fn byte_limits(&self) -> Vec<ByteLimit> {
        let limit = |it: &Account| {
            Some(ByteLimit {
                subject: it.subject.clone(),
                max: it.bytes_max?,
                elsewhere: it.bytes.used,
            })
        };
        self.accounts.iter().flatten().filter_map(limit).collect()
    }

    /// Replaces all quotas of a data group.
    pub(crate) fn set_byte_limits(&mut self, limits: &[ByteLimit]) {
        let quota = |it: &ByteLimit| Quota([(Resource::StoredBytes, it.max.cast_signed())].into());
        let table: QuotaTable = limits
            .iter()
            .map(|it| (it.subject.clone(), quota(it)))
            .collect();
        if table != *self.table {
            for subject in Arc::clone(&self.table).keys() {
                self.set(subject, Quota::default());
            }
            for (subject, quota) in table {
                self.set(&subject, quota);
            }
        }
        for it in limits {
            self.set_elsewhere(&it.subject, it.elsewhere);
        }
    }

    pub(crate) fn set_elsewhere(&mut self, subject: &Subject, bytes: u64) {
        if let Some(number) = self.by_subject.get(subject).copied()
            && let Some(account) = self.account_mut(number)
        {
            account.elsewhere = bytes;
        }
    }

    /// In a data group: the refusals since the last call, which the meta group adds to its own.
    pub(crate) fn take_refusals(&mut self) -> Vec<(Subject, u64)> {
        let all = self.accounts.iter_mut().flatten();
        all.filter(|it| it.bytes.refusals > 0)
            .map(|it| (it.subject.clone(), core::mem::take(&mut it.bytes.refusals)))
            .collect()
    }

    pub(crate) fn add_refusals(&mut self, subject: &Subject, count: u64) {
        if let Some(number) = self.by_subject.get(subject).copied()
            && let Some(account) = self.account_mut(number)
        {
            account.bytes.refusals += count;
        }
    }

    /// The subjects that have bytes in this group.
    pub(crate) fn stored_bytes(&self) -> Vec<(Subject, u64)> {
        let used = self
            .accounts
            .iter()
            .flatten()
            .filter(|it| it.bytes.used > 0);
        used.map(|it| (it.subject.clone(), it.bytes.used)).collect()
    }

    /// A data group does not log its quotas.
    pub(crate) fn assert_invariants(&self, state: &State<Queue>, is_data_group: bool) {
        assert!(is_data_group || *self.table == state.quotas(), "quotas");
        let mut expected = vec![[0; 3]; self.accounts.len()];
        for (_, queue) in state.queues.iter() {
            let subjects = subjects_of(queue, &state.topology);
            for (number, subject) in queue.charge.accounts.into_iter().zip(&subjects) {
                let charged = self.account(number).map(|it| &it.subject);
                assert_eq!(charged, subject.as_ref(), "account of a queue");
                if let Some([members, queues, bytes]) = expected.get_mut(number as usize) {
                    *members += 1;
                    *queues += u64::from(is_counted(queue));
                    *bytes += charged_bytes(queue);
                }
            }
        }
        let accounts = self.accounts.iter().zip(expected);
        for (it, expected) in accounts.filter_map(|(it, counts)| Some((it.as_ref()?, counts))) {
            let counted = [it.members, it.queues.used, it.bytes.used];
            assert_eq!(counted, expected, "use of {}", it.subject);
            assert!(!it.is_unused(&self.table), "{} has no use", it.subject);
        }
    }

    fn account(&self, number: u32) -> Option<&Account> {
        self.accounts.get(number as usize)?.as_ref()
    }

    fn account_mut(&mut self, number: u32) -> Option<&mut Account> {
        self.accounts.get_mut(number as usize)?.as_mut()
    }

    fn open(&mut self, subject: &Subject) -> u32 {
        if let Some(number) = self.by_subject.get(subject) {
            return *number;
        }
        let number = self.free.pop().unwrap_or_else(|| {
            self.accounts.push(None);
            u32::try_from(self.accounts.len() - 1).unwrap_or(NIL)
        });
        if let Some(slot) = self.accounts.get_mut(number as usize) {
            *slot = Some(Account {
                subject: subject.clone(),
                members: 0,
                queues: Usage::default(),
                bytes: Usage::default(),
                bytes_max: None,
                elsewhere: 0,
            });
        }
        self.by_subject.insert(subject.clone(), number);
        number
    }

    fn close_if_unused(&mut self, number: u32) {
        let slot = self.accounts.get_mut(number as usize);
        let is_unused = |it: &mut Account| it.is_unused(&self.table);
        if let Some(account) = slot.and_then(|slot| slot.take_if(is_unused)) {
            self.by_subject.remove(&account.subject);
            self.free.push(number);
        }
    }
}

impl Account {
    fn is_unused(&self, table: &QuotaTable) -> bool {
        self.members == 0 && !table.contains_key(&self.subject)
    }

    fn stored_bytes(&self) -> Option<QuotaExceeded> {
        Some(QuotaExceeded {
            subject: self.subject.clone(),
            resource: Resource::StoredBytes,
            limit: self.bytes_max?,
            used: self.bytes.used + self.elsewhere,
        })
    }
}

fn subjects_of(queue: &Queue, topology: &Topology) -> [Option<Subject>; 2] {
    let identity = queue.identity();
    let vhost = topology.vhost_name(identity.vhost).cloned();
    [
        vhost.map(Subject::Vhost),
        identity.creator.as_deref().cloned(),
    ]
}

/// The group that serves a queue counts its bytes, so a partial or discarded copy has none.
#[inline]
fn charged_bytes(queue: &Queue) -> u64 {
    queue.bytes() * u64::from(queue.is_listed())
}

/// Queues that the broker creates for its own purposes do not count against `max-queues`.
fn is_counted(queue: &Queue) -> bool {
    let is_reply = queue.is_transient() && queue.identity().name.starts_with(REPLY_QUEUE);
    !queue.is_dead_letter() && !is_reply
}
