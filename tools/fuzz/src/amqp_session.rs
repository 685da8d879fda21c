//! Drives an AMQP session with arbitrary bytes, events, responses, rejections and delays.
//!
//! The first byte selects the session's limits and whether the connection starts open. The rest is
//! a script of `Step`s. After each step the session's invariants must hold, its requests must be in
//! order, and its output must be valid frames within the negotiated limit.

mod peer;

use peer::Peer;

use crate::script::Script;

/// Maximum steps per input. Longer inputs find less per second.
const STEPS_MAX: usize = 400;

/// A script step, selected by a byte modulo the number of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Sends raw bytes: length, bytes.
    Bytes,
    /// Sends a frame with a correct length: type, channel, length-prefixed payload.
    Frame,
    /// Sends a method: channel, method index, length-prefixed arguments.
    Method,
    /// Sends a valid frame: index.
    Known,
    /// Sends a message: channel, flags, length-prefixed properties and body, truncation point.
    Message,
    /// The engine responds to a pending request.
    Answer,
    /// The engine sends an arbitrary event for an arbitrary token.
    Event,
    /// The engine delivers messages: consumer, contents.
    Delivery,
    /// The peer reads: byte count.
    Read,
    /// Time passes: `u16` tenths of a second.
    Wait,
    /// The engine's channel rejects some requests: count.
    Refuse,
    /// A resource alarm is raised or cleared.
    Alarm,
    /// Authentication succeeds or fails.
    Login,
    /// The server shuts down, reports overload or sees end of input.
    End,
    /// The socket closes.
    Close,
}

impl Step {
    pub(crate) const ALL: [Self; 15] = [
        Self::Bytes,
        Self::Frame,
        Self::Method,
        Self::Known,
        Self::Message,
        Self::Answer,
        Self::Event,
        Self::Delivery,
        Self::Read,
        Self::Wait,
        Self::Refuse,
        Self::Alarm,
        Self::Login,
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
            Step::Method => peer.send_method(&mut script),
            Step::Known => peer.send_known(script.byte()),
            Step::Message => peer.send_message(&mut script),
            Step::Answer => peer.answer(&mut script),
            Step::Event => peer.any_event(&mut script),
            Step::Delivery => peer.deliver(&mut script),
            Step::Read => {
                let bytes = usize::from(script.u16());
                peer.read(bytes);
            }
            Step::Wait => peer.wait(script.u16()),
            Step::Refuse => peer.refuse(script.byte()),
            Step::Alarm => peer.alarm(script.byte()),
            Step::Login => peer.log_in(script.byte()),
            Step::End => peer.end(script.byte()),
            Step::Close => peer.close(),
        }
        peer.check();
    }
    peer.finish();
}
