//! Key-value test harness: an engine with an in-memory journal and a manual clock.

use crate::harness::build;
use tanda_engine::{ContentRead, Engine, Journal, Replica};
use tanda_model::typed::{Action, Command, Inspection, Token};
use tanda_model::{
    AddedPart, AdminReply, AdminRequest, Caller, Condition, ConnId, ConnRequest, Datum, DatumForm,
    EngineConfig, Event, IndexRange, KeyScan, KvError, KvInput, KvOp, KvRead, KvReply, KvRequest,
    KvWrite, ListSide, Lsn, Millis, Output, PageSlot, RankingPart, RankingSpan, RemovedPart,
    ReplyTo, Request, VhostId,
};

pub(crate) type Outcome = Result<KvReply, KvError>;

/// Records with their end positions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log(pub(crate) Vec<(Lsn, Vec<u8>)>);

impl Journal for Log {
    fn append(&mut self, record: &[u8]) -> Lsn {
        let at = self.end();
        self.0.push((at, record.to_vec()));
        at
    }

    fn end(&self) -> Lsn {
        let last = self.0.last();
        last.map_or(Lsn(64), |(at, it)| Lsn(at.0 + it.len() as u64))
    }

    fn read_content(&mut self, _at: Lsn, _len: u32, _into: &mut Vec<u8>) -> ContentRead {
        ContentRead::Unavailable
    }

    fn write_page(&mut self, _page: &[u8]) -> Option<PageSlot> {
        None
    }

    fn read_page(&mut self, _slot: PageSlot, _into: &mut Vec<u8>) -> bool {
        false
    }

    fn free_page(&mut self, _slot: PageSlot) {}
}

/// A reply with its recipient and the log position it waits for.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Answer {
    pub(crate) reply: ReplyTo,
    pub(crate) after: Lsn,
    pub(crate) outcome: Outcome,
}

pub(crate) struct World {
    pub(crate) engine: Engine,
    pub(crate) log: Log,
    pub(crate) now: u64,
    pub(crate) vhost: VhostId,
    pub(crate) answers: Vec<Answer>,
    token: u32,
}

pub(crate) const START: u64 = 1_000_000;

fn config() -> EngineConfig {
    EngineConfig {
        seed: [1, 2, 3, 4],
        ..EngineConfig::default()
    }
}

impl World {
    pub(crate) fn new() -> Self {
        Self::with(config())
    }

    pub(crate) fn with(config: EngineConfig) -> Self {
        let mut log = Log::default();
        let engine = Engine::start(Replica::new(config), Millis(START), &mut log).unwrap();
        Self {
            engine,
            log,
            now: START,
            vhost: VhostId::DEFAULT,
            answers: Vec::new(),
            token: 0,
        }
    }

    /// Starts a broker by replaying `records`.
    pub(crate) fn started(records: &[(Lsn, Vec<u8>)], now: u64) -> Self {
        let mut replica = Replica::new(config());
        for (at, record) in records {
            replica.replay(*at, record).unwrap();
        }
        let mut log = Log(records.to_vec());
        let engine = Engine::start(replica, Millis(now), &mut log).unwrap();
        engine.assert_invariants();
        Self {
            engine,
            log,
            now,
            vhost: VhostId::DEFAULT,
            answers: Vec::new(),
            token: 0,
        }
    }

    pub(crate) fn restarted(&self) -> Self {
        Self::started(&self.log.0, self.now)
    }

    /// Starts a broker from the records before `end`.
    pub(crate) fn restarted_at(&self, end: Lsn) -> Self {
        let count = self.log.0.partition_point(|(at, _)| *at < end);
        Self::started(&self.log.0[..count], self.now)
    }

    /// A snapshot of the present state, as records to start from.
    pub(crate) fn snapshot(&mut self) -> Vec<(Lsn, Vec<u8>)> {
        self.engine.begin_snapshot(Millis(self.now), &self.log);
        let mut records = Vec::new();
        while !self.engine.snapshot_slice(1, &mut records) {}
        records.into_iter().map(|it| (Lsn(1), it)).collect()
    }

    fn request(&mut self, request: Request) {
        let mut out = Vec::new();
        let now = Millis(self.now);
        self.engine.handle(now, &mut self.log, request, &mut out);
        self.keep(out);
    }

    fn keep(&mut self, out: Vec<Output>) {
        for Output { conn, after, event } in out {
            let Event::Kv { token, result, .. } = event else {
                continue;
            };
            self.answers.push(Answer {
                reply: ReplyTo { conn, token },
                after,
                outcome: result,
            });
        }
        self.engine.assert_invariants();
    }

