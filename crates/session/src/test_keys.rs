//! Test helpers that get API keys and list items from a real engine.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

use std::sync::Arc;

use tanda_engine::{
    AddedPart, AdminReply, AdminRequest, ApiKeyHash, ApiKeyTable, ConnId, Datum, Engine,
    EngineConfig, Event, Grant, KvInput, KvOp, KvReply, KvRequest, KvWrite, ListSide, Millis,
    NewApiKey, NullJournal, Permission, Replica, ReplyTo, Request, VhostId,
};

const START: Millis = Millis(1_000_000);

/// An engine used only for its API keys.
pub(crate) struct Keys {
    engine: Engine,
}

impl Keys {
    pub(crate) fn new() -> Self {
        let engine = Engine::start(
            Replica::new(EngineConfig::default()),
            START,
            &mut NullJournal::default(),
        )
        .unwrap();
        Self { engine }
    }

    fn ask(&mut self, request: AdminRequest) -> AdminReply {
        let mut out = Vec::new();
        let reply = ReplyTo {
            conn: ConnId(1),
            token: 1,
        };
        let request = Request::Admin { reply, request };
        self.engine
            .handle(START, &mut NullJournal::default(), request, &mut out);
        match out.pop().map(|output| output.event) {
            Some(Event::Admin { reply, .. }) => *reply,
            other => panic!("{other:?}"),
        }
    }

    /// Creates a key whose secret is its name, and returns its id.
    pub(crate) fn create(&mut self, name: &str, expires_at: Option<Millis>) -> String {
        let new = NewApiKey {
            name: name.to_owned(),
            expires_at,
            is_superadmin: name == "root",
            hash: ApiKeyHash::of(name.as_bytes()),
        };
        match self.ask(AdminRequest::CreateApiKey(Box::new(new))) {
            AdminReply::ApiKeyCreated(Ok(key)) => key.id.to_string(),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn set_acl(&mut self, id: &str, grants: &[(Permission, &str)]) {
        let grant = |(permission, pattern): &(Permission, &str)| Grant {
            permission: *permission,
            pattern: (*pattern).into(),
        };
        let grants = grants.iter().map(grant).collect();
        let id = id.to_owned();
        let reply = self.ask(AdminRequest::SetAcl { id, grants });
        assert!(matches!(reply, AdminReply::AclSet(Ok(_))), "{reply:?}");
    }

    pub(crate) fn revoke(&mut self, id: &str) {
        let id = id.to_owned();
        let reply = self.ask(AdminRequest::RevokeApiKey { id });
        assert!(matches!(reply, AdminReply::ApiKeyRevoked(Ok(_))));
    }

    pub(crate) fn table(&mut self) -> Arc<ApiKeyTable> {
        self.engine.take_api_keys().expect("the keys have changed")
    }
}

/// The engine's reply to popping `item`.
pub(crate) fn taken(item: Datum) -> KvReply {
    let mut engine = Engine::start(
        Replica::new(EngineConfig::default()),
        START,
        &mut NullJournal::default(),
    )
    .unwrap();
    let mut out = Vec::new();
    let part = AddedPart::Items {
        values: vec![item],
        side: ListSide::Back,
    };
    let push = KvOp::Write {
        key: "l".into(),
        write: KvWrite::Add { part, ttl_ms: None },
    };
    let pop = KvOp::Pop {
        key: "l".into(),
        side: ListSide::Front,
        wait_ms: 0,
    };
    for op in [push, pop] {
        let request = KvRequest {
            vhost: VhostId::DEFAULT,
            answer_bytes_max: usize::MAX,
            op,
        };
        let reply = ReplyTo {
            conn: ConnId(1),
            token: 1,
        };
        let request = Request::Kv(reply, KvInput::Command(request));
        engine.handle(START, &mut NullJournal::default(), request, &mut out);
    }
    match out.pop().map(|output| output.event) {
        Some(Event::Kv { result, .. }) => result.unwrap(),
        other => panic!("{other:?}"),
    }
}
