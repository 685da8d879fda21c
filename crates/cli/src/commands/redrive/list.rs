//! `tanda redrive --list`.

use serde_json::Value;
use tanda_api::redrive::Job;

use crate::{
    connect::decode,
    failure::Failure,
    output::{Listing, Selection, cells, done},
    text::timestamps::utc,
};

pub(super) fn print(mut list: Value, selection: &Selection, is_json: bool) -> Result<(), Failure> {
    let texts = &["ID", "NODE", "STATE", "STARTED"];
    let mut listing = Listing::new(texts, &["TOTAL", "EXAMINED", "MOVED", "SKIPPED"]);
    if let Some(redrives) = list.get_mut("redrives") {
        for object in decode::<Vec<Value>>(redrives)? {
            let job: Job = decode(&object)?;
            let state = format!(
                "{}{}",
                job.state,
                if job.dry_run { " (dry run)" } else { "" }
            );
            let texts = [job.id, job.node, state, utc(job.started_at_ms)];
            listing.add(
                object,
                cells(texts, [job.total, job.examined, job.moved, job.skipped]),
            );
        }
        *redrives = listing.json(selection)?;
    }
    if is_json {
        done(true, &list, "")
    } else {
        listing.print(selection, false)
    }
}
