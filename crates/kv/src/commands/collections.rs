//! Maps, sets and rankings.

use tanda_base::Millis;

use super::{ReplyBudget, count};
use crate::change::Change;
use crate::datum::{Datum, KeyType};
use crate::keyspace::{Keyspace, Outcome, Step};
use crate::member::{self, Member};
use crate::op::{KvError, KvReply, RankingPart, RankingSpan};
use crate::typed::DataType;

/// Maps `NotFound` to `None`.
fn optional<T>(found: Result<T, KvError>) -> Result<Option<T>, KvError> {
    match found {
        Ok(found) => Ok(Some(found)),
        Err(KvError::NotFound) => Ok(None),
        Err(error) => Err(error),
    }
}

fn distinct(mut members: Vec<Box<str>>) -> Vec<Member> {
    members.sort_unstable();
    members.dedup();
    members.into_iter().map(Member::from).collect()
}

impl Keyspace {
    pub(crate) fn map_get(&self, now: Millis, key: &str, field: &str) -> Outcome {
        let map = self.map(now, key)?;
        let datum = map.fields().get(field).ok_or(KvError::NotFound)?;
        Ok(KvReply::Datum(datum.clone()))
    }

    pub(crate) fn map_all(&self, now: Millis, key: &str, mut budget: ReplyBudget) -> Outcome {
        let mut fields = Vec::new();
        for (field, datum) in self.map(now, key)?.fields() {
            budget.take(field.len() + datum.bytes.len())?;
            fields.push((field.clone(), datum.clone()));
        }
        Ok(KvReply::Fields(fields))
    }

    pub(crate) fn map_set(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        field: Box<str>,
        datum: Datum,
        ttl_ms: Option<u64>,
    ) -> Outcome {
        let map = optional(self.map(step.now, key))?;
        let is_new = !map.is_some_and(|map| map.fields().contains_key(&field));
        let id = self.find_or_create(step, key, KeyType::Map, ttl_ms)?;
        self.record_change(step, id, Change::Field { field, datum });
        Ok(KvReply::Bool(is_new))
    }

    pub(crate) fn map_add(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        field: Box<str>,
        by: i64,
        ttl_ms: Option<u64>,
    ) -> Outcome {
        let map = optional(self.map(step.now, key))?;
        let found = map.and_then(|map| map.fields().get(&field));
        let tag = found
            .and_then(|it| it.tag)
            .filter(|it| *it == DataType::Integer);
        let value = match found {
            None => 0,
            Some(datum) => datum.integer().ok_or(KvError::WrongType {
                found: KeyType::Map,
            })?,
        };
        let sum = value.checked_add(by).ok_or(KvError::Overflow { value })?;
        let id = self.find_or_create(step, key, KeyType::Map, ttl_ms)?;
        let datum = Datum {
            tag,
            ..Datum::of_integer(sum)
        };
        self.record_change(step, id, Change::Field { field, datum });
        Ok(KvReply::Integer(sum))
    }

    pub(crate) fn map_remove(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        field: Box<str>,
    ) -> Outcome {
        let map = optional(self.map(step.now, key))?;
        let exists = map.is_some_and(|map| map.fields().contains_key(&field));
        if exists && let Some(id) = self.find(step.now, key).map(|key| key.id) {
            self.record_change(step, id, Change::FieldRemoved { field });
            self.remove_if_empty(step, id);
        }
        Ok(KvReply::Bool(exists))
    }

    pub(crate) fn set_members(&self, now: Millis, key: &str, mut budget: ReplyBudget) -> Outcome {
        let mut members = Vec::new();
        for member in self.set(now, key)?.members() {
            budget.take(member.len())?;
            members.push(member::to_text(member));
        }
        Ok(KvReply::Members(members))
    }