    /// Sends a command on a connection. The reply is added to `answers`.
    pub(crate) fn ask(&mut self, conn: u64, op: KvOp) -> ReplyTo {
        self.token += 1;
        let reply = build::reply_to(ConnId(conn), self.token);
        let request = KvRequest {
            vhost: self.vhost,
            answer_bytes_max: 1 << 20,
            op,
        };
        self.request(Request::Kv(reply, KvInput::Command(request)));
        reply
    }

    /// Sends a command, discarding the reply and skipping the invariant checks.
    pub(crate) fn ask_quietly(&mut self, op: KvOp) {
        let reply = build::reply_to(ConnId(1), 0);
        let request = KvRequest {
            vhost: self.vhost,
            answer_bytes_max: 1 << 20,
            op,
        };
        let (now, request) = (
            Millis(self.now),
            Request::Kv(reply, KvInput::Command(request)),
        );
        self.engine
            .handle(now, &mut self.log, request, &mut Vec::new());
    }

    /// The last request's token.
    pub(crate) const fn token(&self) -> u32 {
        self.token
    }

    pub(crate) const fn set_token(&mut self, token: u32) {
        self.token = token;
    }

    /// Sends a command and expects exactly one immediate reply.
    pub(crate) fn does(&mut self, op: KvOp) -> Outcome {
        let before = self.answers.len();
        let reply = self.ask(1, op);
        let answer = self.answers.get(before..).unwrap();
        let [answer] = answer else {
            panic!("{answer:?}");
        };
        assert_eq!(answer.reply, reply);
        assert!(answer.after <= self.log.end());
        self.answers.pop().unwrap().outcome
    }

    pub(crate) fn write(&mut self, key: &str, write: KvWrite) -> Outcome {
        let key = key.into();
        self.does(KvOp::Write { key, write })
    }

    /// A write that must succeed.
    pub(crate) fn did(&mut self, key: &str, write: KvWrite) {
        let outcome = self.write(key, write);
        assert!(outcome.is_ok(), "{outcome:?}");
    }

    pub(crate) fn read(&mut self, key: &str, read: KvRead) -> Outcome {
        let key = key.into();
        self.does(KvOp::Read { key, read })
    }

    /// A field of the result of a read in the published dialect; `None` without the key.
    pub(crate) fn inspect(&mut self, key: &str, read: Inspection, field: &str) -> Option<Token> {
        let (key, action) = (key.into(), Action::Inspect(read));
        let result = match self.does(KvOp::Typed(Box::new(Command::Key { key, action }))) {
            Ok(KvReply::Document(result)) => result,
            Err(KvError::NotFound) => return None,
            other => panic!("{other:?}"),
        };
        let is_other = |it: &&Token| !matches!(it, Token::Name(name) if name == field);
        result.tokens().iter().skip_while(is_other).nth(1).cloned()
    }

