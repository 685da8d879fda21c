//! The commands that work on a key of any type.

use tanda_base::{Millis, ReplyTo};

use super::operations::objects;
use super::target::Target;
use super::text::{excerpt, format_time};
use super::{
    Action, Arguments, Content, DataType, Declaration, Detail, Document, Done, Expiry, Inspection,
    Namespace, Object, Precondition, Right, Rights, State, done, invalid, is_read,
};
use crate::body::{Key, NEVER};
use crate::change::Change;
use crate::commands::ReplyBudget;
use crate::datum::{Datum, DatumForm, KeyType};
use crate::keyspace::{Keyspace, Outcome, Step};
use crate::object;
use crate::op::{KeyFilter, KeyScan, KvError, KvReply};

/// How long the marker of an object that is being created waits for it.
const CREATION_MS: u64 = 60_000;
const NO_EXPIRY: &str = "the broker's queues and exchanges cannot expire; remove ttl_ms and \
                         expires_at_unix_nano";

pub(super) struct Keys<'a, 's> {
    pub(super) space: &'a mut Keyspace,
    pub(super) step: &'a mut Step<'s>,
    pub(super) budget: ReplyBudget,
}

/// What a name refers to.
#[derive(Clone, Copy, Debug)]
pub(super) struct Found {
    pub(super) data_type: DataType,
    /// The key or marker; 0 for an object without a marker.
    pub(super) id: u64,
    /// The queue or exchange; 0 for a key.
    pub(super) object: u64,
    pub(super) version: u64,
    expires_at: u64,
}

