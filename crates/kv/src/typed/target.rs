//! The key that an operation works on.

use tanda_base::ReplyTo;

use super::keys::Found;
use super::{Arguments, Document, Done, State, invalid};
use crate::body::{Body, Key, Map, Set};
use crate::change::{self, Change};
use crate::commands::ReplyBudget;
use crate::datum::{Datum, DatumForm};
use crate::keyspace::{Keyspace, Step};
use crate::list::List;
use crate::op::KvError;
use crate::ranking::Ranking;
use crate::waits::WaitTarget;

pub(crate) struct Target<'a, 's> {
    pub(super) space: &'a mut Keyspace,
    pub(super) step: &'a mut Step<'s>,
    pub(super) name: &'a str,
    pub(super) found: Found,
    pub(super) arguments: &'a Arguments,
    pub(super) budget: ReplyBudget,
    pub(super) reply: ReplyTo,
    pub(super) wait_ms: u64,
}

/// Defines an accessor for a body of one kind.
macro_rules! body {
    ($name:ident, $variant:ident, $type:ty) => {
        pub(super) fn $name(&self) -> Result<&$type, KvError> {
            let key = self.key()?;
            match &key.body {
                Body::$variant(body) => Ok(body),
                _ => Err(KvError::WrongType {
                    found: key.body.storage(),
                }),
            }
        }
    };
}

impl Target<'_, '_> {
    body!(value, Value, Datum);
    body!(counter, Counter, i64);
    body!(map, Map, Map);
    body!(list, List, List);
    body!(set, Set, Set);
    body!(ranking, Ranking, Ranking);

    pub(super) fn key(&self) -> Result<&Key, KvError> {
        let key = self.space.store.keys.get(self.found.id);
        key.ok_or(KvError::NotFound)
    }

    pub(super) fn state(&self) -> &State {
        self.key().map_or(&State::None, Key::state)
    }

    pub(super) fn set_state(&mut self, state: State) {
        self.space.set_state(self.step, self.found.id, state);
    }

    /// Makes a change that needs no further memory.
    pub(super) fn change(&mut self, change: Change) {
        self.space.record_change(self.step, self.found.id, change);
        self.space.remove_if_empty(self.step, self.found.id);
    }

    /// Makes a change, unless memory or disk space is short.
    pub(super) fn add(&mut self, change: Change) -> Result<(), KvError> {
        self.space.check_capacity(self.step, false)?;
        self.change(change);
        Ok(())
    }

    pub(super) fn add_field(&mut self, field: &str, datum: Datum) -> Result<(), KvError> {
        let field = field.into();
        self.add(Change::Field { field, datum })
    }

    /// Removes a field, and returns whether it existed.
    pub(super) fn remove_field(&mut self, field: &str) -> Result<bool, KvError> {
        let exists = self.map()?.fields().contains_key(field);
        if exists {
            let field = field.into();
            self.change(Change::FieldRemoved { field });
        }
        Ok(exists)
    }

    /// The fields that start with `prefix`, each without it.
    pub(super) fn fields_under<'t>(
        &'t self,
        prefix: &'t str,
    ) -> Result<impl Iterator<Item = (&'t str, &'t Datum)>, KvError> {
        let from = self.map()?.fields().range(Box::from(prefix)..);
        Ok(from.map_while(move |(field, datum)| Some((field.strip_prefix(prefix)?, datum))))
    }

    /// Takes the next sequence number, for an element that is about to be added.
    pub(super) fn next_sequence(&mut self) -> Result<u64, KvError> {
        self.space.check_capacity(self.step, false)?;
        let next = if let State::Sequence(last) = self.state() {
            last.saturating_add(1)
        } else {
            1
        };
        self.set_state(State::Sequence(next));
        Ok(next)
    }

    /// Collects entries of a reply, within its budget.
    pub(super) fn collect<T>(
        &self,
        entries: impl Iterator<Item = T>,
        bytes: impl Fn(&T) -> usize,
    ) -> Result<Vec<T>, KvError> {
        let mut budget = self.budget;
        let charged = entries.map(|it| budget.take(bytes(&it)).map(|()| it));
        charged.collect()
    }

    /// Refuses an element that no reply could return, because it would block those behind it.
    pub(super) fn check_readable(&self, argument: &str, reply: &Document) -> Result<(), KvError> {
        let (mut budget, bytes) = (self.budget, reply.json_bytes());
        if let Err(KvError::AnswerTooLarge { bytes_max }) = budget.take(bytes) {
            return invalid(format!(
                "the argument {argument} needs a result of {bytes} bytes; the maximum is \
                 {bytes_max}"
            ));
        }
        Ok(())
    }

    pub(super) fn array(&self, items: impl Iterator<Item = Document>) -> Result<Document, KvError> {
        Ok(Document::array(
            self.collect(items, Document::memory_bytes)?,
        ))
    }

    pub(super) fn object<'n>(
        &self,
        fields: impl Iterator<Item = (&'n str, Document)>,
    ) -> Result<Document, KvError> {
        let fields = fields.map(|(name, value)| (name.to_owned(), value));
        let fields = self.collect(fields, |it| it.0.len() + it.1.memory_bytes())?;
        Ok(Document::object(fields))
    }

    pub(super) fn wait(&mut self, target: WaitTarget) -> Done {
        let name = self.name.into();
        match (self.space).wait(self.step, self.reply, name, target, self.wait_ms) {
            true => Ok(None),
            false => Err(KvError::TimedOut),
        }
    }
}

/// Stores several payloads as one.
pub(super) fn pack<'a>(parts: impl IntoIterator<Item = &'a Datum>) -> Datum {
    let mut bytes = Vec::new();
    (parts.into_iter()).for_each(|it| change::put_datum(&mut bytes, it));
    Datum::new(DatumForm::Bytes, &bytes)
}

/// The payloads that [`pack`] has stored.
pub(super) fn parts(packed: &Datum) -> impl Iterator<Item = Datum> {
    let mut reader = tanda_base::Reader::new(&packed.bytes);
    core::iter::from_fn(move || reader.has_more().then(|| change::datum(&mut reader).ok())?)
}

/// A known number of payloads that [`pack`] has stored.
pub(super) fn unpack<const N: usize>(packed: &Datum) -> [Datum; N] {
    let mut parts = parts(packed);
    core::array::from_fn(|_| parts.next().unwrap_or_else(|| Datum::of_text("")))
}

/// A name within a field, preceded by its length so that no other name has it as a prefix.
pub(super) fn delimited(name: &str) -> String {
    format!("{:04x}{name}", name.len())
}

/// A number in a field, where hex digits of a fixed width keep the numbers in order.
pub(super) fn hex_at(field: &str, index: usize) -> u64 {
    let digits = field.get(16 * index..16 * (index + 1)).unwrap_or_default();
    u64::from_str_radix(digits, 16).unwrap_or(0)
}
