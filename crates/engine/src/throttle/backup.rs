//! Selects the throttle records of a cluster's groups that a single node needs.

use std::collections::BTreeMap;

use tanda_model::{GroupId, KeyPart, ReplayError};

use super::log::{Subkind, put_merged};
use super::replay::read_limits;
use crate::record::definition::decode_key;
use crate::record::reader::{Header, Reader};

/// Takes the records of the meta group first.
#[derive(Debug, Default)]
pub(crate) struct ThrottleMerge {
    /// The keys of the throttles that have an owner, by owner and name.
    owned: BTreeMap<(GroupId, String), Vec<Vec<KeyPart>>>,
}

impl ThrottleMerge {
    /// Returns the record as the single node needs it, if it does.
    pub(crate) fn push(
        &mut self,
        group: GroupId,
        record: Vec<u8>,
    ) -> Result<Option<Vec<u8>>, ReplayError> {
        let reader = &mut Reader::new(&record);
        let time = Header::decode(reader)?.time;
        let subkind = reader.u8()?;
        if subkind == Subkind::Owner as u8 {
            let of = (GroupId(reader.u8()?), reader.short()?.to_owned());
            self.owned.entry(of).or_default().push(decode_key(reader)?);
            return Ok(None);
        }
        if group.is_meta() || subkind != Subkind::State as u8 {
            return Ok((group.is_meta() && subkind != Subkind::Remote as u8).then_some(record));
        }
        let _distance = reader.u64()?;
        let state = record.get(reader.offset()..).unwrap_or_default();
        read_limits(reader)?;
        let keys = self.owned.get(&(group, reader.short()?.to_owned()));
        let key = decode_key(reader)?;
        Ok(keys.is_some_and(|it| it.contains(&key)).then(|| {
            let mut merged = Vec::new();
            put_merged(
                &mut merged,
                time,
                &[&time.0.to_be_bytes()[..], state].concat(),
            );
            merged
        }))
    }
}
