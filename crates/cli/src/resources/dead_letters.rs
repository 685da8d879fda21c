//! Finds the queue that holds the dead letters which a name stands for.

use std::collections::BTreeSet;

use hyper::{Method, StatusCode};
use serde_json::Value;
use tanda_api::{
    dead_letters::{DeadLetterGroups, DeadLetterTargets},
    message::Page,
    redrive::{List, State},
};

use crate::{
    connect::{HttpClient, decode, queue_path, refusal, segment},
    failure::Failure,
    text::note,
};

pub(crate) const DEAD_LETTER_SUFFIX: &str = ".dlq";
/// The reason with which a delay queue passes on its jobs.
pub(crate) const EXPIRED: &str = "expired";

/// Some messages of one queue.
pub(crate) struct Source {
    pub(crate) queue: String,
    pub(crate) subset: Subset,
}

#[derive(PartialEq, Eq)]
pub(crate) enum Subset {
    /// The user has asked for every message.
    All,
    /// The dead letters of any queue.
    DeadLetters,
    /// The dead letters of this queue.
    Origin(String),
}

/// Searches from the queue that the user has named.
pub(crate) struct SourceFinder<'a> {
    pub(crate) api: &'a HttpClient,
    pub(crate) vhost: Option<&'a str>,
    pub(crate) name: &'a str,
}

/// The queues that may hold the dead letters of the named one.
struct Candidates {
    /// They exist, and the user may consume from them. `NAME.dlq` comes first.
    queues: Vec<String>,
    /// The user may not consume from a further one.
    has_hidden: bool,
    /// `None` if the named queue is missing or hidden.
    targets: Option<DeadLetterTargets>,
}

impl Source {
    pub(crate) fn origin(&self) -> Option<&str> {
        match &self.subset {
            Subset::Origin(queue) => Some(queue),
            Subset::All | Subset::DeadLetters => None,
        }
    }

    /// The parameters that select the messages.
    pub(crate) fn query(&self) -> String {
        match &self.subset {
            Subset::All => String::new(),
            Subset::DeadLetters => "dead_letters=true".to_owned(),
            Subset::Origin(queue) => format!("origin={}", segment(queue)),
        }
    }
}

