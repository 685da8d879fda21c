//! Reads the frames of an open connection until one has to wait.

use tanda_wire::amqp::{Arguments, FrameType, basic};

use super::channel::Channel;
use super::fault::Fault;
use super::link::Link;
use super::open::{self, FrameEffect, Open};
use super::{Amqp, alarm};
use crate::amqp_family::AmqpFamily;
use crate::lifecycle::{CloseReason, Stall, Transition};

pub(super) fn read_frames(
    open: &mut Open,
    link: &mut Link,
    input: &[u8],
    at: &mut usize,
) -> Result<Transition<Amqp>, Fault> {
    let mut method = None;
    loop {
        let rest = input.get(*at..).unwrap_or_default();
        if !link.has_capacity() {
            return Ok(Transition::Stall(Stall::Capacity));
        }
        let repeated = open.take_repeats(link, rest);
        if repeated > 0 {
            *at += repeated;
            continue;
        }
        let Some((frame, consumed)) = Amqp::split(rest, link.frame_max)? else {
            return Ok(Transition::Stall(Stall::None));
        };
        if open.must_wait(link, &frame) {
            if open.is_busy(frame.channel) {
                return Ok(Transition::Stall(Stall::Engine(frame.channel)));
            }
            open.note_publisher(link);
            if alarm::contains_close(rest, link.frame_max) {
                *at = input.len();
                return Ok(on_close(open, link));
            }
            return Ok(Transition::Stall(Stall::Alarm));
        }
        if link.quota.is_paced()
            && open::is_publish(&frame)
            && let Some(stop) = link.pace()
        {
            return Ok(stop);
        }
        *at += consumed;
        match open.on_frame(link, frame) {
            Ok(FrameEffect::Stay) => {
                let bytes = rest.get(..consumed).unwrap_or_default();
                if let (Some(method), FrameType::Header) = (method, frame.frame_type) {
                    open.keep_repeat(frame.channel, method, bytes);
                }
                method = open::is_publish(&frame).then_some(bytes);
            }
            Ok(FrameEffect::Closed) => return Ok(on_close(open, link)),
            Err(fault) if fault.ends_channel_only() => {
                let fault = fault.by(basic::Publish::ID);
                open.fail_channel(link, frame.channel, &fault);
            }
            Err(fault) => return Err(fault),
        }
    }
}

/// Handles `connection.close`, whose reply follows the errors of earlier publishes and methods.
fn on_close(open: &mut Open, link: &mut Link) -> Transition<Amqp> {
    open.flush(link);
    let is_idle = |it: &Channel| !it.is_blocked() && !it.barrier.has_unanswered();
    if open.channels.iter().all(is_idle) {
        return Transition::Close(CloseReason::ByPeer);
    }
    // The client discards deliveries from now on.
    for number in open.channels.numbers() {
        open.end_consumers(link, number);
    }
    Transition::Drain
}
