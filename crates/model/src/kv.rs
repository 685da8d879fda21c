//! Key-value requests, with scans filtered by the caller's permissions.

use tanda_kv::KeyFilter;
use tanda_kv::typed::Rights;

use crate::{Caller, Permission};

/// A key-value request.
pub type KvRequest = tanda_kv::KvRequest<Caller>;

/// A key-value command.
pub type KvOp = tanda_kv::KvOp<Caller>;

/// A scan of the keys on which the caller has the consume permission.
pub type KeyScan = tanda_kv::KeyScan<Caller>;

impl KeyFilter for Caller {
    fn allows(&self, name: &str) -> bool {
        self.may(Permission::Consume, name)
    }

    fn pattern_bytes(&self) -> usize {
        self.key().map_or(0, |key| key.pattern_bytes())
    }

    fn rights(&self, name: &str) -> Rights {
        Self::rights(self, name)
    }
}

impl Caller {
    /// The caller's permissions on a name.
    #[must_use]
    pub fn rights(&self, name: &str) -> Rights {
        Rights {
            consume: self.may(Permission::Consume, name),
            produce: self.may(Permission::Produce, name),
            admin: self.may(Permission::Admin, name),
        }
    }
}