    pub(crate) fn set_add(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        members: Vec<Box<str>>,
        ttl_ms: Option<u64>,
    ) -> Outcome {
        let set = optional(self.set(step.now, key))?;
        let mut members = distinct(members);
        members.retain(|member| !set.is_some_and(|set| set.members().contains(member)));
        let added = members.len();
        if added > 0 {
            let id = self.find_or_create(step, key, KeyType::Set, ttl_ms)?;
            self.record_change(step, id, Change::Members { members });
        }
        Ok(count(added))
    }

    pub(crate) fn set_remove(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        members: Vec<Box<str>>,
    ) -> Outcome {
        let set = optional(self.set(step.now, key))?;
        let mut members = distinct(members);
        members.retain(|member| set.is_some_and(|set| set.members().contains(member)));
        let removed = members.len();
        if removed > 0
            && let Some(id) = self.find(step.now, key).map(|key| key.id)
        {
            self.record_change(step, id, Change::MembersRemoved { members });
            self.remove_if_empty(step, id);
        }
        Ok(count(removed))
    }

    pub(crate) fn ranking_score(&self, now: Millis, key: &str, member: &str) -> Outcome {
        let score = self.ranking(now, key)?.score(member.as_bytes());
        score.map(KvReply::Score).ok_or(KvError::NotFound)
    }

    pub(crate) fn ranking_rank(
        &self,
        now: Millis,
        key: &str,
        member: &str,
        reverse: bool,
    ) -> Outcome {
        let ranking = self.ranking(now, key)?;
        let rank = ranking.rank(member.as_bytes()).ok_or(KvError::NotFound)?;
        let last = ranking.len().saturating_sub(1);
        Ok(count(if reverse {
            last.saturating_sub(rank)
        } else {
            rank
        }))
    }

    pub(crate) fn ranking_range(
        &self,
        now: Millis,
        key: &str,
        part: RankingPart,
        mut budget: ReplyBudget,
    ) -> Outcome {
        let ranking = self.ranking(now, key)?;
        let len = ranking.len();
        let (first, end) = match part.span {
            RankingSpan::Scores { min, max } => ranking.rank_range(min, max),
            RankingSpan::Ranks(range) => {
                let (first, end) = range.within(len);
                if part.reverse {
                    (len - end, len - first)
                } else {
                    (first, end)
                }
            }
        };
        let limit = part.limit.and_then(|limit| usize::try_from(limit).ok());
        let taken = limit.unwrap_or(usize::MAX).min(end - first);
        let mut members = Vec::new();
        for at in 0..taken {
            let rank = if part.reverse {
                end - 1 - at
            } else {
                first + at
            };
            let Some((member, score)) = ranking.select(rank) else {
                break;
            };
            budget.take(member.len() + size_of::<f64>())?;
            members.push((member::to_text(member), score));
        }
        Ok(KvReply::Ranked(members))
    }

    pub(crate) fn ranking_add(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        member: Box<str>,
        score: f64,
        ttl_ms: Option<u64>,
    ) -> Outcome {
        // Normalize -0.0 to 0.0.
        let (member, score) = (Member::from(member), score + 0.0);
        let ranking = optional(self.ranking(step.now, key))?;
        let before = ranking.and_then(|ranking| ranking.score(&member));
        let id = self.find_or_create(step, key, KeyType::Ranking, ttl_ms)?;
        if before != Some(score) {
            self.record_change(step, id, Change::Score { member, score });
        }
        Ok(KvReply::Bool(before.is_none()))
    }

    pub(crate) fn ranking_remove(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        member: Box<str>,
    ) -> Outcome {
        let ranking = optional(self.ranking(step.now, key))?;
        let member = Member::from(member);
        let exists = ranking.is_some_and(|ranking| ranking.score(&member).is_some());
        if exists && let Some(id) = self.find(step.now, key).map(|key| key.id) {
            self.record_change(step, id, Change::ScoreRemoved { member });
            self.remove_if_empty(step, id);
        }
        Ok(KvReply::Bool(exists))
    }
}
