//! Class `access` of AMQP 0-8: tickets, which old clients still request and servers grant
//! unconditionally.

use super::methods::methods;
use super::strings::ShortStr;

methods! {
    /// A method of the class `access`.
    class Access<'a> = 30, "access";

    /// From the client: requests a ticket.
    Request<'a> = 10, "request" {
        fields {
            /// The realm to access.
            realm: ShortStr<'a>,
        }
        bits {
            /// Request exclusive access.
            exclusive,
            /// Request passive access.
            passive,
            /// Request permission to create and delete.
            active,
            /// Request permission to publish.
            write,
            /// Request permission to consume.
            read,
        }
    }

    /// From the server: answers `request`.
    RequestOk = 11, "request-ok" {
        fields {
            /// The ticket, which later methods carry where 0-9-1 has a reserved field.
            ticket: u16,
        }
    }
}
