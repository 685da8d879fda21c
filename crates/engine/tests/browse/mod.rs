//! Peeking and redrive with a filter.

mod peek;
mod random;
mod redrive;

use std::collections::BTreeMap;

use tanda_model::manage::browse::{
    Filter, OpenRedrive, Page, Peek, Peeked, RedriveProgress, RedriveStep,
};
use tanda_model::{AdminCall, Content, EngineConfig, Reclassify, VhostId};

use crate::harness::{Harness, build};

/// Lanes are paged from their third message on.
fn paging() -> EngineConfig {
    build::paging_config(3, 2)
}

fn ask<C: AdminCall>(h: &mut Harness, call: C) -> C::Reply {
    C::from_reply(h.admin(call.into_request())).unwrap()
}

pub(crate) fn peek_request(queue: &str, from: u64, limit: usize, filter: &Filter) -> Peek {
    Peek {
        vhost: VhostId::DEFAULT,
        name: queue.to_owned(),
        from,
        limit,
        filter: filter.clone(),
        payload_bytes_max: usize::MAX,
    }
}

fn page(h: &mut Harness, queue: &str, from: u64, limit: usize, filter: &Filter) -> Page {
    ask(h, peek_request(queue, from, limit, filter)).unwrap()
}

/// Every matching message, read in small pages.
fn peek_all(h: &mut Harness, queue: &str, filter: &Filter) -> Vec<Peeked> {
    let (mut all, mut next) = (Vec::new(), Some(0));
    while let Some(from) = next {
        let page = page(h, queue, from, 7, filter);
        all.extend(page.messages);
        next = page.next;
    }
    all
}

fn content(message: &Peeked) -> Content<'_> {
    Content::new(message.form, message.content.as_ref().unwrap())
}

pub(crate) fn payload(message: &Peeked) -> String {
    String::from_utf8(content(message).payload().unwrap().to_vec()).unwrap()
}

fn payloads(h: &mut Harness, queue: &str) -> Vec<String> {
    let all = peek_all(h, queue, &Filter::default());
    all.iter().map(payload).collect()
}

fn containing(text: &str) -> Filter {
    Filter {
        contains: Some(text.to_owned()),
        ..Filter::default()
    }
}

/// The first step of a redrive of everything in `queue`, which may write to `permitted`.
fn redrive(h: &mut Harness, queue: &str, permitted: &[&str]) -> RedriveStep {
    let (vhost, name) = (VhostId::DEFAULT, queue.to_owned());
    let source = ask(h, OpenRedrive { vhost, name }).unwrap();
    let permitted = permitted.iter().map(|it| ((*it).to_owned(), true));
    RedriveStep {
        queue: source.queue,
        positions: 0..source.end,
        filter: Filter::default(),
        to: None,
        count: u64::MAX,
        permitted: permitted.collect::<BTreeMap<_, _>>(),
        reclassify: Reclassify::All,
        dry_run: None,
    }
}

/// Runs a step and lists its counts.
fn run(h: &mut Harness, step: RedriveStep) -> Vec<String> {
    let RedriveProgress { moved, skipped, .. } = ask(h, step).unwrap();
    let moved = (moved.iter()).map(|(to, load)| format!("{} to {to}", load.messages));
    let skipped = skipped.iter().map(|((reason, to), count)| {
        format!("{count} {reason:?} {}", to.as_deref().unwrap_or("-"))
    });
    moved.chain(skipped).collect()
}
