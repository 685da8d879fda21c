//! The store's part of the operations on queues and exchanges. The session does the rest.
//!
//! The marker of a reliable queue maps the client's IDs to the leased messages:
//!
//! | field | payload |
//! |---|---|
//! | `c`, the delimited client's ID and the broker's ID | the end of the lease |
//! | `t`, the end of a lease and the broker's ID | the field of that claim |

use tanda_base::Millis;

use crate::change::Change;
use crate::datum::Datum;
use crate::object;
use crate::op::{KvError, KvReply};
use crate::typed::target::{Target, delimited, hex_at};
use crate::typed::{Claim, Detail, Done, Object, State, done};

/// Expired claims that each new one removes. More than one, so that they cannot accumulate.
const SWEPT_PER_CLAIM: usize = 4;
/// Expired claims with one ID that a settlement removes before other commands get a turn.
const SWEPT_PER_STEP: usize = 256;
/// Leaves room for a later end after an endless lease.
const END_MAX: Millis = Millis(u64::MAX / 2);

pub(crate) fn resolve(target: &mut Target<'_, '_>) -> Done {
    resolved(target, Detail::None)
}

/// Takes the sequence number of a delayed message.
pub(crate) fn number(target: &mut Target<'_, '_>) -> Done {
    let arguments = target.arguments;
    arguments.text("id")?;
    arguments.value("value")?;
    arguments.integer("available_at_ms")?;
    let State::Marker { object, sequence } = *target.state() else {
        return resolve(target);
    };
    let sequence = sequence.saturating_add(1);
    target.set_state(State::Marker { object, sequence });
    resolved(target, Detail::Sequence(sequence))
}

/// Records a claim even if memory is short, because settling messages frees memory.
pub(crate) fn claim(target: &mut Target<'_, '_>, claim: &Claim) -> Done {
    let now = target.step.now.0;
    let expired = target.fields_under("t")?.take(SWEPT_PER_CLAIM);
    let expired = expired.take_while(|it| hex_at(it.0, 0) <= now);
    let expired: Vec<_> = expired
        .map(|it| (format!("t{}", it.0), it.1.clone()))
        .collect();
    for (timer, field) in expired {
        // The message may have been claimed again.
        let until = target.map()?.fields().get(field.text());
        if until.is_some_and(|it| hex_at(it.text(), 0) <= now) {
            target.remove_field(field.text())?;
        }
        target.remove_field(&timer)?;
    }
    let (field, mut until) = (field_of(claim), claim.until.min(END_MAX));
    // The claim of an earlier lease of the message may remain.
    if let Some(earlier) = recorded_end(target, &field)? {
        target.remove_field(&timer_of(earlier, claim.message))?;
        // Claims may arrive out of order, so none shortens another. `end_claim` tells them apart by
        // their ends.
        until = until.max(earlier.after_ms(1));
    }
    for (field, text) in [
        (&timer_of(until, claim.message), &field),
        (&field, &format!("{:016x}", until.0)),
    ] {
        let (field, datum) = (field.as_str().into(), Datum::of_text(text));
        target.change(Change::Field { field, datum });
    }
    done(true)
}

/// Finds the preferred or else the oldest claim with the client's ID. The only claim with an ID
/// stays until its message is settled, so that the client can repeat a settlement that was not
/// executed. One of several is removed at once, so that concurrent settlements get different
/// messages.
pub(crate) fn find_claim(target: &mut Target<'_, '_>) -> Done {
    let id = target.arguments.text("id")?;
    let prefix = format!("c{}", delimited(id));
    let preferred = target.arguments.text(Claim::PREFERRED).ok();
    for _ in 0..SWEPT_PER_STEP {
        let next = target.fields_under(&prefix).ok().and_then(|mut claims| {
            let fields = target.map().ok()?.fields();
            let own = preferred.and_then(|it| Some((it, fields.get(&*format!("{prefix}{it}"))?)));
            let (message, until) = own.or_else(|| claims.next())?;
            Some(Claim {
                id: id.into(),
                message: u128::from_str_radix(message, 16).ok()?,
                until: Millis(hex_at(until.text(), 0)),
            })
        });
        let Some(claim) = next else {
            return resolve(target);
        };
        let is_expired = claim.until <= target.step.now;
        if is_expired || target.fields_under(&prefix)?.nth(1).is_some() {
            end_claim(target, &claim)?;
        }
        if !is_expired {
            return resolved(target, Detail::Claim(claim));
        }
    }
    resolved(target, Detail::Unfinished)
}

pub(crate) fn end_claim(target: &mut Target<'_, '_>, claim: &Claim) -> Done {
    let field = field_of(claim);
    let is_current = recorded_end(target, &field)? == Some(claim.until);
    if is_current {
        target.remove_field(&field)?;
        target.remove_field(&timer_of(claim.until, claim.message))?;
    }
    done(is_current)
}

fn recorded_end(target: &Target<'_, '_>, field: &str) -> Result<Option<Millis>, KvError> {
    let until = target.map()?.fields().get(field);
    Ok(until.map(|it| Millis(hex_at(it.text(), 0))))
}

fn field_of(claim: &Claim) -> String {
    format!("c{}{:032x}", delimited(&claim.id), claim.message)
}

fn timer_of(until: Millis, message: u128) -> String {
    format!("t{:016x}{message:032x}", until.0)
}

pub(crate) fn channels(target: &mut Target<'_, '_>) -> Done {
    let channels = target.step.objects.channels(target.found.object);
    done(target.object(channels.into_iter().map(|it| (it.0, it.1.into())))?)
}

pub(crate) fn totals(target: &mut Target<'_, '_>) -> Done {
    let [published, delivered, dropped] = target.step.objects.totals(target.found.object);
    done(object! { published: published, delivered: delivered, dropped: dropped })
}

fn resolved(target: &Target<'_, '_>, detail: Detail) -> Done {
    Ok(Some(KvReply::Object(Box::new(Object {
        data_type: target.found.data_type,
        id: target.found.object,
        detail,
    }))))
}
