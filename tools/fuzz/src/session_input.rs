//! Drives a Fila session with arbitrary bytes, events, responses, rejections and delays.
//!
//! The first byte selects the session's limits and whether it requires API keys. The rest is a
//! script of `Step`s. After each step the session's invariants must hold, its requests must be in
//! order, and its output must be valid server frames.

pub mod admin_replies;
mod answers;
pub mod keys;
mod peer;
mod topology_replies;

use peer::Peer;
pub use peer::START;

use crate::script::Script;

/// Maximum steps per input. Longer inputs find less per second.
const STEPS_MAX: usize = 400;

/// Selects [`Step::Keys`], which is not in `ALL` so that stored inputs keep their meaning.
pub(crate) const KEYS_BYTE: u8 = 0xFF;

/// A script step, selected by a byte modulo the number of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Sends raw bytes: length, bytes.
    Bytes,
    /// Sends a frame with a correct length: opcode, flags, request ID, length-prefixed body.
    Frame,
    /// Sends a large frame: opcode, request ID, `u16` length, fill byte.
    Big,
    /// Sends a handshake: version and capabilities.
    Handshake,
    /// The engine responds to a pending request: index, response.
    Answer,
    /// The engine sends an arbitrary event for an arbitrary token.
    Event,
    /// The engine delivers messages to a subscription.
    Delivery,
    /// The peer reads: byte count.
    Read,
    /// Time passes: `u16` tenths of a second.
    Wait,
    /// The engine's channel rejects some requests: count.
    Refuse,
    /// The server shuts down.
    Shutdown,
    /// The socket closes.
    Close,
    /// The API key table changes: index.
    Keys,
}

impl Step {
    /// The steps selected by index.
    pub(crate) const ALL: [Self; 12] = [
        Self::Bytes,
        Self::Frame,
        Self::Big,
        Self::Handshake,
        Self::Answer,
        Self::Event,
        Self::Delivery,
        Self::Read,
        Self::Wait,
        Self::Refuse,
        Self::Shutdown,
        Self::Close,
    ];

    fn from_script(script: &mut Script<'_>) -> Self {
        let byte = script.byte();
        if byte == KEYS_BYTE {
            return Self::Keys;
        }
        let at = usize::from(byte) % Self::ALL.len();
        Self::ALL.get(at).copied().unwrap_or(Self::Bytes)
    }
}

/// Runs one input.
///
/// # Panics
/// If the session violates an invariant.
pub fn run(input: &[u8]) {
    let mut script = Script::new(input);
    let mut peer = Peer::new(script.byte());
    for _ in 0..STEPS_MAX {
        if script.is_empty() {
            break;
        }
        match Step::from_script(&mut script) {
            Step::Bytes => peer.send(script.short()),
            Step::Frame => peer.send_frame(&mut script),
            Step::Big => peer.send_big(&mut script),
            Step::Handshake => peer.send_handshake(&mut script),
            Step::Answer => peer.answer(&mut script),
            Step::Event => peer.any_event(&mut script),
            Step::Delivery => peer.deliver(&mut script),
            Step::Read => {
                let bytes = usize::from(script.u16());
                peer.read(bytes);
            }
            Step::Wait => peer.wait(&mut script),
            Step::Refuse => peer.refuse(script.byte()),
            Step::Shutdown => peer.shut_down(),
            Step::Close => peer.close(),
            Step::Keys => peer.on_keys(&mut script),
        }
        peer.check();
    }
    peer.finish();
}
