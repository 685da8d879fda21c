//! Class `tx`: transactions (§1.9).

use super::methods::methods;

methods! {
    /// A method of the class `tx`.
    class Tx = 90, "tx";

    /// From the client: enables transactions. Publishes and acknowledgements then take effect on
    /// `commit`.
    Select = 10, "select" {}

    /// From the server: answers `select`.
    SelectOk = 11, "select-ok" {}

    /// From the client: commits the current transaction.
    Commit = 20, "commit" {}

    /// From the server: answers `commit`.
    CommitOk = 21, "commit-ok" {}

    /// From the client: discards the current transaction.
    Rollback = 30, "rollback" {}

    /// From the server: answers `rollback`.
    RollbackOk = 31, "rollback-ok" {}
}
