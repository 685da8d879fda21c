//! Sets. An ordered set is a ranking by sequence number, and a multiset one by count.

use super::lists::selected;
use crate::change::Change;
use crate::member::{self, Member};
use crate::object;
use crate::op::KvError;
use crate::typed::target::Target;
use crate::typed::{Document, Done, TEXT_BYTES_MAX, done};

/// The highest count that a score holds exactly.
const COUNT_MAX: i64 = 1 << f64::MANTISSA_DIGITS;

pub(crate) fn add(target: &mut Target<'_, '_>) -> Done {
    let member = member_in(target, "value")?;
    let is_new = !target.set()?.members().contains(&member);
    if is_new {
        let members = vec![member];
        target.add(Change::Members { members })?;
    }
    done(is_new)
}

pub(crate) fn remove(target: &mut Target<'_, '_>) -> Done {
    let member = member_in(target, "value")?;
    let exists = target.set()?.members().contains(&member);
    if exists {
        let members = vec![member];
        target.change(Change::MembersRemoved { members });
    }
    done(exists)
}

pub(crate) fn contains(target: &mut Target<'_, '_>) -> Done {
    done((target.set()?.members()).contains(&member_in(target, "value")?))
}

pub(crate) fn members(target: &mut Target<'_, '_>) -> Done {
    done(target.array(target.set()?.members().iter().map(|it| shown(it)))?)
}

pub(crate) fn add_scored(target: &mut Target<'_, '_>) -> Done {
    let member = member_in(target, "member")?;
    // Adding zero turns -0.0 into 0.0.
    let score = target.arguments.number("score")? + 0.0;
    let is_new = target.ranking()?.score(&member).is_none();
    target.add(Change::Score { member, score })?;
    done(is_new)
}

pub(crate) fn remove_scored(target: &mut Target<'_, '_>) -> Done {
    done(unrank(target, member_in(target, "member")?)?)
}

pub(crate) fn score(target: &mut Target<'_, '_>) -> Done {
    done(target.ranking()?.score(&member_in(target, "member")?))
}

pub(crate) fn range(target: &mut Target<'_, '_>) -> Done {
    let ranking = target.ranking()?;
    let (first, end) = selected(target.arguments, ranking.len());
    let is_reversed = target.arguments.flag("reverse");
    let rank = |at: usize| {
        if is_reversed {
            ranking.len() - 1 - at
        } else {
            at
        }
    };
    let members = (first..end).filter_map(|at| ranking.select(rank(at)));
    done(target.array(members.map(|(it, score)| object! { member: shown(it), score: score }))?)
}

pub(crate) fn add_ordered(target: &mut Target<'_, '_>) -> Done {
    let member = member_in(target, "value")?;
    let is_new = target.ranking()?.score(&member).is_none();
    if is_new {
        let score = to_score(target.next_sequence()?.cast_signed());
        target.change(Change::Score { member, score });
    }
    done(is_new)
}

pub(crate) fn remove_ordered(target: &mut Target<'_, '_>) -> Done {
    done(unrank(target, member_in(target, "value")?)?)
}

pub(crate) fn ordered(target: &mut Target<'_, '_>) -> Done {
    ranked(target, |member, _| member)
}

pub(crate) fn add_counted(target: &mut Target<'_, '_>) -> Done {
    recount(target, i64::saturating_add)
}

pub(crate) fn remove_counted(target: &mut Target<'_, '_>) -> Done {
    recount(target, i64::saturating_sub)
}

pub(crate) fn count(target: &mut Target<'_, '_>) -> Done {
    let score = target.ranking()?.score(&member_in(target, "value")?);
    done(score.map_or(0, to_count))
}

pub(crate) fn counted(target: &mut Target<'_, '_>) -> Done {
    ranked(
        target,
        |value, score| object! { value: value, count: to_count(score) },
    )
}

fn recount(target: &mut Target<'_, '_>, apply: fn(i64, i64) -> i64) -> Done {
    let member = member_in(target, "value")?;
    let before = target.ranking()?.score(&member).map_or(0, to_count);
    let by = target.arguments.optional_integer("count").unwrap_or(1);
    let count = apply(before, by).max(0);
    let score = to_score(count);
    match count {
        0 => _ = unrank(target, member)?,
        _ if count > COUNT_MAX => {
            let wanted = format!("small enough for a total of at most {COUNT_MAX}");
            return target.arguments.refuse("count", &wanted);
        }
        _ if before == 0 => target.add(Change::Score { member, score })?,
        _ => target.change(Change::Score { member, score }),
    }
    done(count)
}

fn ranked(target: &Target<'_, '_>, show: fn(Document, f64) -> Document) -> Done {
    let ranking = target.ranking()?;
    let members = (0..).map_while(|rank| ranking.select(rank));
    done(target.array(members.map(|(member, score)| show(shown(member), score)))?)
}

/// Removes a member of a ranking, and returns whether it existed.
fn unrank(target: &mut Target<'_, '_>, member: Member) -> Result<bool, KvError> {
    let exists = target.ranking()?.score(&member).is_some();
    if exists {
        target.change(Change::ScoreRemoved { member });
    }
    Ok(exists)
}

fn member_in(target: &Target<'_, '_>, name: &str) -> Result<Member, KvError> {
    let datum = target.arguments.value(name)?;
    match datum.bytes.len() {
        ..=TEXT_BYTES_MAX => Ok(member::of_datum(datum)),
        bytes => Err(KvError::Invalid(format!(
            "the argument {name} has {bytes} bytes, but a member has at most {TEXT_BYTES_MAX}"
        ))),
    }
}

fn shown(member: &[u8]) -> Document {
    (&member::to_datum(member)).into()
}

#[expect(clippy::cast_precision_loss, reason = "see COUNT_MAX")]
const fn to_score(count: i64) -> f64 {
    count as f64
}

#[expect(clippy::cast_possible_truncation, reason = "see COUNT_MAX")]
const fn to_count(score: f64) -> i64 {
    score as i64
}