impl<'s> Keys<'_, 's> {
    pub(super) fn run(&mut self, name: &str, action: Action, reply: ReplyTo) -> Done {
        let found = self.find(name).ok_or(KvError::NotFound);
        let none = &Arguments::default();
        match action {
            Action::Inspect(Inspection::Exists) => done(found.is_ok()),
            Action::Inspect(it) => inspect(&mut self.target(name, found?, none, reply), it),
            Action::Put {
                content,
                expiry,
                precondition,
                rights,
            } => self.put(name, content, expiry, precondition, rights),
            Action::Expire(expiry) => self.expire(found?, expiry),
            Action::Operate {
                operation,
                arguments,
                rights,
                wait_ms,
            } => {
                let target = self.target(name, found?, &arguments, reply);
                operate(&mut Target { wait_ms, ..target }, &operation, rights)
            }
            Action::Claim(claim) => {
                let mut found = found?;
                if found.data_type != DataType::ReliableQueue {
                    return Err(KvError::NotFound);
                }
                if found.id == 0 {
                    found.id = self.mark(name, found.data_type, found.object);
                }
                objects::claim(&mut self.target(name, found, none, reply), &claim)
            }
            Action::EndClaim(claim) => match found {
                Ok(found) if found.data_type == DataType::ReliableQueue && found.id != 0 => {
                    objects::end_claim(&mut self.target(name, found, none, reply), &claim)
                }
                Ok(_) | Err(_) => done(false),
            },
        }
    }

    fn target<'t>(
        &'t mut self,
        name: &'t str,
        found: Found,
        arguments: &'t Arguments,
        reply: ReplyTo,
    ) -> Target<'t, 's> {
        Target {
            space: self.space,
            step: self.step,
            name,
            found,
            arguments,
            budget: self.budget,
            reply,
            wait_ms: 0,
        }
    }

    /// Resolves a name as a key, a queue or an exchange, in that order.
    fn find(&self, name: &str) -> Option<Found> {
        let Some(key) = self.space.find(self.step.now, name) else {
            return self.find_object(name);
        };
        Some(Found {
            data_type: key.data_type(),
            id: key.id,
            object: 0,
            version: key.version,
            expires_at: key.expires_at,
        })
    }

    fn find_object(&self, name: &str) -> Option<Found> {
        let (data_type, object) = self.step.objects.find(self.step.vhost, name)?;
        // A marker may have outlived an earlier object of this name.
        let is_current = |marker: &&Key| {
            marker.data_type().is_broker_queue() == data_type.is_broker_queue()
                && [Some(0), Some(object)].contains(&marker.state().object_id())
        };
        let marker = self.space.find_in(self.step.now, Namespace::Markers, name);
        let marker = marker.filter(is_current);
        Some(Found {
            data_type: marker.map_or(data_type, Key::data_type),
            id: marker.map_or(0, |it| it.id),
            object,
            version: Object::VERSION,
            expires_at: NEVER,
        })
    }

    pub(super) fn put(
        &mut self,
        name: &str,
        content: Content,
        expiry: Expiry,
        precondition: Precondition,
        rights: Rights,
    ) -> Done {
        let (data_type, (state, change)) = match content {
            Content::Value(datum) => {
                let (data_type, version) = (datum.data_type(), 0);
                (
                    data_type,
                    (State::None, Some(Change::Value { version, datum })),
                )
            }
            Content::New(data_type, options) => (data_type, data_type.create(&options)?),
        };
        let found = self.check_put(name, data_type, precondition, rights)?;
        if data_type.is_object() {
            return match expiry {
                Expiry::Never => self.put_object(name, data_type, found),
                Expiry::After(_) | Expiry::At(_) => invalid(NO_EXPIRY),
            };
        }
        let expires_at = self.time_of(expiry);
        if expires_at <= self.step.now.0 {
            (self.space).remove(self.step, found.map_or(0, |it| it.id));
            return done(true);
        }
        self.space.check_capacity(self.step, found.is_none())?;
        let id = self.replace(name, found, data_type, expires_at);
        if !data_type.is_value() {
            let declaration = Box::new(Declaration { data_type, state });
            (self.space).record_change(self.step, id, Change::Declared(declaration));
        }
        let unused = self.space.unused_version();
        let version = found.map_or(unused, |it| it.version.saturating_add(1));
        let versioned = match change {
            Some(Change::Value { datum, .. }) => [Some(Change::Value { version, datum }), None],
            change => [change, Some(Change::Version { version })],
        };
        for change in versioned.into_iter().flatten() {
            self.space.record_change(self.step, id, change);
        }
        self.space.serve_all(self.step, name);
        done(true)
    }

    /// Checks that the caller may write this type to the name. Returns what the write replaces.
    pub(super) fn check_put(
        &mut self,
        name: &str,
        data_type: DataType,
        precondition: Precondition,
        rights: Rights,
    ) -> Result<Option<Found>, KvError> {
        self.space.remove_if_expired(self.step, name);
        let found = self.find(name);
        check(precondition, found)?;
        if let Some(found) = found {
            if found.object != 0 && found.data_type != data_type {
                return Err(KvError::Exists);
            }
            if found.data_type.key_type() != data_type.key_type() {
                rights.require(Right::Admin, name)?;
            }
        }
        Ok(found)
    }

    /// Returns the id of an empty key, or of the value that is about to be overwritten.
    fn replace(&mut self, name: &str, old: Option<Found>, new: DataType, expires_at: u64) -> u64 {
        if let Some(old) = old {
            if old.data_type.is_value() && new.is_value() {
                if old.expires_at != expires_at {
                    (self.space).record_change(self.step, old.id, Change::Expires { expires_at });
                }
                return old.id;
            }
            self.space.discard(self.step, old.id);
        }
        (self.space).create(self.step, name, new.storage(), expires_at)
    }

    /// A key that has the name stays until the object exists, so that a failure loses nothing.
    fn put_object(&mut self, name: &str, data_type: DataType, found: Option<Found>) -> Done {
        let existing = self.find_object(name);
        if existing.is_some_and(|it| it.data_type != data_type) {
            return Err(KvError::Exists);
        }
        let id = existing.map_or(0, |it| it.object);
        let marker = existing.and_then(|it| self.space.store.keys.get(it.id));
        let mut detail = Detail::None;
        if marker.is_none_or(|it| it.state().object_id() != Some(id)) {
            self.space.check_capacity(self.step, marker.is_none())?;
            self.mark(name, data_type, id);
            detail = Detail::Marked;
        }
        if let Some(key) = found.filter(|it| it.object == 0 && id != 0) {
            self.space.remove(self.step, key.id);
        }
        Ok(Some(KvReply::Object(Box::new(Object {
            data_type,
            id,
            detail,
        }))))
    }

    /// Replaces the marker of a name, and returns its id.
    fn mark(&mut self, name: &str, data_type: DataType, object: u64) -> u64 {
        let ttl_ms = (object == 0).then_some(CREATION_MS);
        let sequence = 0;
        let state = State::Marker { object, sequence };
        self.create_hidden(name, Declaration { data_type, state }, ttl_ms)
    }

    /// Creates a marker or an upload in place of any with that name.
    pub(super) fn create_hidden(&mut self, name: &str, new: Declaration, ttl: Option<u64>) -> u64 {
        if let Some(old) = self.space.store.find_in(new.state.namespace(), name) {
            self.space.discard(self.step, old.id);
        }
        let expires_at = self.step.expiry_after(ttl);
        let id = self.space.create(self.step, name, KeyType::Map, expires_at);
        (self.space).record_change(self.step, id, Change::Declared(Box::new(new)));
        id
    }

    fn expire(&mut self, found: Found, expiry: Expiry) -> Done {
        let expires_at = self.time_of(expiry);
        if found.object != 0 {
            return match expiry == Expiry::Never {
                true => done(true),
                false => invalid(NO_EXPIRY),
            };
        }
        if expires_at <= self.step.now.0 {
            self.space.remove(self.step, found.id);
        } else {
            (self.space).record_change(self.step, found.id, Change::Expires { expires_at });
            self.space.raise_version(self.step, found.id);
        }
        done(true)
    }

    pub(super) const fn time_of(&self, expiry: Expiry) -> u64 {
        match expiry {
            Expiry::Never => NEVER,
            Expiry::After(ttl_ms) => self.step.expiry_after(Some(ttl_ms)),
            Expiry::At(at) => self.step.wall_offset.to_own(at).0,
        }
    }

    pub(super) fn delete(&mut self, mut names: Vec<Box<str>>) -> KvReply {
        let (mut count, mut objects) = (0, Vec::new());
        names.sort_unstable();
        names.dedup();
        for name in names {
            match self.find(&name) {
                Some(found) if found.object != 0 => objects.push((name, found.data_type)),
                Some(found) => {
                    self.space.remove(self.step, found.id);
                    count += 1;
                }
                None => {}
            }
        }
        KvReply::Deleted { count, objects }
    }

    pub(super) fn scan(&self, prefix: &str, mut scan: KeyScan<impl KeyFilter>) -> Outcome {
        let is_listed = |key: &Key| {
            key.name.starts_with(prefix)
                && match key.namespace() {
                    Namespace::Keys => true,
                    Namespace::Markers => self.find(&key.name).is_some_and(|it| it.id == key.id),
                    Namespace::Uploads | Namespace::Chunks => false,
                }
        };
        loop {
            let result = (self.space).scan(self.step.now, &scan, self.budget, &is_listed);
            if result != Err(KvError::BadCursor) || scan.cursor.take().is_none() {
                return result;
            }
        }
    }
}

