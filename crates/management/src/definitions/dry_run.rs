//! Applies definitions to an in-memory engine, so that a check finds what startup would reject.

use std::{
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use tanda_api::definitions::Export;
use tanda_engine::{Engine, NullJournal, Replica};
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ApiKeyHash, ConnId, EngineConfig, Event, Lsn, Millis,
    NewUser, PasswordChange, ReplyTo, Request, ScriptOutcome, User, UserRequest, UserTable,
    VhostId, admin::admin_call,
};
use tanda_runtime::{
    client::{ClientError, reply_to},
    config::Config,
    settings,
    shard::script::check,
};
use tanda_script::Host;

use super::{
    Definitions, ReadUser,
    change::Change,
    load::load_into,
    queue_warnings, read,
    refusal::Outcome,
    report::Report,
    target::{Target, unanswered},
};
use crate::admin::Admin;

const NOW: Millis = Millis(0);

/// Reports what an import would do to a broker whose definitions are `current`. This blocks.
///
/// # Errors
/// If the in-memory engine fails, which is a bug.
pub(crate) fn dry_run(
    config: &Config,
    current: &Export,
    has_superadmin_key: bool,
    cluster_version: u16,
    is_replicated: bool,
    definitions: Definitions,
) -> Result<Report, String> {
    let mut copy = DryRun::copy_of(config, current, has_superadmin_key)?;
    copy.cluster_version = cluster_version;
    copy.is_replicated = is_replicated;
    let queues = definitions.queue_names();
    let mut report = copy.load(definitions).map_err(unanswered)?;
    report.warnings = finish(queue_warnings::warnings(&mut copy, queues));
    Ok(report)
}

/// Runs requests to a [`DryRun`]. They never block, so they need no runtime.
pub(super) fn finish<T>(requests: impl Future<Output = T>) -> T {
    let mut requests = pin!(requests);
    let mut cx = Context::from_waker(Waker::noop());
    loop {
        if let Poll::Ready(output) = requests.as_mut().poll(&mut cx) {
            return output;
        }
    }
}

/// An engine whose records are discarded.
pub(super) struct DryRun {
    engine: Engine,
    journal: NullJournal,
    script_limits: tanda_script::Limits,
    users: Option<Arc<UserTable>>,
    /// Set when the real broker has a data directory, whose objects this engine lacks.
    pub(super) is_incomplete: bool,
    /// Of the real broker.
    pub(super) cluster_version: u16,
    /// Of the real broker.
    pub(super) is_replicated: bool,
}

impl DryRun {
    /// An empty broker with the limits of `config`.
    pub(super) fn of(config: &Config) -> Result<Self, String> {
        Self::new(settings::node(config, 0).engine, settings::scripts(config))
    }

    /// A broker with the definitions `current`. They have no API keys, but a superadmin key lets
    /// the last administrator lose its tag.
    pub(super) fn copy_of(
        config: &Config,
        current: &Export,
        has_superadmin_key: bool,
    ) -> Result<Self, String> {
        let mut copy = Self::of(config)?;
        if has_superadmin_key {
            let hash = ApiKeyHash::of(b"");
            copy.handle(AdminRequest::Bootstrap { hash });
        }
        let current = serde_json::to_vec(current).map_err(|error| error.to_string())?;
        copy.load(read(&current, None)?).map_err(unanswered)?;
        Ok(copy)
    }

    /// # Errors
    /// When the engine does not start, which is a bug.
    pub(super) fn new(
        config: EngineConfig,
        script_limits: tanda_script::Limits,
    ) -> Result<Self, String> {
        let mut journal = NullJournal(Lsn(0));
        let started = Engine::start(Replica::new(config), NOW, &mut journal);
        let engine = started.map_err(|error| error.problem)?;
        Ok(Self {
            engine,
            journal,
            script_limits,
            users: None,
            is_incomplete: false,
            cluster_version: tanda_model::CLUSTER_VERSION,
            is_replicated: false,
        })
    }

    /// Adds a user that startup creates before loading the definitions.
    pub(super) fn add_user(&mut self, name: &str) {
        let user = NewUser {
            name: name.to_owned(),
            password: PasswordChange::Remove,
            tags: None,
        };
        self.handle(AdminRequest::User(UserRequest::Put(Box::new(user))));
    }

    /// Adds a virtual host that startup creates before loading the definitions.
    pub(super) fn add_vhost(&mut self, name: &str) {
        let name = name.to_owned();
        self.handle(AdminRequest::CreateVhost { name });
    }

    pub(super) fn load(&mut self, definitions: Definitions) -> Result<Report, ClientError> {
        finish(load_into(definitions, self))
    }

    /// The ID of a virtual host, which can differ from that in the real broker.
    pub(super) fn vhost(&mut self, name: &str) -> Result<VhostId, String> {
        let name = name.to_owned();
        let found = finish(self.ask(admin_call::OpenVhost { name })).map_err(unanswered)?;
        found.map_err(|error| error.text)
    }

    fn handle(&mut self, request: AdminRequest) -> Option<AdminReply> {
        let reply = ReplyTo {
            conn: ConnId(0),
            token: 0,
        };
        let request = Request::Admin { reply, request };
        let mut out = Vec::new();
        self.engine
            .handle(NOW, &mut self.journal, request, &mut out);
        let mut runs = Vec::new();
        self.engine.pickup().take_script_runs(&mut runs);
        for run in runs {
            let outcome = ScriptOutcome::Checked(check(&Host::new(self.script_limits), &run));
            let run = Box::new(run);
            let done = Request::ScriptDone { run, outcome };
            self.engine.handle(NOW, &mut self.journal, done, &mut out);
        }
        while self.engine.run(NOW, &mut self.journal, &mut out) {}
        self.users = self
            .engine
            .pickup()
            .take_users()
            .or_else(|| self.users.take());
        out.into_iter().find_map(|output| {
            let Event::Admin { reply, .. } = output.event else {
                return None;
            };
            Some(*reply)
        })
    }
}

impl Admin for DryRun {
    async fn ask<C: AdminCall>(&mut self, call: C) -> Result<C::Reply, ClientError> {
        let reply = self.handle(call.into_request());
        reply_to::<C>(reply.ok_or(ClientError::Stopped)?)
    }

    fn cluster_version(&self) -> u16 {
        self.cluster_version
    }

    fn is_replicated(&self) -> bool {
        self.is_replicated
    }
}

impl Target for DryRun {
    async fn prepare(&self, user: ReadUser) -> Result<NewUser, ClientError> {
        Ok(user.new)
    }

    fn user(&self, name: &str) -> Option<Arc<User>> {
        self.users.as_ref()?.find(name).cloned()
    }

    fn is_incomplete(&self) -> bool {
        self.is_incomplete
    }

    async fn run_window<C: Change>(&mut self, window: &[C]) -> Vec<Result<Outcome, ClientError>> {
        window.iter().map(|it| finish(it.run(self))).collect()
    }
}
