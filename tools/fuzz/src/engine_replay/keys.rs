//! Key-value commands of every kind.

use tanda_model::{
    AddedPart, Caller, Condition, ConnId, ConnRequest, Datum, DatumForm, IndexRange, KeyScan,
    KeyType, KvInput, KvOp, KvRead, KvRequest, KvWrite, ListSide, RankingPart, RankingSpan,
    RemovedPart, ReplyTo, Request, VhostId,
};

use super::serve::Driver;

/// Runs some commands of each kind.
pub(super) fn use_keys(driver: &mut Driver) {
    for (token, (key, write)) in (20..).zip(writes()) {
        let key = key.into();
        ask(driver, token, KvOp::Write { key, write });
    }
    for (token, key) in (50..).zip(["list", "nothing", "value", "lock"]) {
        let pop = KvOp::Pop {
            key: key.into(),
            side: ListSide::Front,
            wait_ms: 50,
        };
        ask(driver, token, pop);
        let acquire = KvOp::Acquire {
            key: key.into(),
            ttl_ms: 30,
            wait_ms: 90,
        };
        ask(driver, token + 10, acquire);
    }
    for key in ["value", "counter", "map", "list", "set", "ranking", "lock"] {
        for read in reads() {
            let key = key.into();
            ask(driver, 80, KvOp::Read { key, read });
        }
    }
    ask(
        driver,
        81,
        KvOp::Scan(KeyScan {
            caller: Caller::Anyone,
            glob: None,
            cursor: None,
            limit: 3,
        }),
    );
    driver.wait(40);
    let reply = reply(61);
    driver.request(Request::Conn(
        reply.conn,
        ConnRequest::CancelWait(reply.token),
    ));
    driver.wait(100);
}

fn reply(token: u32) -> ReplyTo {
    let conn = ConnId(1);
    ReplyTo { conn, token }
}

fn ask(driver: &mut Driver, token: u32, op: KvOp) {
    let request = KvRequest {
        vhost: VhostId::DEFAULT,
        answer_bytes_max: 1 << 16,
        op,
    };
    let reply = reply(token);
    driver.request(Request::Kv(reply, KvInput::Command(request)));
}

fn writes() -> Vec<(&'static str, KvWrite)> {
    let datum = |text: &str| Datum::new(DatumForm::Text, text.as_bytes());
    let add = |part, ttl_ms| KvWrite::Add { part, ttl_ms };
    let names = || vec!["a".into(), "b".into()];
    let score = |member: &str, score| {
        let member = member.into();
        AddedPart::Score { member, score }
    };
    let field = |field: &str| {
        let (field, value) = (field.into(), datum("x"));
        AddedPart::Field { field, value }
    };
    let items = |side| {
        let values = vec![datum("1"), datum("2"), datum("3")];
        AddedPart::Items { values, side }
    };
    let set = |ttl_ms| KvWrite::SetValue {
        value: datum("v"),
        ttl_ms,
        condition: Condition::default(),
    };
    vec![
        ("value", set(Some(60))),
        ("value", set(None)),
        ("gone", set(None)),
        ("gone", KvWrite::Delete),
        ("old", set(Some(1_000_000))),
        ("old", KvWrite::Rename { to: "new".into() }),
        (
            "counter",
            KvWrite::AddCounter {
                by: -7,
                ttl_ms: None,
            },
        ),
        ("map", add(field("f"), Some(1_000_000))),
        ("map", add(field("g"), None)),
        ("map", KvWrite::Remove(RemovedPart::Field("f".into()))),
        ("list", add(items(ListSide::Back), None)),
        ("list", add(items(ListSide::Front), None)),
        (
            "list",
            KvWrite::Remove(RemovedPart::ItemsBut(IndexRange { start: 1, stop: -2 })),
        ),
        ("set", add(AddedPart::Members(names()), None)),
        (
            "set",
            KvWrite::Remove(RemovedPart::Members(vec!["a".into()])),
        ),
        ("ranking", add(score("a", 1.5), None)),
        ("ranking", add(score("b", -2.0), None)),
        ("ranking", KvWrite::Remove(RemovedPart::Score("a".into()))),
        ("lock", KvWrite::ReleaseLock { token: 1 }),
        ("set", KvWrite::Expire { ttl_ms: 20 }),
        ("map", KvWrite::Persist),
    ]
}

fn reads() -> Vec<KvRead> {
    let all = IndexRange { start: 0, stop: -1 };
    let range = RankingPart {
        span: RankingSpan::Ranks(all),
        reverse: true,
        limit: Some(5),
    };
    vec![
        KvRead::Kind,
        KvRead::Ttl,
        KvRead::Value,
        KvRead::Counter,
        KvRead::Fields,
        KvRead::Items(all),
        KvRead::Members,
        KvRead::Range(range),
        KvRead::Rank {
            member: "b".into(),
            reverse: false,
        },
        KvRead::Length(KeyType::Ranking),
    ]
}
