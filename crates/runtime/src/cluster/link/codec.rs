//! The bytes that a link carries inside TLS (`docs/development/formats/links.md`). It does no I/O.

use bytes::{Buf, Bytes, BytesMut};
use ring::hmac;
use tanda_cluster::TrafficClass;

/// Protocol version (2 bytes), traffic class (1) and proof (32). Every version keeps this layout,
/// so that nodes of different versions can report the difference.
pub type Greeting = [u8; 35];

/// A frame without a packet, which shows that the sender is alive.
pub(super) const KEEPALIVE: [u8; HEADER_BYTES] = [0; HEADER_BYTES];

const HEADER_BYTES: usize = 4;
/// The least room that a read gets.
const READ_BYTES: usize = 64 << 10;
/// The buffer of a larger packet is not reused.
const RETAINED_BYTES_MAX: usize = 4 << 20;

/// Flags in the traffic class of a listener's greeting. No release compares that field.
const IDENTITY_FOLLOWS: u8 = 0x80;
/// The listener's release raises a stopped cluster to [`tanda_model::CLUSTER_VERSION_MIN`].
const RAISES_VERSION: u8 = 0x40;

/// The labels keep a peer from returning a proof as its own.
const DIALER: &[u8] = b"tanda link dialer";
const LISTENER: &[u8] = b"tanda link listener";

/// One side's proof that it knows the secret, for one TLS connection.
#[derive(Debug)]
pub struct Handshake {
    key: hmac::Key,
    /// Exported from TLS, so that a proof is useless on any other connection.
    binding: [u8; 32],
    version: u16,
}

/// Why a peer was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The peer's proof is wrong, or it rejected this node's.
    #[error("the nodes have different secrets; give each the same cluster.secret_file")]
    Secret,
    /// The peer has another protocol version.
    #[error(
        "the peer has cluster protocol version {peer}, and this node has {own}; run the same \
         release on all nodes"
    )]
    Version {
        /// This node's version.
        own: u16,
        /// The peer's version.
        peer: u16,
    },
    /// The peer named a traffic class that does not exist.
    #[error("the peer named the unknown traffic class {0}; run the same release on all nodes")]
    Lane(u8),
    /// The peer announced a packet that is too large.
    #[error("the peer announced a packet of {bytes} bytes, and the limit is {max}")]
    TooLarge {
        /// The announced size.
        bytes: usize,
        /// The traffic class's limit.
        max: usize,
    },
}

impl Handshake {
    /// Starts a handshake on the TLS connection that exported `binding`.
    #[must_use]
    pub fn new(secret: &[u8], binding: [u8; 32], version: u16) -> Self {
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, secret),
            binding,
            version,
        }
    }

    /// The dialer's greeting.
    #[must_use]
    pub fn hello(&self, class: TrafficClass) -> Greeting {
        self.greeting(DIALER, number_of(class))
    }

    /// Checks the dialer's greeting, and returns the listener's. That is all zeros unless the
    /// dialer knows the secret, so other peers get nothing to test guesses against.
    pub fn on_hello(&self, hello: &Greeting) -> (Greeting, Result<TrafficClass, Refusal>) {
        let [_, _, number, ..] = *hello;
        let checked = self.check(DIALER, hello);
        if checked == Err(Refusal::Secret) {
            return ([0; _], Err(Refusal::Secret));
        }
        let class = TrafficClass::ALL
            .into_iter()
            .find(|it| number_of(*it) == number);
        let class = checked.and_then(|()| class.ok_or(Refusal::Lane(number)));
        (self.greeting(LISTENER, number), class)
    }

    /// The greeting of a listener that has accepted the dialer, and sends its identity next.
    pub(super) fn reply_before_identity(&self, class: TrafficClass) -> Greeting {
        self.greeting(
            LISTENER,
            number_of(class) | IDENTITY_FOLLOWS | RAISES_VERSION,
        )
    }

    /// Checks the listener's greeting.
    ///
    /// # Errors
    /// The listener has another secret or version.
    pub fn on_reply(&self, reply: &Greeting) -> Result<(), Refusal> {
        self.check(LISTENER, reply)
    }

    fn greeting(&self, label: &[u8], class: u8) -> Greeting {
        let [high, low] = self.version.to_be_bytes();
        let head = [high, low, class];
        let proof = hmac::sign(&self.key, &[label, &self.binding, &head].concat());
        let mut bytes = head.iter().chain(proof.as_ref());
        [0; _].map(|zero| bytes.next().copied().unwrap_or(zero))
    }

    fn check(&self, label: &[u8], greeting: &Greeting) -> Result<(), Refusal> {
        let [high, low, class, proof @ ..] = *greeting;
        let signed = [label, &self.binding, &[high, low, class]].concat();
        hmac::verify(&self.key, &signed, &proof).map_err(|_wrong| Refusal::Secret)?;
        let (own, peer) = (self.version, u16::from_be_bytes([high, low]));
        if own != peer {
            return Err(Refusal::Version { own, peer });
        }
        Ok(())
    }
}

pub(super) const fn announces_identity(reply: &Greeting) -> bool {
    let [_, _, class, ..] = *reply;
    class & IDENTITY_FOLLOWS != 0
}

pub(super) const fn raises_version(reply: &Greeting) -> bool {
    let [_, _, class, ..] = *reply;
    class & RAISES_VERSION != 0
}

const fn number_of(class: TrafficClass) -> u8 {
    match class {
        TrafficClass::Control => 0,
        TrafficClass::Replication => 1,
        TrafficClass::Forwarding => 2,
        TrafficClass::Snapshot => 3,
    }
}

/// The bytes that precede a packet.
#[must_use]
pub fn header(packet: &[u8]) -> [u8; HEADER_BYTES] {
    u32::try_from(packet.len())
        .unwrap_or(u32::MAX)
        .to_be_bytes()
}

/// Splits a stream into packets.
#[derive(Debug)]
pub struct Decoder {
    buffer: BytesMut,
    packet_bytes_max: usize,
}

impl Decoder {
    /// A decoder that refuses larger packets.
    #[must_use]
    pub fn new(packet_bytes_max: usize) -> Self {
        Self {
            buffer: BytesMut::new(),
            packet_bytes_max,
        }
    }

    /// The buffer to append input to. It grows with the bytes that have arrived, and not with an
    /// announced length.
    pub fn buffer(&mut self) -> &mut BytesMut {
        self.buffer.reserve(READ_BYTES);
        &mut self.buffer
    }

    /// Takes the next complete packet.
    ///
    /// # Errors
    /// The packet is too large. The stream cannot continue.
    pub fn next_packet(&mut self) -> Result<Option<Bytes>, Refusal> {
        while self.buffer.starts_with(&KEEPALIVE) {
            self.buffer.advance(HEADER_BYTES);
        }
        let Some((header, rest)) = self.buffer.split_first_chunk() else {
            return Ok(None);
        };
        let (bytes, max) = (u32::from_be_bytes(*header) as usize, self.packet_bytes_max);
        if bytes > max {
            return Err(Refusal::TooLarge { bytes, max });
        }
        if bytes > rest.len() {
            return Ok(None);
        }
        self.buffer.advance(HEADER_BYTES);
        let packet = self.buffer.split_to(bytes).freeze();
        if bytes > RETAINED_BYTES_MAX {
            self.buffer = BytesMut::from(&*self.buffer);
        }
        Ok(Some(packet))
    }
}
