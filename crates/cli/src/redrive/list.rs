//! `tanda redrive --list`.

use serde_json::Value;
use tanda_api::redrive::List;

use crate::{
    failure::Failure,
    http_client::decode,
    output::Output,
    table::{Table, grouped},
    timestamps::utc,
};

pub(super) fn print(list: &Value, is_json: bool) -> Result<(), Failure> {
    let mut out = Output::new();
    if is_json {
        out.document(list)?;
        return out.flush();
    }
    let texts = ["ID", "NODE", "STATE", "STARTED"];
    let mut table = Table::new(&texts, &["TOTAL", "EXAMINED", "MOVED", "SKIPPED"]);
    for it in decode::<List>(list)?.redrives {
        let state = format!("{}{}", it.state, if it.dry_run { " (dry run)" } else { "" });
        let texts = [it.id, it.node, state, utc(it.started_at_ms)];
        let numbers = [it.total, it.examined, it.moved, it.skipped];
        table.row(texts.into_iter().chain(numbers.map(grouped)));
    }
    table.omit_single_node();
    out.table(&table)?;
    out.flush()
}
