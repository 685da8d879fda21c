//! The store's part of the operations on queues and exchanges. The session does the rest.
//!
//! The marker of a reliable queue maps the client's IDs to the leased messages:
//!
//! | field | payload |
//! |---|---|
//! | `c`, the delimited client's ID and the broker's ID | the end of the lease |
//! | `t`, the end of a lease and the broker's ID | the field of that claim |

use crate::change::Change;
use crate::datum::Datum;
use crate::object;
use crate::op::KvReply;
use crate::typed::target::{Target, delimited, hex_at};
use crate::typed::{Claim, Done, Object, State, done};

/// Expired claims that each new one removes. More than one, so that they cannot accumulate.
const SWEPT_PER_CLAIM: usize = 4;

pub(crate) fn resolve(target: &mut Target<'_, '_>) -> Done {
    resolved(target, 0, None)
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
    resolved(target, sequence, None)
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
    let (until, message) = (format!("{:016x}", claim.until.0), claim.message);
    let field = format!("c{}{message:032x}", delimited(&claim.id));
    // Another protocol may have ended an earlier lease of the message.
    if let Some(earlier) = target.map()?.fields().get(field.as_str()).cloned() {
        target.remove_field(&format!("t{}{message:032x}", earlier.text()))?;
    }
    for (field, text) in [
        (&format!("t{until}{message:032x}"), &field),
        (&field, &until),
    ] {
        let (field, datum) = (field.as_str().into(), Datum::of_text(text));
        target.change(Change::Field { field, datum });
    }
    done(true)
}

/// Ends the oldest claim with the client's ID, and returns its message.
pub(crate) fn settle(target: &mut Target<'_, '_>) -> Done {
    let prefix = format!("c{}", delimited(target.arguments.text("id")?));
    let found = target.fields_under(&prefix).ok().and_then(|mut claims| {
        let (message, until) = claims.find(|it| hex_at(it.1.text(), 0) > target.step.now.0)?;
        Some((message.to_owned(), until.clone()))
    });
    let Some((message, until)) = found else {
        return resolve(target);
    };
    target.remove_field(&format!("{prefix}{message}"))?;
    target.remove_field(&format!("t{}{message}", until.text()))?;
    resolved(target, 0, u128::from_str_radix(&message, 16).ok())
}

pub(crate) fn channels(target: &mut Target<'_, '_>) -> Done {
    let channels = target.step.objects.channels(target.found.object);
    done(target.object(channels.into_iter().map(|it| (it.0, it.1.into())))?)
}

pub(crate) fn totals(target: &mut Target<'_, '_>) -> Done {
    let [published, delivered, dropped] = target.step.objects.totals(target.found.object);
    done(object! { published: published, delivered: delivered, dropped: dropped })
}

fn resolved(target: &Target<'_, '_>, sequence: u64, message: Option<u128>) -> Done {
    Ok(Some(KvReply::Object(Box::new(Object {
        data_type: target.found.data_type,
        id: target.found.object,
        sequence,
        message,
    }))))
}
