//! A queue's ledger, for `tanda queue show`.

use tanda_api::ledger::Ledger;

use crate::text::{Table, grouped, printable};

/// The indented rows add up to the arrivals.
pub(super) fn table(ledger: &Ledger) -> Table {
    let mut table = Table::new(&["LEDGER"], &["JOBS"]);
    let mut row = |label: &str, count| {
        table.row([printable(label.as_bytes()), grouped(count)]);
    };
    row("arrived", ledger.arrived);
    row("  in the queue", ledger.length);
    for (reason, count) in &ledger.departed {
        row(&format!("  {reason}"), *count);
    }
    row("refused", ledger.refused);
    row("duplicates", ledger.duplicates);
    table
}
