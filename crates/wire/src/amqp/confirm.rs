//! Class `confirm` of RabbitMQ: publisher confirms.

use super::methods::methods;

methods! {
    /// A method of the class `confirm`.
    class Confirm = 85, "confirm";

    /// From the client: enables publisher confirms.
    Select = 10, "select" {
        bits {
            /// Do not send a reply.
            no_wait,
        }
    }

    /// From the server: answers `select`.
    SelectOk = 11, "select-ok" {}
}
