//! Class `channel`: opening and closing channels (§1.5).

use super::methods::methods;
use super::strings::{LongStr, ShortStr};

methods! {
    /// A method of the class `channel`.
    class Channel<'a> = 20, "channel";

    /// From the client: opens the channel.
    Open = 10, "open" {
        rest { ShortStr<'_> }
    }

    /// From the server: answers `open`.
    OpenOk = 11, "open-ok" {
        rest { LongStr<'_> }
    }

    /// From either peer: pauses or resumes the flow of messages.
    Flow = 20, "flow" {
        bits {
            /// `true` to resume, `false` to pause.
            active,
        }
    }

    /// From either peer: answers `flow`.
    FlowOk = 21, "flow-ok" {
        bits {
            /// Whether the flow is active.
            active,
        }
    }

    /// From either peer: closes the channel.
    Close<'a> = 40, "close" {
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
    CloseOk = 41, "close-ok" {}
}
