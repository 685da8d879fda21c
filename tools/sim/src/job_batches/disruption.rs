//! Sends a request while a queue moves or nodes crash.

use core::fmt::Debug;

use tanda_model::{
    AdminCall, Event, GroupRequest, PublishResult, QueueEvent, ReplyTo, Request, VhostId,
};
use tanda_wal::mem_disk::MemDisk;

use super::requests::Jobs;
use super::{SOURCE, TARGET};
use crate::failure::{Check, Violation};
use crate::faultless::Client;
use crate::invariants::recovers::stuck;
use crate::random::Random;

/// Long enough for an election.
const ELECTION_MS: u64 = 4_000;

pub(crate) struct Disruption<'a, 'b> {
    pub(crate) client: &'a mut Client<'b>,
    pub(crate) random: &'a mut Random,
}

impl Disruption<'_, '_> {
    /// Like an application, repeats the request if a fault has preceded its reply.
    pub(crate) fn send(
        &mut self,
        request: impl Fn(ReplyTo) -> Request,
    ) -> Result<Event, Violation> {
        match self.random.below(8) {
            0 => {
                let reply = self.client.request(request)?;
                self.crash()?;
                return Ok(reply);
            }
            1 => {
                self.client.request_without_waiting(&request);
                self.crash()?;
            }
            2 | 3 if self.client.broker.nodes() > 1 => {
                self.start_move()?;
                self.client.request_without_waiting(&request);
                match self.random.one_in(3) {
                    true => self.crash()?,
                    false => self.client.pass(1_000)?,
                }
            }
            _ => {}
        }
        self.client.request(request)
    }

    /// Ignores a refusal, which can be the reply to a repeated request.
    pub(crate) fn ask<C: AdminCall>(&mut self, call: C) -> Result<Option<C::Reply>, Violation> {
        let request = call.into_request();
        let event = self.send(|reply| Request::Admin {
            reply,
            request: request.clone(),
        })?;
        self.client.note(|| format!("{request:?}: {event:?}"));
        let Event::Admin { reply, .. } = event else {
            return Ok(None);
        };
        Ok(C::from_reply(*reply))
    }

    /// For a request that must succeed.
    pub(crate) fn call<T: Debug, E: Debug>(
        &mut self,
        call: impl AdminCall<Reply = Result<T, E>>,
    ) -> Result<T, Violation> {
        match self.ask(call)? {
            Some(Ok(it)) => Ok(it),
            other => Err(stuck(&format!("a request fails with {other:?}"))),
        }
    }

    /// No job may be refused.
    pub(crate) fn publish(&mut self, jobs: Jobs) -> Result<Vec<PublishResult>, Violation> {
        let request = jobs.into_request();
        let is_refused = |it: &PublishResult| matches!(it, PublishResult::Refused(_));
        let event = self.send(|reply| Request::Queue(reply, request.clone()))?;
        self.client.note(|| format!("{event:?}"));
        if let Event::Queue(_, QueueEvent::Published(all)) = &event
            && !all.iter().any(is_refused)
        {
            return Ok(all.to_vec());
        }
        Err(stuck(&format!("a publish fails with {event:?}")))
    }

    /// One node or all stop after a moment.
    pub(crate) fn crash(&mut self) -> Check {
        self.client.pass(self.random.length(32) as u64 - 1)?;
        let count = self.client.broker.nodes();
        let first = self.random.index(count);
        let nodes = if self.random.one_in(3) {
            0..count
        } else {
            first..first + 1
        };
        let fault = if self.random.one_in(3) {
            MemDisk::kill
        } else {
            MemDisk::crash
        };
        self.client.note(|| format!("the nodes {nodes:?} crash"));
        for node in nodes {
            self.client.broker.crash(node, fault);
        }
        if self.random.one_in(2) {
            self.client.pass(ELECTION_MS)?;
        }
        self.client.broker.restart()?;
        self.client.pass(1_000)?;
        self.client.reconnect()
    }

    fn start_move(&mut self) -> Check {
        let name = if self.random.one_in(3) {
            TARGET
        } else {
            SOURCE
        }
        .to_owned();
        let node = self.random.index(self.client.broker.nodes());
        if let Some(to) = self.client.broker.node_id(node) {
            self.client.note(|| format!("moves {name} to node {node}"));
            let vhost = VhostId::DEFAULT;
            self.client
                .ask_without_waiting(GroupRequest::Move { vhost, name, to }.into());
        }
        self.client.pass(self.random.length(128) as u64 - 1)
    }
}
