//! Prepares the reports of a snapshot for a backup, a salvage or another replica.

use tanda_model::manage::reports::ValueKind;
use tanda_model::{Lsn, ReplayError};

use crate::record::reader::{Header, Reader};
use crate::record::report::{ReportRecord, Value};

/// Splits a record, so that each has about `bytes_max` of values.
pub(super) fn split(
    header: Header,
    reader: &mut Reader<'_>,
    bytes_max: usize,
    out: &mut Vec<Vec<u8>>,
) -> Result<(), ReplayError> {
    let (mut record, mut bytes) = (Vec::new(), 0);
    for image in ReportRecord::images(reader)? {
        if record.is_empty() {
            ReportRecord::begin_set(&mut record, header.queue, header.time);
        }
        image.encode(&mut record);
        bytes += image.row.len as usize;
        if bytes >= bytes_max {
            out.push(core::mem::take(&mut record));
            bytes = 0;
        }
    }
    out.extend((!record.is_empty()).then_some(record));
    Ok(())
}

/// Returns the record with its values, and the number of values that cannot be read.
pub(super) fn inline(
    header: Header,
    reader: &mut Reader<'_>,
    read: &mut dyn FnMut(Lsn, u32, &mut Vec<u8>) -> bool,
) -> Result<(Vec<u8>, u64), ReplayError> {
    let (mut record, mut bytes, mut lost) = (Vec::new(), Vec::new(), 0);
    ReportRecord::begin_set(&mut record, header.queue, header.time);
    for image in ReportRecord::images(reader)? {
        let Some(value) = image.row.value.filter(|_| image.inline.is_none()) else {
            image.encode(&mut record);
            continue;
        };
        if read(image.row.at, image.row.len, &mut bytes) {
            image.with_value(value, &bytes).encode(&mut record);
            continue;
        }
        lost += 1;
        // A notice is useless without its dead letter.
        if let Value::Of(_) = value {
            let text = b"the broker could not read it from a damaged disk";
            (image.with_value(Value::Of(ValueKind::NoResult), text)).encode(&mut record);
        }
    }
    Ok((record, lost))
}

/// The reports of a record as text, without what differs between nodes. Each comes with the log
/// position and the length of its value.
pub(super) fn describe(
    reader: &mut Reader<'_>,
) -> Result<impl Iterator<Item = (String, Option<(Lsn, u32)>)>, ReplayError> {
    Ok(ReportRecord::images(reader)?.into_iter().map(|mut it| {
        let at = core::mem::take(&mut it.row.at);
        (format!("{it:?}"), it.row.value.map(|_| (at, it.row.len)))
    }))
}
