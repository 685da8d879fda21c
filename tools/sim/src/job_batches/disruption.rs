//! Sends a request while a queue moves or nodes crash.

use tanda_model::{Event, GroupRequest, ReplyTo, Request, VhostId};
use tanda_wal::mem_disk::MemDisk;

use super::{SOURCE, TARGET};
use crate::failure::{Check, Violation};
use crate::faultless::Client;
use crate::random::Random;

/// Long enough for an election.
const ELECTION_MS: u64 = 4_000;

pub(super) struct Disruption<'a, 'b> {
    pub(super) client: &'a mut Client<'b>,
    pub(super) random: &'a mut Random,
}

impl Disruption<'_, '_> {
    /// Like an application, repeats the request if a fault has preceded its reply.
    pub(super) fn send(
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

    /// One node or all stop after a moment.
    pub(super) fn crash(&mut self) -> Check {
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
