//! Applies definitions to an in-memory engine, so that a check finds what startup would reject.

use std::{
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use tanda_engine::{
    AdminCall, AdminReply, AdminRequest, ConnId, Engine, EngineConfig, Event, Lsn, Millis, NewUser,
    NullJournal, PasswordChange, Replica, ReplyTo, Request, User, UserRequest, UserTable,
};

use super::{Definitions, ReadUser, load::load_into, report::Report, target::Target};
use crate::admin_handle::{AdminError, reply_to};

const NOW: Millis = Millis(0);

/// An engine whose records are discarded.
pub(super) struct DryRun {
    engine: Engine,
    journal: NullJournal,
    users: Option<Arc<UserTable>>,
    /// Set when the real broker has a data directory, whose objects this engine lacks.
    pub(super) is_incomplete: bool,
}

impl DryRun {
    /// # Errors
    /// When the engine does not start, which is a bug.
    pub(super) fn new(config: EngineConfig) -> Result<Self, String> {
        let mut journal = NullJournal(Lsn(0));
        let started = Engine::start(Replica::new(config), NOW, &mut journal);
        let engine = started.map_err(|error| error.problem)?;
        Ok(Self {
            engine,
            journal,
            users: None,
            is_incomplete: false,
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

    pub(super) fn load(&mut self, definitions: Definitions) -> Result<Report, AdminError> {
        // The import never blocks here, so it needs no runtime.
        let mut import = pin!(load_into(definitions, self));
        let mut cx = Context::from_waker(Waker::noop());
        loop {
            if let Poll::Ready(report) = import.as_mut().poll(&mut cx) {
                return report;
            }
        }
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
        while self.engine.run(NOW, &mut self.journal, &mut out) {}
        self.users = self.engine.take_users().or_else(|| self.users.take());
        out.into_iter().find_map(|output| {
            let Event::Admin { reply, .. } = output.event else {
                return None;
            };
            Some(*reply)
        })
    }
}

impl Target for DryRun {
    async fn ask<C: AdminCall>(&mut self, call: C) -> Result<C::Reply, AdminError> {
        let reply = self.handle(call.into_request());
        reply_to::<C>(reply.ok_or(AdminError::Stopped)?)
    }

    async fn prepare(&self, user: ReadUser) -> Result<NewUser, AdminError> {
        Ok(user.new)
    }

    fn user(&self, name: &str) -> Option<Arc<User>> {
        self.users.as_ref()?.find(name).cloned()
    }

    fn is_incomplete(&self) -> bool {
        self.is_incomplete
    }
}
