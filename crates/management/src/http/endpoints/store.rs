//! Reads Amaquet's key-value store. A caller sees the keys on which it has the read permission.

use axum::extract::{Path, RawQuery};
use data_encoding::BASE64;
use tanda_api::store::{StoredEntry, StoredKey, StoredKeys, StoredValue};
use tanda_model::{
    Caller, Datum, DatumForm, IndexRange, KeyScan, KeyType, KvError, KvOp, KvRead, KvReply,
    KvRequest, Permission, RankingPart, RankingSpan, VhostId,
};

use crate::http::auth::AuthContext;
use crate::http::protocol::{Answer, Json, Problem, Query, bad, no_vhost};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

const PAGE_SIZE: u8 = 50;
const GLOB_BYTES_MAX: usize = 255;
const VALUE_BYTES_MAX: usize = 16 << 10;
/// Bounds the shard's work for a map or set, which the store can only return whole.
const REPLY_BYTES_MAX: usize = 1 << 20;

pub(super) fn routes(routes: &mut Routes) {
    let path = "/api/tanda/vhosts/{vhost}/store";
    routes.get(path, "List stored keys", list).query(&[
        ("match", "A glob over the names"),
        ("cursor", "The `next_cursor` of the previous page"),
    ]);
    routes
        .get(&format!("{path}/{{key}}"), "Read a stored key", show)
        .query(&[("page", "The page of a collection, from 1")]);
}

async fn list(
    state: Api,
    auth: AuthContext,
    Path(vhost): Path<String>,
    RawQuery(query): RawQuery,
) -> Answer<StoredKeys> {
    if !auth.principal.can_see_vhost(&vhost) {
        return Err(no_vhost(&vhost));
    }
    let query = Query::read(query.as_deref())?;
    let glob = query.text("match").filter(|it| !it.is_empty());
    if let Some(len) = glob.map(str::len).filter(|len| *len > GLOB_BYTES_MAX) {
        return Err(bad(format!(
            "match has {len} bytes, but the maximum is {GLOB_BYTES_MAX}"
        )));
    }
    let store = Store::open(&state, &vhost).await?;
    let key = auth.principal.key().cloned();
    let scan = KvOp::Scan(KeyScan {
        caller: key.map_or(Caller::Anyone, Caller::Key),
        glob: glob.map(Into::into),
        cursor: query.text("cursor").map(Into::into),
        limit: PAGE_SIZE.into(),
    });
    let Ok(KvReply::Scanned { keys, cursor }) = store.run(scan, REPLY_BYTES_MAX).await? else {
        return Err(bad("the cursor is not the next_cursor of an earlier page"));
    };
    let mut page = StoredKeys {
        keys: Vec::new(),
        next_cursor: cursor.map(Into::into),
    };
    // The engine filters by an API key's grants, but does not know a user's permissions.
    let principal = &auth.principal;
    for name in keys {
        if principal.has_permission(Permission::Consume, &vhost, &name) {
            let found = store.describe(&name).await?;
            page.keys.extend(found.map(|(_, key)| key));
        }
    }
    Ok(Json(page))
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
    RawQuery(query): RawQuery,
) -> Answer<StoredValue> {
    auth.require_on_queue(Permission::Consume, &vhost, &name, "ReadKey")?;
    let page = Query::read(query.as_deref())?.number("page")?.unwrap_or(1);
    let offset = (page - 1).saturating_mul(PAGE_SIZE.into());
    let store = Store::open(&state, &vhost).await?;
    let not_found = || Problem::not_found(format!("there is no key named {name:?}"));
    let (kind, key) = store.describe(&name).await?.ok_or_else(not_found)?;
    let Ok(KvReply::Count(length)) = store.read(&name, KvRead::Length(kind)).await? else {
        return Err(not_found());
    };
    let (entries, too_large) = match store.read(&name, page_of(kind, offset)).await? {
        Ok(reply) => (entries(reply, offset), false),
        Err(KvError::AnswerTooLarge { .. }) => (Vec::new(), true),
        Err(_replaced) => return Err(not_found()),
    };
    Ok(Json(StoredValue {
        key,
        length,
        entries,
        too_large,
    }))
}

