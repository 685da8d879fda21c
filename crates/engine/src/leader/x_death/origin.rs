//! Where a dead letter came from, according to its `x-death` header.

use tanda_model::Content;
use tanda_model::dead_letter::x_death::{Death, History, authorship::Authorship};

use super::put_name;
use crate::record::put_long;

/// The entries of `x-death`, newest first. A publisher may have written them.
#[derive(Debug)]
pub(crate) struct Origins(Vec<Death>);

impl Origins {
    pub(crate) fn of(content: Content<'_>) -> Self {
        Self(History::of(content).deaths)
    }

    /// The queue and the reason of the latest dead-lettering.
    pub(crate) fn latest(&self) -> Option<(&str, &str)> {
        let death = self
            .0
            .first()
            .filter(|it| it.queue.len() <= NAME_BYTES_MAX)?;
        let reason = death
            .reason
            .get(..death.reason.floor_char_boundary(NAME_BYTES_MAX));
        Some((&death.queue, reason?))
    }

    /// The content for a return to `queue`. It has the exchange and routing key that it had there,
    /// if the broker recorded them. It loses its attributes, so its next dead-lettering starts a
    /// new history and is not a cycle.
    pub(crate) fn restore(content: Content<'_>, queue: &str) -> Vec<u8> {
        let deaths = Authorship::of(content).history(content).deaths;
        let death = deaths.iter().find(|it| !it.is_foreign && it.queue == queue);
        let Some((exchange, key)) = death.and_then(|it| Some((&it.exchange, it.keys.first()?)))
        else {
            return content.without_attributes().to_vec();
        };
        let mut out = Vec::new();
        put_name(&mut out, exchange);
        put_name(&mut out, key);
        put_long(&mut out, content.properties());
        put_long(&mut out, content.payload().unwrap_or_default());
        out
    }
}

const NAME_BYTES_MAX: usize = 255;
