//! Lets clients act, and connects them to hosts.

use super::{World, keys};
use crate::clients::{Cx, Role};
use crate::failure::Violation;
use crate::host::{Host, host_of};

impl World {
    /// Lets a random client act.
    pub(super) fn act(&mut self) -> Result<usize, Violation> {
        let index = self.schedule.index(self.clients.len());
        self.act_as(index)
    }

    /// Returns the number of bytes that the client sent.
    pub(super) fn act_as(&mut self, index: usize) -> Result<usize, Violation> {
        let mut host = self.draw_host();
        let Some(client) = self.clients.get_mut(index) else {
            return Ok(0);
        };
        if let Some(address) = client.redirect.take() {
            if let Some(conn) = client.peer.as_ref().map(|peer| peer.conn) {
                self.cut(conn)?;
            }
            self.cluster.counts.redirects += u64::from(!address.is_empty());
            host = host_of(&address).unwrap_or(host);
        }
        let Some(client) = self.clients.get_mut(index) else {
            return Ok(0);
        };
        host = client.host.unwrap_or(host);
        if matches!(client.role, Role::Amqp(_)) && client.is_away() {
            self.connect_amqp(index, host);
        } else if matches!(client.role, Role::Amaquet(_)) && client.is_away() {
            self.connect_amaquet(index, host);
        } else if client.is_away() {
            let hello = keys::hello(&self.history.keys, client, self.now);
            let accept = match client.role.worker() {
                Some(it) if it.is_upgraded => Host::accept_upgraded,
                Some(_) | None => Host::accept,
            };
            if let Some(hello) = hello
                && let Some(conn) = accept(&mut self.hosts[host], index, self.now)
            {
                client.connect(conn, &hello);
                self.trace.event(self.now, "connect", conn, &[]);
                self.trace
                    .note(self.now, || format!("  as {:?}", hello.holder));
            }
        } else {
            client.act(&mut Cx {
                now: self.now,
                history: &mut self.history,
                trace: &mut self.trace,
            });
        }
        Ok(self.collect(index))
    }
}
