//! Uploads of blobs. An upload is a hidden map of its chunks by offset, so it is durable, counts
//! against memory, and expires when it is idle.

use tanda_base::Millis;

use super::declaration::Upload;
use super::keys::Keys;
use super::target::hex_at;
use super::{
    Content, DataType, Declaration, Done, Expiry, Namespace, Right, State, UploadStep, done,
    invalid,
};
use crate::blob::Blob;
use crate::body::{Body, Map, NEVER};
use crate::change::Change;
use crate::datum::{Datum, DatumForm};
use crate::object;
use crate::op::{KeyFilter, KvError};

const IDLE_MS: u64 = 600_000;
const CHUNKS_MAX: usize = 65_536;
/// A smaller blob becomes an ordinary value, which needs no second key.
const CHUNKED_BYTES_MIN: u64 = 4 << 10;

pub(super) struct Uploads<'a, 's> {
    pub(super) keys: Keys<'a, 's>,
    pub(super) id: &'a str,
    pub(super) caller: &'a dyn KeyFilter,
    pub(super) connection: u128,
}

impl Uploads<'_, '_> {
    pub(super) fn run(mut self, step: UploadStep) -> Done {
        match step {
            UploadStep::Begin {
                key,
                total_bytes,
                expiry,
                precondition,
                is_scoped,
            } => self.begin(Upload {
                key,
                total_bytes,
                received_bytes: 0,
                expires_at: (expiry != Expiry::Never).then(|| Millis(self.keys.time_of(expiry))),
                precondition,
                connection: is_scoped.then_some(self.connection),
            }),
            UploadStep::Chunk(offset, data) => self.add(offset, data),
            UploadStep::Commit => self.commit(),
            UploadStep::Abort => self.abort(),
            // The upload may have expired, and another client may have reused its ID.
            UploadStep::Disconnect => match self.find().is_ok_and(|it| it.1.connection.is_some()) {
                true => self.abort(),
                false => done(false),
            },
        }
    }

    fn abort(&mut self) -> Done {
        match self.find().map(|it| it.0) {
            Ok(id) => {
                self.keys.space.discard(self.keys.step, id);
                done(true)
            }
            Err(KvError::NotFound) => done(false),
            Err(error) => Err(error),
        }
    }

    /// The id, the state and the chunks of the upload, if the caller may continue it.
    fn find(&self) -> Result<(u64, &Upload, &Map), KvError> {
        let key = (self.keys.space).find_in(self.keys.step.now, Namespace::Uploads, self.id);
        let key = key.ok_or(KvError::NotFound)?;
        let (State::Upload(upload), Body::Map(chunks)) = (key.state(), &key.body) else {
            return Err(KvError::NotFound);
        };
        let rights = self.caller.rights(&upload.key);
        rights.require(Right::Produce, "the upload's key")?;
        if upload.connection.is_some_and(|it| it != self.connection) {
            return invalid("the upload with this upload_id belongs to another connection");
        }
        Ok((key.id, upload, chunks))
    }

    fn begin(&mut self, upload: Upload) -> Done {
        if !matches!(self.find(), Err(KvError::NotFound)) {
            return Err(KvError::Exists);
        }
        self.keys.space.check_capacity(self.keys.step, true)?;
        let reply = object! {
            upload_id: self.id,
            total_size: upload.total_bytes,
            expires_in_ms: IDLE_MS,
            connection_scoped: upload.connection.is_some(),
        };
        let (data_type, state) = (DataType::BinaryString, State::Upload(Box::new(upload)));
        let declaration = Declaration { data_type, state };
        self.keys.create_hidden(self.id, declaration, Some(IDLE_MS));
        done(reply)
    }

    fn add(&mut self, offset: u64, datum: Datum) -> Done {
        let (id, upload, chunks) = self.find()?;
        let (size, total) = (datum.bytes.len() as u64, upload.total_bytes);
        let end = offset.saturating_add(size);
        if size == 0 || end > total {
            return invalid(format!(
                "data of {size} bytes at offset {offset} is empty or exceeds total_size {total}"
            ));
        }
        let field_of = |offset: u64| Box::<str>::from(format!("{offset:016x}"));
        let before = chunks.fields().range(..field_of(end)).next_back();
        if before.is_some_and(|(at, it)| hex_at(at, 0) + it.bytes.len() as u64 > offset) {
            return invalid(format!(
                "the chunk at offset {offset} overlaps an earlier one"
            ));
        }
        if chunks.fields().len() >= CHUNKS_MAX {
            return invalid(format!(
                "an upload has at most {CHUNKS_MAX} chunks; send larger ones"
            ));
        }
        let mut upload = Box::new(upload.clone());
        let Keys { space, step, .. } = &mut self.keys;
        space.check_capacity(step, false)?;
        upload.received_bytes += size;
        let reply = object! { received: upload.received_bytes, total_size: total };
        let (field, expires_at) = (field_of(offset), step.expiry_after(Some(IDLE_MS)));
        space.record_change(step, id, Change::Field { field, datum });
        space.record_change(step, id, Change::Expires { expires_at });
        space.set_state(step, id, State::Upload(upload));
        done(reply)
    }

    fn commit(&mut self) -> Done {
        let (id, upload, _) = self.find()?;
        let (received, total) = (upload.received_bytes, upload.total_bytes);
        if received < total {
            return invalid(format!(
                "the upload is incomplete: {received} of {total} bytes have arrived"
            ));
        }
        let expires_at = upload
            .expires_at
            .map(|at| self.keys.step.wall_offset.to_wall(at));
        let expiry = expires_at.map_or(Expiry::Never, Expiry::At);
        let (key, precondition) = (upload.key.clone(), upload.precondition);
        let rights = self.caller.rights(&key);
        // A client can repeat a refused commit at no cost, so it must not copy the blob.
        let found = (self.keys).check_put(&key, DataType::BinaryString, precondition, rights)?;
        (self.keys.space).check_capacity(self.keys.step, found.is_none())?;
        let keeps_chunks = total >= CHUNKED_BYTES_MIN;
        let copied: Vec<&[u8]> = match keeps_chunks {
            true => Vec::new(),
            false => self
                .find()?
                .2
                .fields()
                .values()
                .map(|it| &*it.bytes)
                .collect(),
        };
        let content = Content::Value(Datum::new(DatumForm::Bytes, &copied.concat()));
        let reply = self.keys.put(&key, content, expiry, precondition, rights)?;
        // An expiry in the past leaves no value.
        let stored = self.keys.space.find(self.keys.step.now, &key);
        match stored.filter(|it| keeps_chunks && matches!(it.body, Body::Value(_))) {
            Some(value) => self.attach(value.id, &Blob::new(id, total)),
            None => self.keys.space.discard(self.keys.step, id),
        }
        Ok(reply)
    }

    /// Turns the upload into the chunks of the value `id`, which frees the upload's ID.
    fn attach(
        &mut self,
        id: u64,
        &Blob {
            chunks_id, size, ..
        }: &Blob,
    ) {
        let Keys { space, step, .. } = &mut self.keys;
        let name = chunks_id.to_string().into();
        space.set_state(step, chunks_id, State::Chunks);
        space.record_change(step, chunks_id, Change::Renamed { name });
        space.record_change(step, chunks_id, Change::Expires { expires_at: NEVER });
        space.record_change(step, id, Change::Blob { chunks_id, size });
    }
}
