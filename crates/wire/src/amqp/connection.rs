//! Class `connection`: negotiation and closing (§1.4), on channel 0.
//!
//! `blocked`, `unblocked` and `update-secret` are RabbitMQ extensions.

use super::methods::methods;
use super::strings::{LongStr, ShortStr};
use super::table::Table;

methods! {
    /// A method of the class `connection`.
    class Connection<'a> = 10, "connection";

    /// From the server: starts negotiation.
    Start<'a> = 10, "start" {
        fields {
            /// 0 in AMQP 0-9-1.
            version_major: u8,
            /// 9 in AMQP 0-9-1.
            version_minor: u8,
            /// Product, version, capabilities.
            server_properties: Table<'a>,
            /// Authentication mechanisms, separated by spaces.
            mechanisms: LongStr<'a>,
            /// Names of locales, separated by spaces.
            locales: LongStr<'a>,
        }
    }

    /// From the client: picks a mechanism and authenticates.
    StartOk<'a> = 11, "start-ok" {
        fields {
            /// Product, version, capabilities.
            client_properties: Table<'a>,
            /// The mechanism picked.
            mechanism: ShortStr<'a>,
            /// The SASL response; for AMQPLAIN, a table without its length.
            response: LongStr<'a>,
            /// The locale picked.
            locale: ShortStr<'a>,
        }
    }

    /// From the server: sends a SASL challenge.
    Secure<'a> = 20, "secure" {
        fields {
            /// The challenge data.
            challenge: LongStr<'a>,
        }
    }

    /// From the client: answers `secure`.
    SecureOk<'a> = 21, "secure-ok" {
        fields {
            /// The SASL response.
            response: LongStr<'a>,
        }
    }

    /// From the server: offers limits.
    Tune = 30, "tune" {
        fields {
            /// The highest channel number; 0: no limit.
            channel_max: u16,
            /// The largest frame in bytes; 0: no limit.
            frame_max: u32,
            /// The heartbeat interval in seconds; 0: disabled.
            heartbeat: u16,
        }
    }

    /// From the client: sets the negotiated limits.
    TuneOk = 31, "tune-ok" {
        fields {
            /// The highest channel number; 0: no limit.
            channel_max: u16,
            /// The largest frame in bytes; 0: no limit.
            frame_max: u32,
            /// The heartbeat interval in seconds; 0: disabled.
            heartbeat: u16,
        }
    }

    /// From the client: picks the virtual host.
    Open<'a> = 40, "open" {
        fields {
            /// The virtual host.
            virtual_host: ShortStr<'a>,
        }
        rest { ShortStr<'_>, u8 }
    }

    /// From the server: answers `open`.
    OpenOk = 41, "open-ok" {
        rest { ShortStr<'_> }
    }

    /// From either peer: closes the connection.
    Close<'a> = 50, "close" {
        fields {
            /// The reason, as a [`super::ReplyCode`].
            reply_code: u16,
            /// A human-readable reason.
            reply_text: ShortStr<'a>,
            /// The class of the failing method; 0 if none.
            class_id: u16,
            /// The failing method; 0 if none.
            method_id: u16,
        }
    }

    /// From either peer: answers `close`.
    CloseOk = 51, "close-ok" {}

    /// From the server: publishing is blocked.
    Blocked<'a> = 60, "blocked" {
        fields {
            /// A human-readable reason.
            reason: ShortStr<'a>,
        }
    }

    /// From the server: publishing is unblocked.
    Unblocked = 61, "unblocked" {}

    /// From the client: replaces the secret it logged in with.
    UpdateSecret<'a> = 70, "update-secret" {
        fields {
            /// The new secret.
            new_secret: LongStr<'a>,
            /// A human-readable reason.
            reason: ShortStr<'a>,
        }
    }

    /// From the server: answers `update-secret`.
    UpdateSecretOk = 71, "update-secret-ok" {}
}
