//! Creates and deletes virtual hosts.

use crate::leader::Cx;
use crate::state::topology::exchange::NAME_BYTES_MAX;
use crate::state::topology::record::{encode_vhost, encode_vhost_deleted};
use crate::{Engine, Lsn, TopologyCode, TopologyError, VhostId, VhostInfo};

impl Engine {
    pub(crate) fn open_vhost(&self, name: &str) -> Result<VhostId, TopologyError> {
        let found = self.state.topology.find_vhost(name);
        found.ok_or_else(|| not_found(name))
    }

    pub(crate) fn list_vhosts(&self) -> Vec<VhostInfo> {
        let all = self.state.topology.vhosts.iter();
        let mut all: Vec<_> = all
            .map(|(id, name)| VhostInfo {
                id: *id,
                name: name.to_string(),
            })
            .collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    pub(crate) fn create_vhost(
        &mut self,
        cx: &mut Cx<'_>,
        name: &str,
    ) -> Result<(), TopologyError> {
        if self.state.topology.find_vhost(name).is_some() {
            return Ok(());
        }
        let refused = |code, text| Err(TopologyError::new(code, text));
        let len = name.len();
        if len == 0 || len > NAME_BYTES_MAX {
            let text = format!("a vhost name has 1 to {NAME_BYTES_MAX} bytes, not {len}");
            return refused(TopologyCode::PreconditionFailed, text);
        }
        if self.space.is_full {
            return refused(TopologyCode::Storage, self.space.shortage.to_owned());
        }
        let max = self.config.limits.vhosts_max;
        if self.state.topology.vhosts.len() >= max as usize {
            let text = format!(
                "cannot create vhost '{name}': vhost limit of {max} \
                 (limits.vhosts_max) is reached"
            );
            return refused(TopologyCode::ResourceError, text);
        }
        let id = VhostId(self.state.topology.next_vhost);
        encode_vhost(&mut self.record, cx.now, id, name);
        self.append_topology(cx);
        self.state.topology.add_vhost(id, name.into());
        Ok(())
    }

    pub(crate) fn delete_vhost(
        &mut self,
        cx: &mut Cx<'_>,
        name: &str,
    ) -> Result<VhostId, TopologyError> {
        let id = self.open_vhost(name)?;
        if id == VhostId::DEFAULT {
            let text = format!("the vhost {name} is always there");
            return Err(TopologyError::new(TopologyCode::NotAllowed, text));
        }
        let queues = self.state.queues.iter();
        let queues =
            queues.filter(|(_, queue)| queue.identity().vhost == id && !queue.is_dead_letter());
        let queues: Vec<_> = queues.map(|(index, _)| index).collect();
        for index in queues {
            self.delete_queue(cx, index);
        }
        encode_vhost_deleted(&mut self.record, cx.now, id);
        self.append_topology(cx);
        self.state.topology.remove_vhost(id);
        self.state.users.forget_vhost(name);
        self.drop_keyspace(cx, id);
        Ok(id)
    }

    /// Appends the current record and makes topology replies wait for it.
    pub(crate) fn append_topology(&mut self, cx: &mut Cx<'_>) -> Lsn {
        let end = self.append(cx);
        self.catalog_lsn = end;
        end
    }
}

fn not_found(name: &str) -> TopologyError {
    let text = format!("vhost {name} not found");
    TopologyError::new(TopologyCode::NotAllowed, text)
}
