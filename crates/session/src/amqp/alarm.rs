//! Resource alarms: publishers are blocked and notified.

use tanda_wire::amqp::{Arguments, FrameType, ShortStr, Split, connection, split_frame};

use super::link::Link;
use super::open::Open;

impl Open {
    /// Notifies a publisher once when an alarm starts and once when it clears.
    pub(super) fn report_alarm(&mut self, link: &mut Link) {
        match link.pause_reason() {
            Some(text) if self.is_publisher && !self.sent_blocked => {
                self.sent_blocked = true;
                if link.protocol.capabilities.connection_blocked {
                    let reason = ShortStr::clip(&text);
                    link.outbound.method(0, connection::Blocked { reason });
                }
            }
            None if self.sent_blocked => {
                self.sent_blocked = false;
                if link.protocol.capabilities.connection_blocked {
                    link.outbound.method(0, connection::Unblocked {});
                }
            }
            Some(_) | None => {}
        }
    }

    /// Marks the connection as a publisher.
    #[inline]
    pub(super) fn note_publisher(&mut self, link: &mut Link) {
        if !self.is_publisher {
            self.is_publisher = true;
            self.report_alarm(link);
        }
    }
}

/// Whether `input`, which starts at a frame boundary, contains `connection.close`.
pub(super) fn contains_close(mut input: &[u8], frame_max: u32) -> bool {
    let close = const { connection::Close::ID.to_bytes() };
    while let Ok(Split::Frame(frame)) = split_frame(input, frame_max) {
        if frame.channel == 0
            && frame.frame_type == FrameType::Method
            && frame.payload.starts_with(&close)
        {
            return true;
        }
        input = input.get(frame.consumed()..).unwrap_or_default();
    }
    false
}
