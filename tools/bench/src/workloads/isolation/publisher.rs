//! A publisher of numbered messages with confirms, which stops when the broker holds it back.

use std::time::{Duration, Instant};

use tanda_amqp_client::{CHANNEL, FRAME_MAX, decode_method};
use tanda_wire::amqp::{
    Frame, FrameType, Method, Properties, Property, ShortStr, Table, TableWriter, Value, basic,
    connection, encode,
};

use super::channel::Channel;
use super::scenario::{Header, Scenario};
use crate::error::BenchError;
use crate::flood::Dialect;
use crate::flood::amqp::Amqp;

/// The header that holds the ordering key.
pub(super) const GROUP_HEADER: &str = "group";
/// A broker that neither confirms nor blocks for this long is stuck.
pub(super) const STUCK: Duration = Duration::from_secs(60);

const WRITE_BYTES: usize = 256 << 10;
/// The limits on unconfirmed messages; the first counts a message once for each of its queues.
const WINDOW_COPIES: u64 = 32 << 10;
const WINDOW_BYTES: u64 = 16 << 20;

/// Stand for the values that differ between messages.
const NUMBER_MARK: [u8; 8] = *b"<number>";
const HEADER_MARK: &str = "<header>";

/// The broker's answers so far.
#[derive(Debug, Clone, Default)]
pub(super) struct Answers {
    pub(super) confirmed: u64,
    pub(super) refused: u64,
    /// How often the connection was blocked.
    pub(super) blocks: u64,
    /// The reason, while the connection is blocked.
    pub(super) blocked: Option<String>,
}

#[derive(Debug)]
pub(super) struct Publisher {
    channel: Channel,
    template: Template,
    window: u64,
    sent: u64,
    pub(super) answers: Answers,
}

impl Publisher {
    /// Publishes to the queue `queue`, or to `amq.fanout` if the scenario has several queues.
    pub(super) fn new(mut amqp: Amqp, queue: &str, of: &Scenario) -> Result<Self, BenchError> {
        amqp.confirm()?;
        let by_bytes = WINDOW_BYTES / of.body_bytes as u64;
        Ok(Self {
            channel: Channel::new(amqp)?,
            template: Template::new(queue, of),
            window: by_bytes.min(WINDOW_COPIES / u64::from(of.queues)).max(1),
            sent: 0,
            answers: Answers::default(),
        })
    }

    /// Publishes `count` messages and waits for their answers. Stops early after a refusal, or when
    /// it has been blocked for `blocked_max`. Returns the time until the last answer.
    pub(super) fn publish(
        &mut self,
        count: u64,
        blocked_max: Duration,
    ) -> Result<Duration, BenchError> {
        let (began, end) = (Instant::now(), self.sent + count);
        let mut answered_at = began;
        loop {
            let answered = self.answers.count();
            let end = if self.answers.refused > 0 {
                self.sent
            } else {
                end
            };
            let waited = answered_at.elapsed();
            if answered >= end || self.answers.blocked.is_some() && waited > blocked_max {
                return Ok(answered_at - began);
            }
            if waited > STUCK {
                let text = format!("no confirm for {STUCK:?} after {answered} messages");
                return Err(BenchError::Stuck(text));
            }
            if self.channel.output.is_empty() {
                let end = end.min(answered + self.window);
                while self.sent < end && self.channel.output.len() < WRITE_BYTES {
                    self.template.write(self.sent, &mut self.channel.output);
                    self.sent += 1;
                }
            }
            self.channel
                .exchange(|frame| self.answers.on_frame(frame))?;
            if self.answers.count() > answered {
                answered_at = Instant::now();
            }
        }
    }
}

impl Answers {
    const fn count(&self) -> u64 {
        self.confirmed + self.refused
    }

