//! Adds a dead letter's stored cause and the [`delivery_marker`] to the headers of a delivery.
//!
//! The stored headers do not change, so a redriven message is delivered as it was published. The
//! cause travels between nodes in the content's attributes, which every release forwards.

use std::borrow::Cow;

use tanda_model::dead_letter::cause::{Stamp, StoredCause};
use tanda_model::dead_letter::x_death::{self, History, NewDeath, authorship::Authorship};
use tanda_model::{Content, DeliveryBatch, DeliveryItem, Form, Millis, content::delivery_marker};
use tanda_wire::amqp::{self, Properties, Property, ShortStr, Table, TableWriter};
use tanda_wire::fila::Headers;
use tanda_wire::firemq::writer::MapWriter;
use tanda_wire::firemq::{self, RawMap};

use super::to_amaquet::{TextHeaders, texts};

/// A publisher's headers of these names are dropped, since they may describe an earlier failure.
const NAMES: [&str; 3] = [
    "x-dead-letter-reason",
    "x-dead-letter-source",
    "x-dead-letter-error",
];

/// The headers that the broker adds to a delivery.
#[derive(Debug)]
pub struct AddedHeaders<'a> {
    content: Content<'a>,
    dead_letter: Option<DeadLetter<'a>>,
    marker: Option<String>,
}

impl<'a> AddedHeaders<'a> {
    /// `None` if there are none.
    #[inline]
    pub fn of(batch: &'a DeliveryBatch, item: &DeliveryItem) -> Option<Self> {
        (item.has_attributes || batch.needs_marker()).then(|| Self::read(batch, item))?
    }

    #[cold]
    fn read(batch: &'a DeliveryBatch, item: &DeliveryItem) -> Option<Self> {
        let content = Content::new(item.form, batch.stored_content(item));
        let dead_letter = DeadLetter::read(batch, item);
        let marker = batch
            .needs_marker()
            .then(|| delivery_marker::of(content, batch.fairness_key(item)));
        (dead_letter.is_some() || marker.is_some()).then_some(Self {
            content,
            dead_letter,
            marker,
        })
    }

    /// AMQP properties with these headers; `None` if they are malformed.
    pub fn add_to_amqp(&self, properties: &[u8]) -> Option<Vec<u8>> {
        let properties = Properties::decode(properties).ok()?;
        let old = properties.headers().unwrap_or_default();
        let mut headers = Vec::new();
        let mut writer = TableWriter::new(&mut headers);
        let replaced: Vec<_> = self.replaced().map(str::as_bytes).collect();
        writer.copy_without(old, &replaced).ok()?;
        for (name, value) in self.pairs() {
            writer.value(ShortStr::clip(name), &amqp::Value::text(value));
        }
        let table = Table::new(&headers).ok()?;
        let moved = self.write_move(|out, history, new| {
            x_death::amqp::write(out, table, history, new, self.continues_history(), false);
        });
        let table = Table::new(moved.as_ref().unwrap_or(&headers)).ok()?;
        let mut out = Vec::new();
        properties.with(&mut out, Property::Headers(table));
        Some(out)
    }

    /// A FireMQ map with these headers.
    pub fn add_to_fire(&self, old: RawMap<'_>) -> Vec<u8> {
        let mut headers = Vec::new();
        let mut writer = MapWriter::begin(&mut headers);
        for (name, value) in old {
            if !self.replaced().any(|it| name == firemq::Value::Str(it)) {
                value.encode(writer.any_key(&name));
            }
        }
        for (name, value) in self.pairs() {
            writer.entry(name, &firemq::Value::Str(value));
        }
        writer.finish();
        let moved = self.write_move(|out, history, new| {
            let map = RawMap::from_checked(&headers);
            x_death::fire::write(out, map, history, new, self.continues_history());
        });
        moved.unwrap_or(headers)
    }

    pub(crate) fn add_to_texts(&self, headers: &mut TextHeaders<'_>) {
        headers.retain(|(name, _)| self.replaced().all(|it| it != name));
        headers.extend(
            self.pairs()
                .map(|(name, value)| (name.into(), value.to_owned().into())),
        );
    }

    /// [`Content::fila_parts`] with these headers; `None` if Fila cannot count that many.
    pub(super) fn fila_parts(&self) -> Option<(Vec<u8>, &'a [u8])> {
        let mut headers = texts(self.content).collect();
        self.add_to_texts(&mut headers);
        let (mut start, payload) = (Vec::new(), self.content.payload().ok()?);
        Headers::encode_pairs(&mut start, headers).ok()?;
        start.extend_from_slice(&u32::try_from(payload.len()).ok()?.to_be_bytes());
        Some((start, payload))
    }

    fn pairs(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let marker = self
            .marker
            .as_deref()
            .map(|it| (delivery_marker::HEADER, it));
        self.dead_letter
            .iter()
            .flat_map(DeadLetter::pairs)
            .chain(marker)
    }

    fn replaced(&self) -> impl Iterator<Item = &'static str> {
        let marker = self.marker.as_ref().map(|_| delivery_marker::HEADER);
        self.dead_letter.iter().flat_map(|_| NAMES).chain(marker)
    }

    fn continues_history(&self) -> bool {
        Authorship::of(self.content) != Authorship::Publisher
    }

    /// What `write` produces from the history with the move; `None` if the message did not move.
    fn write_move(
        &self,
        write: impl FnOnce(&mut Vec<u8>, &History, &NewDeath<'_>),
    ) -> Option<Vec<u8>> {
        let letter = self.dead_letter.as_ref()?;
        let (exchange, key) = match self.content.form() {
            Form::Fila => ("", &*letter.source),
            Form::Amqp | Form::Fire => self.content.address(),
        };
        let new = NewDeath {
            queue: &letter.source,
            reason: letter.cause.reason.in_x_death(),
            at: letter.moved_at?,
            exchange,
            keys: &[key.to_owned()],
            expiration_ms: None,
        };
        let mut history = Authorship::of(self.content).history(self.content);
        history.record(&new);
        let mut out = Vec::new();
        write(&mut out, &history, &new);
        Some(out)
    }
}

/// Why a message was dead-lettered.
#[derive(Debug)]
struct DeadLetter<'a> {
    cause: StoredCause<'a>,
    source: Cow<'a, str>,
    /// When the message moved to its automatic dead-letter queue, which its `x-death` lacks. `None`
    /// if it came through an exchange.
    moved_at: Option<Millis>,
}

impl<'a> DeadLetter<'a> {
    fn read(batch: &'a DeliveryBatch, item: &DeliveryItem) -> Option<Self> {
        let content = Content::new(item.form, batch.stored_content(item));
        let cause = StoredCause::of(content)?;
        let (source, moved_at) = if cause.is_routed() {
            let latest = History::of(content).deaths.into_iter().next();
            (latest.filter(|_| item.redrives == 0)?.queue.into(), None)
        } else {
            let source = batch.queue.strip_suffix(".dlq")?;
            let at = match cause.stamp {
                Some(_) if cause.is_stale(source, item.redrives.try_into().ok()?) => return None,
                Some(Stamp::Local { at, .. }) => at,
                Some(Stamp::Routed) | None => batch.enqueued_at(item),
            };
            (source.into(), Some(at))
        };
        Some(Self {
            cause,
            source,
            moved_at,
        })
    }

    fn pairs(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let values = [self.cause.reason.name(), &self.source];
        NAMES
            .into_iter()
            .zip(values.into_iter().chain(self.cause.error()))
    }
}
