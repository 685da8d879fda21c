//! Finds the queues that have no place to keep a failed job, cannot use their `dedup-key`, or can
//! finish a batch early.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{
    VhostId,
    admin::admin_call,
    manage::{routing::SampleExchange, settings::SettingsReport},
    parameter::definition::ALTERNATE_EXCHANGE,
    settings::{Setting, SettingValue},
};
use tanda_runtime::client::ClientError;

use super::{
    InVhost,
    report::{Messages, quote},
    target::unanswered,
};
use crate::{
    admin::Admin,
    arguments,
    collections::CollectTree,
    settings::{
        self,
        batch_loops::{self, BatchLoops},
        deduplication::DedupNeed,
    },
};

const NO_TARGET: &str = "it has no dead-letter target; set \"dead-letter-queue\" or \
                         \"dead-letter-exchange\", or create the queue with \"type\": \"fila\"";

/// One warning for each problem of these queues.
pub(crate) async fn warnings(target: &mut impl Admin, queues: Vec<InVhost<String>>) -> Vec<String> {
    // An import that has succeeded must not fail here.
    find(target, queues).await.unwrap_or_else(|error| {
        vec![format!(
            "cannot check the dead-letter targets: {}",
            unanswered(error)
        )]
    })
}

async fn find(
    target: &mut impl Admin,
    queues: Vec<InVhost<String>>,
) -> Result<Vec<String>, ClientError> {
    let vhosts = target.ask(admin_call::ListVhosts {}).await?.into_iter();
    let vhosts: BTreeMap<_, _> = vhosts.map(|it| (it.name, it.id)).collect_tree();
    let mut all = Messages::default();
    let mut loops = BTreeMap::new();
    let mut looping = BTreeSet::new();
    for (vhost, name) in queues {
        let Some(&id) = vhosts.get(&vhost) else {
            continue;
        };
        let Some(report) = settings::report(target, id, &name).await? else {
            continue;
        };
        let dropping = dropped_jobs(target, id, &name, &report).await?;
        let need = DedupNeed::of(&report, target.is_replicated());
        for problem in dropping.into_iter().chain(need.map(DedupNeed::problem)) {
            all.push(warning(&vhost, &name, &problem));
        }
        let loops = loops.entry(id).or_insert_with(|| BatchLoops::new(id));
        for queue in loops.through(target, &name, &report).await? {
            if looping.insert((id, queue.clone())) {
                all.push(warning(&vhost, &queue, batch_loops::PROBLEM));
            }
        }
    }
    Ok(all.lines())
}

fn warning(vhost: &str, queue: &str, problem: &str) -> String {
    let [vhost, queue] = [vhost, queue].map(quote);
    format!("queue {queue} in virtual host {vhost} {problem}")
}

async fn dropped_jobs(
    target: &mut impl Admin,
    vhost: VhostId,
    name: &str,
    report: &SettingsReport,
) -> Result<Option<String>, ClientError> {
    let value = |it| settings::effective_value(report, it);
    let text = |it| value(it)?.as_text();
    let mut limits = [
        Setting::MaxAttempts,
        Setting::DeliveryLimit,
        Setting::OnFailure,
    ]
    .into_iter();
    let Some(limit) = limits.find(|it| value(*it).is_some_and(|it| it.as_integer() != Some(-1)))
    else {
        return Ok(None);
    };
    let is = |setting, flag| value(setting) == Some(&SettingValue::Flag(flag));
    let cause = match (
        text(Setting::DeadLetterQueue),
        text(Setting::DeadLetterExchange),
    ) {
        _ if is(Setting::ExpectDrops, true) => None,
        (None, None) if report.definition.is_paired && !is(Setting::DeadLetterQueue, false) => None,
        (None, None) => Some(NO_TARGET.to_owned()),
        // Such dead letters wait for their route.
        _ if text(Setting::DeadLetterStrategy) == Some("at-least-once") => None,
        (None, Some(exchange)) if !exchange.is_empty() => {
            (!has_route(target, vhost, exchange).await?).then(|| {
                format!(
                    "its dead-letter exchange {} has no binding; add one",
                    quote(exchange)
                )
            })
        }
        (Some(_), _) if text(Setting::DeadLetterStrategy).is_none() => None,
        (queue, _) => {
            let queue = queue
                .or_else(|| text(Setting::DeadLetterRoutingKey))
                .unwrap_or(name);
            let is_missing = settings::definition(target, vhost, queue).await?.is_none();
            is_missing.then(|| format!("its dead-letter queue {} is missing; add it", quote(queue)))
        }
    };
    Ok(cause.map(|it| {
        format!(
            "drops the jobs that fail by its {}, because {it}",
            limit.name()
        )
    }))
}

async fn has_route(
    target: &mut impl Admin,
    vhost: VhostId,
    exchange: &str,
) -> Result<bool, ClientError> {
    let name = exchange.to_owned();
    let has_alternate = |table: &[u8]| arguments::decode(table).get(ALTERNATE_EXCHANGE).is_some();
    Ok(target
        .ask(SampleExchange { vhost, name })
        .await?
        .is_some_and(|it| {
            it.info.bindings > 0
                || has_alternate(&it.info.args)
                || it.policy.is_some_and(|it| has_alternate(&it.definition))
        }))
}
