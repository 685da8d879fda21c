//! Converts key-value commands to engine operations. Each function handles one command family.

use std::borrow::Cow;

use tanda_model::{
    AddedPart, Caller, Condition, Datum, DatumForm, IndexRange, KeyScan, KeyType, KvOp, KvRead,
    KvWrite, ListSide, RankingPart, RankingSpan, RemovedPart,
};
use tanda_wire::amaquet::Payload;
use tanda_wire::amaquet::command::{self, Command, Key, Member, Side, TtlMs};

/// The engine operation for a command; `None` if it is not a key-value command.
pub(super) fn key_op(command: &Command<'_>, caller: &Caller) -> Option<KvOp> {
    any_key(command, caller)
        .or_else(|| value(command))
        .or_else(|| counter(command))
        .or_else(|| map(command))
        .or_else(|| list(command))
        .or_else(|| set(command))
        .or_else(|| ranking(command))
        .or_else(|| lock(command))
}

fn name(key: &Key<'_>) -> Box<str> {
    (&*key.0).into()
}

fn member(member: &Member<'_>) -> Box<str> {
    (&*member.0).into()
}

fn ttl_ms(ttl: Option<TtlMs>) -> Option<u64> {
    ttl.map(|ttl| ttl.0)
}

fn datum(payload: &Payload<'_>) -> Datum {
    match payload {
        Payload::Json(text) => Datum::new(DatumForm::Json, text.as_bytes()),
        Payload::Text(text) => Datum::new(DatumForm::Text, text.as_bytes()),
        Payload::Bytes(bytes) => Datum::new(DatumForm::Bytes, bytes),
    }
}

fn read(key: &Key<'_>, read: KvRead) -> KvOp {
    let key = name(key);
    KvOp::Read { key, read }
}

fn write(key: &Key<'_>, write: KvWrite) -> KvOp {
    let key = name(key);
    KvOp::Write { key, write }
}

fn add(key: &Key<'_>, part: AddedPart, ttl: Option<TtlMs>) -> KvOp {
    let ttl_ms = ttl_ms(ttl);
    write(key, KvWrite::Add { part, ttl_ms })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "see the module")]