/// The keys of one virtual host.
struct Store<'a> {
    state: &'a ApiState,
    vhost: VhostId,
}

type KvResult = Result<Result<KvReply, KvError>, Problem>;

impl<'a> Store<'a> {
    async fn open(state: &'a ApiState, name: &str) -> Result<Self, Problem> {
        let vhost = vhosts::id_of(state, name).await?;
        Ok(Self { state, vhost })
    }

    /// `None` if the key does not exist.
    async fn describe(&self, name: &str) -> Result<Option<(KeyType, StoredKey)>, Problem> {
        let kind = self.read(name, KvRead::Kind).await?;
        let ttl = self.read(name, KvRead::Ttl).await?;
        let (Ok(KvReply::Kind(kind)), Ok(KvReply::TtlMs(ttl_ms))) = (kind, ttl) else {
            return Ok(None);
        };
        let key = StoredKey {
            name: name.to_owned(),
            kind: kind.name().to_owned(),
            ttl_ms,
        };
        Ok(Some((kind, key)))
    }

    async fn read(&self, key: &str, read: KvRead) -> KvResult {
        // A range is bounded by its count, and shares its payloads with the store.
        let is_range = matches!(read, KvRead::Items(_) | KvRead::Range(_));
        let bytes_max = if is_range {
            usize::MAX
        } else {
            REPLY_BYTES_MAX
        };
        let key = key.into();
        self.run(KvOp::Read { key, read }, bytes_max).await
    }

    async fn run(&self, op: KvOp, answer_bytes_max: usize) -> KvResult {
        let request = KvRequest {
            vhost: self.vhost,
            answer_bytes_max,
            op,
        };
        Ok(self.state.client.run_kv(request).await?)
    }
}

fn page_of(kind: KeyType, offset: usize) -> KvRead {
    let start = i64::try_from(offset).unwrap_or(i64::MAX);
    let stop = start.saturating_add(i64::from(PAGE_SIZE) - 1);
    let range = IndexRange { start, stop };
    match kind {
        KeyType::Value => KvRead::Value,
        KeyType::Counter => KvRead::Counter,
        KeyType::Map => KvRead::Fields,
        KeyType::List => KvRead::Items(range),
        KeyType::Set => KvRead::Members,
        KeyType::Ranking => KvRead::Range(RankingPart {
            span: RankingSpan::Ranks(range),
            reverse: true,
            limit: None,
        }),
        KeyType::Lock | KeyType::Other(_) => KvRead::Exists,
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other replies carry no contents"
)]
fn entries(reply: KvReply, offset: usize) -> Vec<StoredEntry> {
    fn page<T>(all: Vec<T>, offset: usize) -> impl Iterator<Item = T> {
        all.into_iter().skip(offset).take(PAGE_SIZE.into())
    }
    let number = |text: String| Datum::new(DatumForm::Json, text.as_bytes());
    match reply {
        KvReply::Value(it) => vec![entry(None, &it.value)],
        KvReply::Integer(it) => vec![entry(None, &number(it.to_string()))],
        KvReply::Fields(fields) => page(fields, offset)
            .map(|(name, it)| entry(Some(name.into()), &it))
            .collect(),
        KvReply::Members(members) => page(members, offset)
            .map(|it| entry(None, &Datum::new(DatumForm::Text, it.as_bytes())))
            .collect(),
        KvReply::Items(items) => (items.iter().zip(offset..))
            .map(|(it, index)| entry(Some(index.to_string()), it))
            .collect(),
        KvReply::Ranked(members) => (members.into_iter())
            .map(|(name, score)| entry(Some(name.into()), &number(score.to_string())))
            .collect(),
        _ => Vec::new(),
    }
}

fn entry(name: Option<String>, datum: &Datum) -> StoredEntry {
    let shown = &*datum.bytes.slice(0..VALUE_BYTES_MAX);
    let text = || String::from_utf8_lossy(shown).into_owned();
    let (encoding, value) = match datum.form {
        DatumForm::Json => ("json", text()),
        DatumForm::Text => ("text", text()),
        DatumForm::Bytes => ("base64", BASE64.encode(shown)),
    };
    StoredEntry {
        name,
        value,
        encoding: encoding.to_owned(),
        bytes: datum.bytes.len(),
    }
}