impl SourceFinder<'_> {
    pub(crate) fn itself(&self, subset: Subset) -> Source {
        Source {
            queue: self.name.to_owned(),
            subset,
        }
    }

    /// The named queue's own dead letters, or those that it holds for other queues, which come
    /// first unless `NAME.dlq` exists. `None` if the user may not consume from its target.
    pub(crate) async fn find(&self) -> Result<Option<Source>, Failure> {
        let Candidates {
            queues,
            has_hidden,
            targets,
        } = self.candidates().await?;
        let Some(first) = queues.first().cloned() else {
            if has_hidden {
                return Ok(None);
            }
            // This reports a missing queue.
            self.api.read(&self.first_message(self.name)).await?;
            return Ok(Some(self.itself(Subset::DeadLetters)));
        };
        let Some(targets) = targets else {
            return Ok(Some(Source {
                queue: first,
                subset: Subset::All,
            }));
        };
        let is_paired = first == self.paired();
        if !is_paired && self.is_dead_letter_queue(&targets).await? {
            return Ok(Some(self.itself(Subset::DeadLetters)));
        }
        let queue = match self.holder(queues).await? {
            Some(queue) => queue,
            None if is_paired && self.is_dead_letter_queue(&targets).await? => {
                return Ok(Some(self.itself(Subset::DeadLetters)));
            }
            None => first,
        };
        Ok(Some(self.letters_in(queue)))
    }

    /// Whether the named queue itself has dead letters that the user may read.
    pub(crate) async fn holds_dead_letters(&self) -> Result<bool, Failure> {
        if !self.probe(self.name).await?.is_success() {
            return Ok(false);
        }
        let query = self.itself(Subset::DeadLetters).query();
        self.has_messages(self.name, &query).await
    }

    /// Whether the named queue has no consumers, no dead-letter target and no dead letters, so that
    /// its name can only stand for the messages that a program has published to it.
    pub(crate) async fn is_standalone(&self) -> Result<bool, Failure> {
        let targets = self.targets(self.name).await?;
        if targets.is_none_or(|it| it.has_consumers || !it.queues.is_empty()) {
            return Ok(false);
        }
        // Only the settings show a target that reaches no queue.
        let path = format!("{}/settings", self.path(self.name));
        if self.api.status(&path).await? == StatusCode::FORBIDDEN {
            return Ok(false);
        }
        let report = self.api.read(&path).await?;
        let has_target = ["queue", "exchange"].iter().any(|kind| {
            let value = report.pointer(&format!("/settings/dead-letter-{kind}/value"));
            value.is_some_and(Value::is_string)
        });
        Ok(!has_target && !self.holds_dead_letters().await?)
    }

    /// Refuses expired messages in a queue that has consumers or dead-letters back to their origin.
    pub(crate) async fn refuse_delayed_jobs(&self, source: &Source) -> Result<(), Failure> {
        let queue = &source.queue;
        if *queue == self.paired() {
            return Ok(());
        }
        let targets = self.targets(queue).await?.unwrap_or_default();
        let queries: Vec<String> = if targets.has_consumers {
            vec![source.query()]
        } else {
            let origins = targets.queues.iter();
            origins
                .filter(|it| source.origin().is_none_or(|origin| origin == it.as_str()))
                .map(|it| format!("origin={}", segment(it)))
                .collect()
        };
        for query in queries {
            let query = format!("{query}&reason={EXPIRED}");
            if self.has_messages(queue, &query).await? {
                return Err(Failure::Refused(format!(
                    "{queue:?} has consumers or is in a retry loop, so the jobs that expired \
                     into it may be live jobs; to move them, name {queue:?} and add --origin \
                     QUEUE or --exact, or else select other dead letters with --reason"
                )));
            }
        }
        Ok(())
    }

    /// The source of the named queue's running redrive, or else of its latest one.
    pub(crate) async fn find_redriven(&self) -> Result<Source, Failure> {
        let queues = self.candidates().await?.queues;
        let mut sources: Vec<_> = queues.into_iter().map(|it| self.letters_in(it)).collect();
        if self.probe(self.name).await?.is_success() {
            sources.push(self.itself(Subset::All));
        }
        let mut ranked = Vec::new();
        for mut source in sources {
            if source.queue == self.paired() {
                source.subset = Subset::All;
            }
            let path = format!("{}/redrives", self.path(&source.queue));
            let mut jobs = decode::<List>(&self.api.read(&path).await?)?.redrives;
            jobs.retain(|it| {
                source.subset == Subset::All || it.origin.as_deref() == Some(self.name)
            });
            let ranks = jobs
                .iter()
                .map(|it| (it.state == State::Running && !it.dry_run, it.started_at_ms));
            ranked.push((ranks.max(), source));
        }
        let best = ranked.into_iter().max_by_key(|(rank, _)| *rank);
        Ok(best.map_or_else(|| self.itself(Subset::All), |(_, source)| source))
    }

    pub(crate) async fn probe(&self, queue: &str) -> Result<StatusCode, Failure> {
        self.api.status(&self.first_message(queue)).await
    }

    /// `NAME.dlq` counts even if it is no longer the target, because it keeps its dead letters.
    async fn candidates(&self) -> Result<Candidates, Failure> {
        let (targets, paired) = (self.targets(self.name).await?, self.paired());
        let mut has_hidden = targets.as_ref().is_some_and(|it| it.has_hidden);
        let mut names = targets
            .as_ref()
            .map(|it| it.queues.clone())
            .unwrap_or_default();
        names.retain(|it| *it != paired && it != self.name);
        names.insert(0, paired);
        let mut queues = Vec::new();
        for name in names {
            match self.probe(&name).await? {
                StatusCode::FORBIDDEN => has_hidden |= targets.is_none(),
                // An exclusive queue answers 400.
                StatusCode::NOT_FOUND | StatusCode::BAD_REQUEST => {}
                _ => queues.push(name),
            }
        }
        Ok(Candidates {
            queues,
            has_hidden,
            targets,
        })
    }

    /// `None` if the queue is missing or hidden.
    async fn targets(&self, queue: &str) -> Result<Option<DeadLetterTargets>, Failure> {
        let path = format!("{}/dead-letter-targets", self.path(queue));
        let (status, body) = self.api.fetch(Method::GET, &path, None).await?;
        let body = serde_json::from_slice(&body).unwrap_or_default();
        match status {
            StatusCode::OK => decode(&body).map(Some),
            StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => Ok(None),
            _ => Err(refusal(status, &body)),
        }
    }

    /// The queue that has dead letters of the named one. Several may have copies of one message.
    async fn holder(&self, queues: Vec<String>) -> Result<Option<String>, Failure> {
        let (name, mut holders) = (self.name, Vec::new());
        for queue in queues {
            let source = self.letters_in(queue);
            if self.has_messages(&source.queue, &source.query()).await? {
                holders.push(source.queue);
            }
        }
        if let [first, _, ..] = holders.as_slice() {
            let text = format!(
                "the queues {holders:?} hold dead letters of {name:?}, which may be copies; to \
                 choose, name one of them and add --origin {name:?}"
            );
            if *first != self.paired() {
                return Err(Failure::Refused(text));
            }
            note(text);
        }
        Ok(holders.into_iter().next())
    }

    async fn has_messages(&self, queue: &str, query: &str) -> Result<bool, Failure> {
        let path = format!("{}&{query}", self.first_message(queue));
        let mut next = Some(path.clone());
        while let Some(page) = next {
            let page: Page = decode(&self.api.read(&page).await?)?;
            if !page.messages.is_empty() {
                return Ok(true);
            }
            next = page
                .next_cursor
                .map(|it| format!("{path}&cursor={}", segment(&it)));
        }
        Ok(false)
    }

    /// Whether the named queue keeps the failed messages of others. Messages that a consumer waits
    /// for, that a delay queue let expire or that a redrive moved here may be live jobs.
    async fn is_dead_letter_queue(&self, own: &DeadLetterTargets) -> Result<bool, Failure> {
        let name = self.name;
        if !self.probe(name).await?.is_success() {
            return Ok(false);
        }
        let path = format!(
            "{}/dead-letters?{}",
            self.path(name),
            self.itself(Subset::DeadLetters).query()
        );
        let groups = decode::<DeadLetterGroups>(&self.api.read(&path).await?)?.groups;
        let failures = groups
            .iter()
            .filter(|it| it.reason != EXPIRED && !own.has_consumers);
        for origin in failures.flat_map(|it| &it.queues).collect::<BTreeSet<_>>() {
            let targets = self.targets(origin).await?.unwrap_or_default();
            if targets.queues.iter().any(|it| it == name) {
                return Ok(true);
            }
        }
        if let Some(origin) = groups.iter().flat_map(|it| &it.queues).next() {
            note(format_args!(
                "{name:?} itself holds jobs that {origin:?} dead-lettered, which may be live \
                 jobs; --origin {origin:?} selects them"
            ));
        }
        Ok(false)
    }

    fn letters_in(&self, queue: String) -> Source {
        Source {
            queue,
            subset: Subset::Origin(self.name.to_owned()),
        }
    }

    fn paired(&self) -> String {
        format!("{}{DEAD_LETTER_SUFFIX}", self.name)
    }

    fn first_message(&self, queue: &str) -> String {
        format!("{}/messages?limit=1&payload_bytes=0", self.path(queue))
    }

    fn path(&self, queue: &str) -> String {
        queue_path(self.vhost, queue)
    }
}
