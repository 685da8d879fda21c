//! Checks ephemeral queues after the clients have disconnected.

use tanda_model::{AdminReply, AdminRequest, VhostId};

use super::World;
use super::topology::is_amqp_queue;
use crate::failure::{Check, Violation};
use crate::invariants::amqp::{lives, unexpected};

impl World {
    /// Checks which ephemeral queues remain while only the administrator is connected.
    pub(super) fn check_ephemeral(&mut self) -> Check {
        if !self.history.amqp.has_ephemeral {
            return Ok(());
        }
        if self.looks.one_in(3) {
            self.wait_for_expiry()?;
        }
        let found = self.queues_of_amqp()?;
        self.history.amqp.on_found_when_idle(&found)
    }

    /// Disconnects the draining client and checks that the ephemeral queues are deleted.
    pub(super) fn end_ephemeral(&mut self) -> Check {
        if !self.history.amqp.has_ephemeral {
            return Ok(());
        }
        let last = self.clients.len().saturating_sub(1);
        let drainer = self.hosts.conns().find(|(_, conn)| conn.client == last);
        if let Some(number) = drainer.map(|(number, _)| *number) {
            self.cut(number)?;
        }
        self.wait_for_expiry()?;
        let found = self.queues_of_amqp()?;
        lives::at_the_end(&self.history.amqp, &found)
    }

    fn wait_for_expiry(&mut self) -> Check {
        self.run_until_idle()?;
        let until = self.now.after_ms(self.history.amqp.expires_ms_max() + 1);
        while self.now < until {
            self.wait()?;
            self.run_until_idle()?;
        }
        Ok(())
    }

    /// Lists the queues of the AMQP workload.
    fn queues_of_amqp(&mut self) -> Result<Vec<String>, Violation> {
        let answer = self.admin_request(AdminRequest::ListQueues(VhostId::DEFAULT))?;
        let AdminReply::Queues(all) = answer else {
            return Err(unexpected::of(format!(
                "listing the queues returned {answer:?}"
            )));
        };
        let names = all.into_iter().map(|queue| queue.name);
        Ok(names.filter(|name| is_amqp_queue(name)).collect())
    }
}