    /// The version of a key of any kind.
    pub(crate) fn version(&mut self, key: &str) -> Option<u64> {
        match self.inspect(key, Inspection::Memory, "version")? {
            Token::Unsigned(version) => Some(version),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn cancel(&mut self, reply: ReplyTo) {
        self.request(Request::Conn(
            reply.conn,
            ConnRequest::CancelWait(reply.token),
        ));
    }

    pub(crate) fn disconnect(&mut self, conn: u64) {
        let conn = ConnId(conn);
        self.request(Request::Conn(conn, ConnRequest::Disconnect));
    }

    /// Reports that a reply never reached its client.
    pub(crate) fn undelivered(&mut self, answer: Answer) {
        let vhost = self.vhost;
        self.request(Request::Kv(
            answer.reply,
            KvInput::Undelivered(vhost, Box::new(answer.outcome.unwrap())),
        ));
    }

    /// Advances the clock and runs due work.
    pub(crate) fn go(&mut self, ms: u64) {
        self.now += ms;
        let mut out = Vec::new();
        while self.engine.run(Millis(self.now), &mut self.log, &mut out) {}
        self.keep(out);
    }

    pub(crate) fn admin(&mut self, request: AdminRequest) -> AdminReply {
        let reply = build::reply_to(ConnId(9), 0);
        let mut out = Vec::new();
        let request = Request::Admin { reply, request };
        self.engine
            .handle(Millis(self.now), &mut self.log, request, &mut out);
        let Some(Event::Admin { reply, .. }) = out.pop().map(|output| output.event) else {
            panic!("no answer");
        };
        self.keep(out);
        *reply
    }

    /// Takes all replies so far, in order.
    pub(crate) fn taken(&mut self) -> Vec<Answer> {
        std::mem::take(&mut self.answers)
    }

    /// The complete state as reads return it, for comparisons.
    pub(crate) fn everything(&mut self) -> Vec<String> {
        let mut names = self.scan_all(None, 7);
        names.sort();
        let mut replies = Vec::new();
        for name in names {
            let Ok(KvReply::Kind(kind)) = self.read(&name, KvRead::Kind) else {
                panic!("{name} is gone");
            };
            let ttl = self.read(&name, KvRead::Ttl);
            let all = IndexRange { start: 0, stop: -1 };
            let holds = match kind.name() {
                "value" => self.read(&name, KvRead::Value),
                "counter" => self.read(&name, KvRead::Counter),
                "map" => self.read(&name, KvRead::Fields),
                "list" => self.read(&name, KvRead::Items(all)),
                "set" => self.read(&name, KvRead::Members),
                "ranking" => self.read(&name, range(all)),
                _ => Err(KvError::NotFound),
            };
            replies.push(format!("{name} {kind:?} {ttl:?} {holds:?}"));
        }
        replies
    }

    /// Scans all key names, `limit` at a time.
    pub(crate) fn scan_all(&mut self, glob: Option<&str>, limit: usize) -> Vec<String> {
        let mut names = Vec::new();
        let mut cursor = None;
        loop {
            let scan = KeyScan {
                caller: Caller::Anyone,
                glob: glob.map(Into::into),
                cursor,
                limit,
            };
            let answer = self.does(KvOp::Scan(scan));
            let Ok(KvReply::Scanned { keys, cursor: next }) = answer else {
                panic!("{answer:?}");
            };
            assert!(keys.len() <= limit);
            names.extend(keys.iter().map(|key| key.to_string()));
            cursor = next;
            if cursor.is_none() {
                return names;
            }
        }
    }
}

pub(crate) fn range(places: IndexRange) -> KvRead {
    KvRead::Range(RankingPart {
        span: RankingSpan::Ranks(places),
        reverse: false,
        limit: None,
    })
}

pub(crate) fn datum(text: &str) -> Datum {
    Datum::new(DatumForm::Text, text.as_bytes())
}

pub(crate) fn set(value: &str) -> KvWrite {
    KvWrite::SetValue {
        value: datum(value),
        ttl_ms: None,
        condition: Condition::default(),
    }
}

pub(crate) fn push(items: &[&str], side: ListSide) -> KvWrite {
    let values = items.iter().map(|item| datum(item)).collect();
    add(AddedPart::Items { values, side })
}

pub(crate) fn add(part: AddedPart) -> KvWrite {
    KvWrite::Add { part, ttl_ms: None }
}

pub(crate) fn members(names: &[&str]) -> Vec<Box<str>> {
    names.iter().map(|name| (*name).into()).collect()
}

pub(crate) fn field(name: &str, value: &str) -> KvWrite {
    add(AddedPart::Field {
        field: name.into(),
        value: datum(value),
    })
}

pub(crate) fn score(member: &str, score: f64) -> KvWrite {
    let member = member.into();
    add(AddedPart::Score { member, score })
}

pub(crate) fn remove(part: RemovedPart) -> KvWrite {
    KvWrite::Remove(part)
}

pub(crate) fn pop(key: &str, side: ListSide, wait_ms: u64) -> KvOp {
    let key = key.into();
    KvOp::Pop { key, side, wait_ms }
}

pub(crate) fn acquire(key: &str, ttl_ms: u64, wait_ms: u64) -> KvOp {
    KvOp::Acquire {
        key: key.into(),
        ttl_ms,
        wait_ms,
    }
}

pub(crate) fn count(count: u64) -> Outcome {
    Ok(KvReply::Count(count))
}

pub(crate) fn bool(value: bool) -> Outcome {
    Ok(KvReply::Bool(value))
}

/// The popped item's text, or a description of any other outcome.
pub(crate) fn item(outcome: &Outcome) -> String {
    match outcome {
        Ok(KvReply::Taken { item, .. }) => text(item),
        other => format!("{other:?}"),
    }
}

pub(crate) fn text(datum: &Datum) -> String {
    String::from_utf8(datum.bytes.to_vec()).unwrap()
}
