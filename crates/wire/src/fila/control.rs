//! Handshake, keepalive and disconnect (`Connection Lifecycle`).

use super::capability::Capabilities;
use super::wire_struct::wire_struct;

wire_struct! {
    /// The first frame of a connection, with request ID 0. Its layout is frozen.
    pub struct Handshake<'a>: Handshake {
        /// The highest version the client speaks.
        protocol_version: u16,
        /// The client's credential.
        api_key: Option<&'a str>,
        /// What the client offers.
        client_capabilities: Capabilities,
    }

    /// The server's answer to a handshake.
    pub struct HandshakeOk: HandshakeOk {
        /// The version both sides use from now on.
        negotiated_version: u16,
        /// 0 on a single node.
        node_id: u64,
        /// The server's frame size limit, in bytes; 0 = 16 MiB.
        max_frame_size: u32,
        /// What the server offers.
        server_capabilities: Capabilities,
    }

    /// Checks that the peer is alive.
    pub struct Ping: Ping {}

    /// A Tanda extension: a ping that names its connection. Other servers see an ordinary ping,
    /// because they ignore trailing bytes.
    pub struct NamePing<'a>: Ping {
        /// [`NamePing::MARKER`]. A ping with any other body names nothing.
        marker: &'a str,
        /// At most [`NamePing::NAME_BYTES_MAX`] bytes. An empty name removes the previous one.
        name: &'a str,
    }

    /// A Tanda extension: the server's ping about a delivery that a cancellation has removed.
    pub struct CancelledPing<'a>: Ping {
        /// [`CancelledPing::MARKER`].
        marker: &'a str,
        /// The request ID of the `Consume`.
        subscription: u32,
        /// The message.
        message_id: [u8; 16],
    }

    /// Answers a ping with its request ID.
    pub struct Pong: Pong {}

    /// Announces a close after the pending responses.
    pub struct Disconnect: Disconnect {}
}

impl CancelledPing<'_> {
    /// The first string of the body.
    pub const MARKER: &'static str = "tanda:cancelled";
}

impl<'a> NamePing<'a> {
    /// The first string of the body.
    pub const MARKER: &'static str = "tanda:name";
    /// The maximum length of a name, which is that of an AMQP consumer tag.
    pub const NAME_BYTES_MAX: usize = 255;

    /// Creates the ping for `name`.
    #[must_use]
    pub const fn new(name: &'a str) -> Self {
        let marker = Self::MARKER;
        Self { marker, name }
    }
}