const fn check(wanted: Precondition, found: Option<Found>) -> Result<(), KvError> {
    match (found, wanted.if_version) {
        (None, None) if !wanted.if_present => Ok(()),
        (None, _) => Err(KvError::NotFound),
        (Some(_), _) if wanted.if_absent => Err(KvError::Exists),
        (Some(it), Some(version)) if it.version != version => {
            Err(KvError::VersionConflict { found: it.version })
        }
        (Some(_), _) => Ok(()),
    }
}

fn operate(target: &mut Target<'_, '_>, operation: &str, rights: Rights) -> Done {
    let Found { data_type, .. } = target.found;
    let Some(run) = data_type.operation(operation) else {
        let (name, known) = (data_type.name(), data_type.operation_names().join(", "));
        let (operation, known) = (
            excerpt(operation),
            if known.is_empty() { "none" } else { &known },
        );
        return invalid(format!(
            "a key of type {name} has no operation {operation}; it has {known}"
        ));
    };
    let takes = data_type.is_broker_queue() && operation != "ENQUEUE";
    let right = match is_read(operation) || takes {
        true => Right::Consume,
        false => Right::Produce,
    };
    rights.require(right, target.name)?;
    let reply = run(target)?;
    if reply.is_some() && !is_read(operation) && target.found.object == 0 {
        target.space.raise_version(target.step, target.found.id);
    }
    Ok(reply)
}

fn inspect(target: &mut Target<'_, '_>, inspection: Inspection) -> Done {
    let (key, found, now) = (target.name, target.found, target.step.now);
    let expires_at = (found.expires_at != NEVER).then_some(Millis(found.expires_at));
    let (type_name, version) = (found.data_type.name(), found.version);
    match inspection {
        Inspection::Exists => done(true),
        Inspection::Type => done(type_name),
        Inspection::Ttl => expires_at.map_or_else(|| done(-1_i64), |at| done(now.until(at))),
        Inspection::Memory => done(object! {
            key: key,
            type: type_name,
            version: version,
            access_count: 0_u64,
            approx_bytes: target.key().map_or(key.len(), Key::memory_bytes)
                + target.space.store.chunks_of(found.id).map_or(0, Key::memory_bytes),
            compressed: false,
        }),
        Inspection::Get => match found.data_type.get()(target)? {
            Some(KvReply::Document(value)) => {
                let whole = object! { key: key, type: type_name, value: value, version: version };
                let expires_at = expires_at.map(|at| target.step.wall_offset.to_wall(at));
                done(whole.with("expires_at", expires_at.map(format_time)))
            }
            object => Ok(object),
        },
        Inspection::BlobRead { offset, length } => {
            let blob = target
                .key()
                .ok()
                .and_then(|it| target.space.store.value(it));
            let blob = blob.filter(|it| it.form == DatumForm::Bytes);
            let found = KeyType::Other(found.data_type);
            let blob = blob.ok_or(KvError::WrongType { found })?;
            let size = blob.bytes.len();
            let Some(start) = usize::try_from(offset).ok().filter(|it| *it <= size) else {
                return invalid(format!("the offset {offset} is beyond the size {size}"));
            };
            let end = usize::try_from(length).map_or(size, |it| start.saturating_add(it));
            let bytes = blob.bytes.slice(start..end);
            let data = Document::plain(&Datum { bytes, ..blob });
            done(object! { key: key, version: version, offset: offset, size: size, data: data })
        }
    }
}
