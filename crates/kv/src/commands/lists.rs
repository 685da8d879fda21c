//! Lists.

use tanda_base::Millis;

use super::{ReplyBudget, count};
use crate::body::{Body, Key};
use crate::change::Change;
use crate::datum::{Datum, KeyType};
use crate::keyspace::{Keyspace, Outcome, Step};
use crate::list::List;
use crate::op::{IndexRange, KvError, KvReply, ListSide, TakenFrom};
use crate::typed::{DataType, State};

impl Keyspace {
    fn list_of(&self, id: u64) -> Option<(&Key, &List)> {
        let key = self.store.keys.get(id)?;
        let Body::List(list) = &key.body else {
            return None;
        };
        Some((key, list))
    }

    pub(crate) fn list_range(
        &self,
        now: Millis,
        key: &str,
        range: IndexRange,
        mut budget: ReplyBudget,
    ) -> Outcome {
        let list = self.list(now, key)?;
        let (first, end) = range.within(list.len());
        let mut items = Vec::new();
        for (_, item) in list.skip_to(first).take(end.saturating_sub(first)) {
            budget.take(item.bytes.len())?;
            items.push(item.clone());
        }
        Ok(KvReply::Items(items))
    }

    pub(crate) fn list_push(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        mut items: Vec<Datum>,
        side: ListSide,
        ttl_ms: Option<u64>,
    ) -> Outcome {
        if items.is_empty() {
            let found = self.find_typed(step.now, key, KeyType::List)?;
            return Ok(count(found.map_or(0, |key| key.body.len())));
        }
        let id = self.find_or_create(step, key, KeyType::List, ttl_ms)?;
        let (found, list) = self.list_of(id).ok_or(KvError::NotFound)?;
        check_changeable(found)?;
        found.state().check_items(&items, side)?;
        let (low, high) = list.bounds();
        let added = i64::try_from(items.len()).unwrap_or(i64::MAX);
        let first = match side {
            ListSide::Back => high,
            ListSide::Front => {
                items.reverse();
                low.saturating_sub(added).saturating_add(1)
            }
        };
        self.record_change(step, id, Change::Items { first, items });
        self.trim_to_capacity(step, id);
        let len = self.list_of(id).map_or(0, |(_, list)| list.len());
        self.serve_items(step, key);
        Ok(count(len))
    }

    /// Drops the oldest items of a list that exceeds its capacity.
    pub(crate) fn trim_to_capacity(&mut self, step: &mut Step<'_>, id: u64) {
        if let Some((key, list)) = self.list_of(id)
            && let State::Capacity(capacity) = *key.state()
            && let Some(excess @ 1..) = list.len().checked_sub(capacity)
            && let Some((low, _)) = list.at(excess)
        {
            let (low, high) = (*low, list.bounds().1);
            self.record_change(step, id, Change::Trimmed { low, high });
        }
    }

    /// Pops an item from a non-empty list.
    pub(crate) fn pop_item(&mut self, step: &mut Step<'_>, id: u64, side: ListSide) -> Outcome {
        let (key, list) = self.list_of(id).ok_or(KvError::NotFound)?;
        check_changeable(key)?;
        let item = match side {
            ListSide::Front => list.front(),
            ListSide::Back => list.back(),
        };
        let (position, item) = item.cloned().ok_or(KvError::NotFound)?;
        let origin = Box::new(TakenFrom {
            key: key.name.clone(),
            side,
            id,
            position,
            bounds: list.bounds(),
            expires_at: key.expires_at,
            is_declared: key.declaration.is_some(),
        });
        self.record_change(step, id, Change::ItemRemoved { position });
        self.remove_if_empty(step, id);
        Ok(KvReply::Taken { item, origin })
    }

    /// Restores a popped item that never reached its client.
    pub(crate) fn restore_item(&mut self, step: &mut Step<'_>, item: Datum, mut origin: TakenFrom) {
        if let Some(list) = self.store.keys.get(origin.id) {
            // The list may have been renamed or given another TTL.
            (origin.key, origin.expires_at) = (list.name.clone(), list.expires_at);
        }
        self.remove_if_expired(step, &origin.key);
        if origin.expires_at <= step.now.0 {
            // The item would have expired with its list.
            return;
        }
        let Ok(found) = self.find_typed(step.now, &origin.key, KeyType::List) else {
            // The name now belongs to a key of another type.
            return;
        };
        let is_declared = origin.is_declared || found.is_some_and(|it| it.declaration.is_some());
        if is_declared && found.is_none_or(|it| it.id != origin.id) {
            // The list was deleted or replaced, and the item would have gone with it.
            return;
        }
        let id = match found.map(|key| key.id) {
            Some(id) => id,
            None => {
                // Recreate the list with its id and bounds.
                let change = Change::Created {
                    key_type: KeyType::List,
                    expires_at: origin.expires_at,
                    name: origin.key.clone(),
                };
                self.record_change(step, origin.id, change);
                let version = self.unused_version();
                self.record_change(step, origin.id, Change::Version { version });
                let (low, high) = origin.bounds;
                self.record_change(step, origin.id, Change::Bounds { low, high });
                origin.id
            }
        };
        let Some((_, list)) = self.list_of(id) else {
            return;
        };
        let (low, high) = list.bounds();
        let is_free = id == origin.id && !list.has(origin.position);
        let first = match origin.side {
            _ if is_free => origin.position,
            ListSide::Front => low,
            ListSide::Back => high,
        };
        let items = vec![item];
        self.record_change(step, id, Change::Items { first, items });
        self.serve_items(step, &origin.key);
    }

    pub(crate) fn list_trim(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        range: IndexRange,
    ) -> Outcome {
        let Some(id) = self
            .find_typed(step.now, key, KeyType::List)?
            .map(|key| key.id)
        else {
            return Ok(count(0));
        };
        let Some((found, list)) = self.list_of(id) else {
            return Ok(count(0));
        };
        check_changeable(found)?;
        let (first, end) = range.within(list.len());
        if first == 0 && end == list.len() {
            return Ok(count(end));
        }
        let ends = list
            .at(first)
            .zip(end.checked_sub(1).and_then(|at| list.at(at)));
        match ends.filter(|_| first < end) {
            Some(((low, _), (high, _))) => {
                let (low, high) = (*low, *high);
                self.record_change(step, id, Change::Trimmed { low, high });
            }
            None if found.declaration.is_some() => {
                self.record_change(step, id, Change::Trimmed { low: 1, high: 0 });
            }
            None => self.remove(step, id),
        }
        Ok(count(end.saturating_sub(first)))
    }
}

fn check_changeable(key: &Key) -> Result<(), KvError> {
    match key.data_type() == DataType::Tuple {
        true => Err(KvError::Invalid("a tuple cannot change".to_owned())),
        false => Ok(()),
    }
}
