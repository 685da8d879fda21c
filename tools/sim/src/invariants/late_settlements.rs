//! A connection whose lease has ended cannot settle or extend the lease that another open
//! connection holds, under any leader.

use std::collections::BTreeMap;

use tanda_model::Millis;

use crate::failure::{Check, ensure};
use crate::history::{Held, History, Holding, Sending, Settled, main_of};

pub(crate) const NAME: &str = "an ended lease settles no other";

#[derive(Default)]
pub(crate) struct LateSettlements {
    receipts: BTreeMap<u128, Vec<Receipt>>,
    /// By connection: the last of its messages that went to another connection, and when.
    lost: BTreeMap<u64, (Millis, Held)>,
    /// By connection: when a former holder first settled one of its leases, and the message. That
    /// is correct only if the broker had closed the connection.
    overruled: BTreeMap<u64, (Millis, u128)>,
}

impl LateSettlements {
    /// A message that the connection can settle late. That seldom happens by chance.
    pub(crate) fn take_lost(&mut self, now: Millis, conn: u64) -> Option<Held> {
        let mut lost = self.lost.extract_if(conn..=conn, |_, it| it.0 < now);
        lost.next().map(|(_, it)| it.1)
    }
}

struct Receipt {
    conn: u64,
    at: Millis,
    holding: Holding,
}

/// Call after the history has recorded the delivery.
pub(crate) fn on_delivery(history: &mut History, at: Millis, conn: u64, held: &Held) -> Check {
    let Some(&holding) = history.message(held.id)?.holdings.last() else {
        return Ok(());
    };
    let LateSettlements { receipts, lost, .. } = &mut history.late_settlements;
    let receipts = receipts.entry(held.id).or_default();
    let former = receipts
        .iter()
        .filter(|it| it.conn != conn && it.holding.is_main == holding.is_main);
    lost.extend(former.map(|it| (it.conn, (at, held.clone()))));
    receipts.push(Receipt { conn, at, holding });
    on_open(history, conn, holding.leased_at)
}

/// Call before the history records that a settlement or an extension has succeeded.
pub(crate) fn on_accepted(
    history: &mut History,
    now: Millis,
    conn: u64,
    sent_at: Millis,
    held: &Held,
    settled: Settled,
) -> Check {
    let is_main = !main_of(&held.queue).1;
    let all = history
        .late_settlements
        .receipts
        .get(&held.id)
        .into_iter()
        .flatten();
    let mut known = all.filter(|it| it.at < sent_at && it.holding.is_main == is_main);
    let newest = known.clone().max_by_key(|it| it.holding.leased_at);
    let Some(newest) = newest.filter(|it| it.conn != conn && known.any(|it| it.conn == conn))
    else {
        return Ok(());
    };
    // The lease may have ended for another reason, and the next delivery may be on its way.
    let mut others = history.message(held.id)?.clone();
    // An extension is not among the settlements, so one of the same millisecond is another's.
    if !matches!(settled, Settled::Extended(..)) {
        others.refuse_settle(Sending {
            at: sent_at,
            is_main,
        });
    }
    if others.released_min(&newest.holding) > now {
        history
            .late_settlements
            .overruled
            .entry(newest.conn)
            .or_insert((now, held.id));
    }
    Ok(())
}

/// Call when a reply or a delivery proves that the connection was open at `open_at`.
pub(crate) fn on_open(history: &History, conn: u64, open_at: Millis) -> Check {
    let Some((at, id)) = history.late_settlements.overruled.get(&conn) else {
        return Ok(());
    };
    ensure(open_at <= *at, NAME, || {
        format!("a former holder settled {id:032x} at {at:?}, while c{conn} held it")
    })
}
