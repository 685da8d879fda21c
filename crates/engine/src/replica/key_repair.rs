//! Finds the keys that would keep a backup from opening.
//!
//! Releases up to 0.1.2 saved different keys at different moments. Their backups can therefore hold
//! two keys with one name, an empty collection or a part of a blob.

use tanda_model::{EngineConfig, Lsn};

use super::Replica;
use crate::record::Kind;
use crate::record::reader::{Header, Reader};

/// A key that a restore leaves out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OmittedKey {
    /// The name of the key's virtual host.
    pub vhost: String,
    /// The key's name.
    pub name: String,
}

/// Replays the key-value records of a backup, to find its invalid keys.
#[derive(Debug)]
pub struct KeyRepair(Replica);

impl KeyRepair {
    /// Begins without keys.
    #[must_use]
    pub fn new(config: EngineConfig) -> Self {
        Self(Replica::new(config))
    }

    /// Takes the next record. An invalid one is reported later, when the restored log is opened.
    pub fn push(&mut self, record: &[u8]) {
        let header = Header::decode(&mut Reader::new(record));
        if header.is_ok_and(|it| matches!(it.kind, Kind::Keys | Kind::Vhost)) {
            drop(self.0.replay(Lsn::ZERO, record));
        }
    }

    /// Appends the records that delete the invalid keys to `out`. Returns these keys, except
    /// internal ones such as the chunks of a blob.
    #[must_use]
    pub fn finish(mut self, out: &mut Vec<Vec<u8>>) -> Vec<OmittedKey> {
        let now = self.0.newest_time();
        let state = &mut self.0.state;
        for vhost in state.keyspaces.vhosts() {
            state.topology.name_lost_vhost(vhost);
        }
        let removed = state.keyspaces.repair(now, out).into_iter();
        let omitted = removed.map(|(vhost, name)| OmittedKey {
            vhost: (state.topology.vhost_name(vhost)).map_or_else(String::new, |it| it.to_string()),
            name: name.into(),
        });
        omitted.collect()
    }
}
