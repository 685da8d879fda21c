//! Connects Amaquet clients, and drains and deletes their data at the end of a run.

use tanda_model::{AdminReply, AdminRequest, VhostId};

use super::World;
use crate::clients::{AmaquetClient, Client, Role};
use crate::failure::{Check, ensure};
use crate::history::amaquet::TOPIC;
use crate::invariants::amaquet as invariant;
use crate::random::Random;

/// Simulated time limit for the drain: several times the longest lease.
const DRAIN_MS_MAX: u64 = 60_000;

impl World {
    pub(super) fn connect_amaquet(&mut self, index: usize, host: usize) {
        if let Some(Role::Amaquet(client)) = self.clients.get_mut(index).map(|it| &mut it.role)
            && let Some(conn) = self.hosts[host].accept_amaquet(index, client.dialect, self.now)
        {
            client.connect(conn);
            self.trace.event(self.now, "connect amaquet", conn, &[]);
        }
    }

    /// Reads every key, drains the lists and the queue, checks the results and deletes everything.
    pub(super) fn drain_amaquet(&mut self) -> Check {
        if !self.history.amaquet.exists {
            return Ok(());
        }
        if !self.history.amaquet.uploads.is_empty() {
            self.run_amaquet_drainer(AmaquetClient::upload_drainer(&self.history.amaquet))?;
        }
        self.run_amaquet_drainer(AmaquetClient::drainer(&self.history.amaquet))?;
        invariant::when_drained(&self.history.amaquet)?;
        if !self.history.amaquet.has_topic {
            return Ok(());
        }
        let answer = self.admin_request(AdminRequest::DeleteExchange {
            vhost: VhostId::DEFAULT,
            name: TOPIC.to_owned(),
            if_unused: false,
        })?;
        let is_done = matches!(answer, AdminReply::ExchangeDeleted(Ok(())));
        ensure(is_done, invariant::NAME, || {
            "a topic cannot be removed".to_owned()
        })
    }

    fn run_amaquet_drainer(&mut self, drainer: AmaquetClient) -> Check {
        let random = Random::stream(0, "amaquet drainer");
        let client = Client::new(Role::Amaquet(Box::new(drainer)), random);
        self.clients.push(client);
        let until = self.now.after_ms(DRAIN_MS_MAX);
        loop {
            self.run_until_idle()?;
            let last = self.clients.last().map(|client| &client.role);
            if let Some(Role::Amaquet(client)) = last
                && client.has_drained()
            {
                break;
            }
            ensure(self.now < until, invariant::NAME, || {
                "the Amaquet data does not drain".to_owned()
            })?;
            self.wait()?;
        }
        if let Some(client) = self.clients.last_mut() {
            client.is_resting = true;
        }
        Ok(())
    }
}
