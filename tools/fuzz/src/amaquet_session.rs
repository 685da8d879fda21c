//! Drives an Amaquet session with arbitrary bytes, events, responses, rejections and delays.
//!
//! The first byte selects the session's limits, its dialect and whether it requires API keys. The
//! rest is a script of `Step`s. After each step the session's invariants must hold, its requests
//! must be in order, and its output must be valid server frames.

mod answers;
pub(crate) mod peer;
mod reader;

use peer::Peer;

use crate::script::Script;

/// Maximum steps per input. Longer inputs find less per second.
const STEPS_MAX: usize = 400;

/// A script step, selected by a byte modulo the number of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Sends raw bytes: length, bytes.
    Bytes,
    /// Sends a frame with a correct length: opcode, ID, length-prefixed payload.
    Frame,
    /// Sends a valid command: index, ID.
    Command,
    /// Sends another valid request: index, ID.
    Known,
    /// The engine responds to a pending request.
    Answer,
    /// The engine sends an arbitrary event for an arbitrary token.
    Event,
    /// The engine sends a message: subscription, content.
    Watched,
    /// The peer reads: byte count.
    Read,
    /// Time passes: `u16` tenths of a second.
    Wait,
    /// The engine's channel rejects some requests: count.
    Refuse,
    /// The API key table changes: index.
    Keys,
    /// The server shuts down, reports overload or sees end of input.
    End,
    /// The socket closes.
    Close,
}

impl Step {
    pub(crate) const ALL: [Self; 13] = [
        Self::Bytes,
        Self::Frame,
        Self::Command,
        Self::Known,
        Self::Answer,
        Self::Event,
        Self::Watched,
        Self::Read,
        Self::Wait,
        Self::Refuse,
        Self::Keys,
        Self::End,
        Self::Close,
    ];

    fn from_script(script: &mut Script<'_>) -> Self {
        let at = script.pick(Self::ALL.len());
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
            Step::Command => peer.send_command(&mut script),
            Step::Known => peer.send_known(&mut script),
            Step::Answer => peer.answer(&mut script),
            Step::Event => peer.any_event(&mut script),
            Step::Watched => peer.watched(&mut script),
            Step::Read => {
                let bytes = usize::from(script.u16());
                peer.read(bytes);
            }
            Step::Wait => peer.wait(script.u16()),
            Step::Refuse => peer.refuse(script.byte()),
            Step::Keys => peer.on_keys(&mut script),
            Step::End => peer.end(script.byte()),
            Step::Close => peer.close(),
        }
        peer.check_all();
    }
    peer.finish_all();
}