    fn on_frame(&mut self, frame: Frame<'_>) -> Result<(), BenchError> {
        if frame.frame_type != FrameType::Method {
            return Ok(());
        }
        let (method, before) = (decode_method(frame.payload)?, self.count());
        let covered = |tag: u64, multiple| {
            if multiple {
                tag.saturating_sub(before)
            } else {
                1
            }
        };
        if let Method::Basic(basic::Method::Ack(it)) = method {
            self.confirmed += covered(it.delivery_tag, it.multiple);
        } else if let Method::Basic(basic::Method::Nack(it)) = method {
            self.refused += covered(it.delivery_tag, it.multiple);
        } else if let Method::Connection(connection::Method::Blocked(it)) = method {
            self.blocks += 1;
            self.blocked = Some(String::from_utf8_lossy(it.reason.as_bytes()).into_owned());
        } else if let Method::Connection(connection::Method::Unblocked(_)) = method {
            self.blocked = None;
        }
        Ok(())
    }
}

/// The frames of one message, and the offsets of the values that differ between messages.
#[derive(Debug)]
struct Template {
    frames: Vec<u8>,
    number_at: Option<usize>,
    header_at: Option<usize>,
    header: Header,
    delay_ms: u64,
}

impl Template {
    fn new(queue: &str, scenario: &Scenario) -> Self {
        let mut headers = Vec::new();
        let mut table = TableWriter::new(&mut headers);
        match scenario.header {
            Header::None => {}
            Header::EqualDelay | Header::RandomDelay => {
                let mark = HEADER_MARK.as_bytes().try_into().unwrap_or_default();
                _ = table.value(
                    ShortStr::clip("x-delay"),
                    &Value::I64(i64::from_be_bytes(mark)),
                );
            }
            Header::Groups(_) => {
                _ = table.value(ShortStr::clip(GROUP_HEADER), &Value::text(HEADER_MARK));
            }
        }
        let mut set = vec![Property::DeliveryMode(1 + u8::from(scenario.is_persistent))];
        let headers = Table::new(&headers).ok().filter(|it| !it.is_empty());
        set.extend(headers.map(Property::Headers));
        let mut properties = Vec::new();
        Properties::default().edited(&mut properties, &set, &[]);
        let properties = Properties::decode(&properties).unwrap_or_default();
        let publish = basic::Publish {
            exchange: ShortStr::clip(if scenario.queues > 1 {
                "amq.fanout"
            } else {
                ""
            }),
            routing_key: ShortStr::clip(queue),
            mandatory: false,
            immediate: false,
        };
        let body = NUMBER_MARK.into_iter().chain((0..=250).cycle());
        let body: Vec<u8> = body.take(scenario.body_bytes).collect();
        let mut frames = Vec::new();
        encode::write_content(&mut frames, CHANNEL, &publish, properties, &body, FRAME_MAX);
        let find = |mark: &[u8]| frames.windows(8).take(1024).position(|it| it == mark);
        Self {
            number_at: find(&NUMBER_MARK),
            header_at: find(HEADER_MARK.as_bytes()),
            frames,
            header: scenario.header,
            delay_ms: u64::try_from(scenario.delay.as_millis()).unwrap_or(u64::MAX),
        }
    }

    fn write(&self, number: u64, out: &mut Vec<u8>) {
        let header = match self.header {
            Header::None => 0,
            Header::EqualDelay => self.delay_ms,
            Header::RandomDelay => {
                let random = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
                self.delay_ms + random % (self.delay_ms / 2 + 1)
            }
            Header::Groups(groups) => letters(number % groups),
        };
        let start = out.len();
        out.extend_from_slice(&self.frames);
        for (at, value) in [(self.number_at, number), (self.header_at, header)] {
            if let Some(bytes) = at.and_then(|at| out.get_mut(start + at..)?.first_chunk_mut()) {
                *bytes = value.to_be_bytes();
            }
        }
    }
}

/// The low 32 bits of `number` as eight ASCII letters.
fn letters(number: u64) -> u64 {
    let letter = |digit: u64| u64::from(b'a') + (number >> (4 * digit) & 15);
    (0..8).fold(0, |text, digit| text << 8 | letter(digit))
}