fn any_key(command: &Command<'_>, caller: &Caller) -> Option<KvOp> {
    Some(match command {
        Command::KeyExists(it) => read(&it.key, KvRead::Exists),
        Command::KeyKind(it) => read(&it.key, KvRead::Kind),
        Command::KeyDelete(it) => write(&it.key, KvWrite::Delete),
        Command::KeyExpire(it) => {
            let ttl_ms = it.ttl_ms.0;
            write(&it.key, KvWrite::Expire { ttl_ms })
        }
        Command::KeyTtl(it) => read(&it.key, KvRead::Ttl),
        Command::KeyPersist(it) => write(&it.key, KvWrite::Persist),
        Command::KeyRename(it) => {
            let to = name(&it.to);
            write(&it.key, KvWrite::Rename { to })
        }
        Command::KeyScan(it) => {
            let text = |text: &Option<Cow<'_, str>>| text.as_deref().map(Into::into);
            KvOp::Scan(KeyScan {
                caller: caller.clone(),
                glob: text(&it.glob),
                cursor: text(&it.cursor),
                limit: usize::try_from(it.limit.0).unwrap_or(usize::MAX),
            })
        }
        _ => return None,
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "see the module")]
fn value(command: &Command<'_>) -> Option<KvOp> {
    Some(match command {
        Command::ValueSet(it) => {
            let set = KvWrite::SetValue {
                value: datum(&it.value),
                ttl_ms: ttl_ms(it.ttl_ms),
                condition: Condition {
                    if_absent: it.if_absent,
                    if_version: it.if_version,
                },
            };
            write(&it.key, set)
        }
        Command::ValueGet(it) => read(&it.key, KvRead::Value),
        Command::ValueGetMany(it) => KvOp::GetMany {
            keys: it.keys.iter().map(name).collect(),
        },
        Command::ValueDelete(it) => {
            let if_version = it.if_version;
            write(&it.key, KvWrite::DeleteValue { if_version })
        }
        Command::ValueSwap(it) => {
            let swap = KvWrite::SwapValue {
                value: datum(&it.value),
                ttl_ms: ttl_ms(it.ttl_ms),
            };
            write(&it.key, swap)
        }
        _ => return None,
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "see the module")]
fn counter(command: &Command<'_>) -> Option<KvOp> {
    Some(match command {
        Command::CounterAdd(it) => {
            let (by, ttl_ms) = (it.by, ttl_ms(it.ttl_ms));
            write(&it.key, KvWrite::AddCounter { by, ttl_ms })
        }
        Command::CounterGet(it) => read(&it.key, KvRead::Counter),
        Command::CounterSet(it) => {
            let (value, ttl_ms) = (it.value, ttl_ms(it.ttl_ms));
            write(&it.key, KvWrite::SetCounter { value, ttl_ms })
        }
        _ => return None,
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "see the module")]
fn map(command: &Command<'_>) -> Option<KvOp> {
    Some(match command {
        Command::MapSet(it) => {
            let (field, value) = (member(&it.field), datum(&it.value));
            add(&it.key, AddedPart::Field { field, value }, it.ttl_ms)
        }
        Command::MapGet(it) => read(&it.key, KvRead::Field(member(&it.field))),
        Command::MapRemove(it) => {
            let part = RemovedPart::Field(member(&it.field));
            write(&it.key, KvWrite::Remove(part))
        }
        Command::MapAll(it) => read(&it.key, KvRead::Fields),
        Command::MapLength(it) => read(&it.key, KvRead::Length(KeyType::Map)),
        Command::MapAdd(it) => {
            let (field, by) = (member(&it.field), it.by);
            add(&it.key, AddedPart::ToField { field, by }, it.ttl_ms)
        }
        _ => return None,
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "see the module")]
fn list(command: &Command<'_>) -> Option<KvOp> {
    let side = |side| match side {
        Side::Front => ListSide::Front,
        Side::Back => ListSide::Back,
    };
    let places = |start, stop| IndexRange { start, stop };
    Some(match command {
        Command::ListPush(it) => {
            let (values, side) = (it.values.iter().map(datum).collect(), side(it.side));
            add(&it.key, AddedPart::Items { values, side }, it.ttl_ms)
        }
        Command::ListPop(it) => KvOp::Pop {
            key: name(&it.key),
            side: side(it.side),
            wait_ms: it.wait_ms.0,
        },
        Command::ListRange(it) => read(&it.key, KvRead::Items(places(it.start, it.stop))),
        Command::ListLength(it) => read(&it.key, KvRead::Length(KeyType::List)),
        Command::ListTrim(it) => {
            let part = RemovedPart::ItemsBut(places(it.start, it.stop));
            write(&it.key, KvWrite::Remove(part))
        }
        _ => return None,
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "see the module")]
fn set(command: &Command<'_>) -> Option<KvOp> {
    let members = |members: &[Member<'_>]| members.iter().map(member).collect();
    Some(match command {
        Command::SetAdd(it) => {
            let part = AddedPart::Members(members(&it.members));
            add(&it.key, part, it.ttl_ms)
        }
        Command::SetRemove(it) => {
            let part = RemovedPart::Members(members(&it.members));
            write(&it.key, KvWrite::Remove(part))
        }
        Command::SetContains(it) => read(&it.key, KvRead::Contains(member(&it.member))),
        Command::SetMembers(it) => read(&it.key, KvRead::Members),
        Command::SetLength(it) => read(&it.key, KvRead::Length(KeyType::Set)),
        _ => return None,
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "see the module")]
fn ranking(command: &Command<'_>) -> Option<KvOp> {
    Some(match command {
        Command::RankingAdd(it) => {
            let (member, score) = (member(&it.member), it.score.0);
            add(&it.key, AddedPart::Score { member, score }, it.ttl_ms)
        }
        Command::RankingRemove(it) => {
            let part = RemovedPart::Score(member(&it.member));
            write(&it.key, KvWrite::Remove(part))
        }
        Command::RankingScore(it) => read(&it.key, KvRead::Score(member(&it.member))),
        Command::RankingRank(it) => {
            let (member, reverse) = (member(&it.member), it.reverse);
            read(&it.key, KvRead::Rank { member, reverse })
        }
        Command::RankingRange(it) => {
            let part = RankingPart {
                // The parser has already validated the span.
                span: ranking_span(it.span().ok()?),
                reverse: it.reverse,
                limit: it.limit,
            };
            read(&it.key, KvRead::Range(part))
        }
        Command::RankingLength(it) => read(&it.key, KvRead::Length(KeyType::Ranking)),
        _ => return None,
    })
}

const fn ranking_span(span: command::RankingSpan) -> RankingSpan {
    match span {
        command::RankingSpan::Places { start, stop } => {
            RankingSpan::Ranks(IndexRange { start, stop })
        }
        command::RankingSpan::Scores { min, max } => RankingSpan::Scores { min, max },
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "see the module")]
fn lock(command: &Command<'_>) -> Option<KvOp> {
    Some(match command {
        Command::LockAcquire(it) => KvOp::Acquire {
            key: name(&it.key),
            ttl_ms: it.ttl_ms.0,
            wait_ms: it.wait_ms.0,
        },
        Command::LockRenew(it) => {
            let (token, ttl_ms) = (it.token, it.ttl_ms.0);
            write(&it.key, KvWrite::RenewLock { token, ttl_ms })
        }
        Command::LockRelease(it) => {
            let token = it.token;
            write(&it.key, KvWrite::ReleaseLock { token })
        }
        _ => return None,
    })
}
