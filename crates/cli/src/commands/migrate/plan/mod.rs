//! Reads both brokers, reports what a migration would do, and imports the definitions.

mod baseline;
mod behaviour;
mod document;
mod finding;
mod history;
mod patterns;
mod report;
mod survey;

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    rc::Rc,
    time::Duration,
};

use clap::{Args, ValueEnum};
use serde_json::Value;
use tanda_api::definitions::ImportReport;
use tanda_text::counted;

use self::{
    baseline::{Baseline, Entries},
    document::{Document, report_label},
    finding::{Finding, finding},
    history::{History, Record},
    report::Report,
    survey::Survey,
};
use super::{
    api::{Api, QueueName, Queues, name_in},
    drain::Drain,
    error::Error,
    source::Source,
};
use crate::{
    connect::{HttpClient, decode},
    failure::Failure,
    resources::definitions::{DRY_RUN_PATH, IMPORT_TIMEOUT, PATH},
    text::note,
};

#[derive(Args, Debug)]
pub(super) struct PlanArgs {
    /// Import all definitions that Tanda lacks, including those deleted since an earlier run
    #[arg(long)]
    reimport: bool,
    /// How long --finish waits for delay queues to drain at the source. Messages with a longer TTL
    /// move, which starts their TTL again
    #[arg(long, value_name = "DURATION", default_value = "15min")]
    #[arg(value_parser = tanda_text::parse_duration)]
    drain: Duration,
    /// Move this queue with --finish, even if it looks like a delay queue; can be repeated
    #[arg(long, value_name = "QUEUE")]
    no_drain: Vec<String>,
    /// Continue despite this problem; can be repeated
    #[arg(long, value_name = "PROBLEM")]
    ignore: Vec<Problem>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Problem {
    /// Tanda's compatibility option gives new queues other settings than at the source
    Compatibility,
    /// Tanda refuses definitions, such as a queue that it has with other arguments
    RefusedDefinitions,
}

pub(super) struct Plan {
    pub(super) report: Report,
    pub(super) drain: Rc<Drain>,
    document: Document,
    history: History,
    baseline: Baseline,
    vhosts: BTreeSet<String>,
    has_new_queues: bool,
    ignored: Vec<Problem>,
    http: HttpClient,
}

/// What an import refused, unless the operator ignores it.
#[derive(Default)]
pub(super) struct RefusedDefinitions {
    count: u64,
    /// With the reasons.
    pub(super) queues: BTreeMap<QueueName, String>,
}

impl Plan {
    /// Changes nothing on either broker, but counts as a use of each queue at the source.
    pub(super) async fn prepare(
        args: PlanArgs,
        source: &Source,
        tanda: &Api,
        target_overview: &Value,
        mut http: HttpClient,
    ) -> Result<Self, Failure> {
        let mut document = Document(source.api.read(PATH).await?);
        let target = Document(tanda.read(PATH).await?);
        let history = History::read(source, &document.0, &target.0);
        let mut baseline = Baseline::read(source, &document, &target);
        if let Some(vhost) = &source.api.vhost {
            document.select_vhost(vhost)?;
        }
        let mut report = Report::new(source, tanda, target_overview);
        let queues = count_queues(source, &mut report).await?;
        let on_tanda = match tanda.queues().await {
            Err(Error::NotFound(_)) => Queues::new(),
            listed => listed?,
        };
        let drain = Rc::new(Drain::new(args.drain, args.no_drain, &queues)?);
        let mut survey = Survey {
            source,
            queues: &queues,
            on_tanda: &on_tanda,
            drain: &drain,
            definitions: &document.0,
            report: &mut report,
        };
        survey.run().await?;
        let (vhosts, selected) = (document.names("vhosts"), Entries::of(&document));
        if source.is_rabbitmq() {
            let listed: Vec<Value> = source.api.read("/api/vhosts").await?;
            document.keep_queue_types(&listed, &queues);
        }
        document.adapt(&queues);
        document.omit_existing(&target.0, &mut report);
        let mut missing = match args.reimport {
            true => Vec::new(),
            false => document.omit_imported(&history, &target, &on_tanda),
        };
        let changes = baseline.compare(selected, &Entries::of(&document));
        report.changed_at_source = changes.findings();
        missing.retain(|it| !changes.has_added(it));
        let text = "deleted on Tanda or new at the source since the import; --reimport adds them";
        report.differs.extend(finding(text, missing));
        document.report_grants(&target.names("users"), &mut report);
        http.set_timeout(IMPORT_TIMEOUT);
        report.add_import(decode(&http.ask(DRY_RUN_PATH, &document.0).await?)?);
        let has_new_queues = document
            .entries()
            .any(|(list, it)| list == "queues" && !on_tanda.contains_key(&name_in(it, "name")));
        Ok(Self {
            report,
            drain,
            document,
            history,
            baseline,
            vhosts,
            has_new_queues,
            ignored: args.ignore,
            http,
        })
    }

    pub(super) fn check_compatibility(&self) -> Result<(), Failure> {
        if self.has_new_queues && !self.ignored.contains(&Problem::Compatibility) {
            self.report.check_compatibility()?;
        }
        Ok(())
    }

    /// A refused entry does not end the migration, because the other queues can still move.
    pub(super) async fn import(self, tanda: &Api) -> Result<(Report, RefusedDefinitions), Failure> {
        let imported: ImportReport = decode(&self.http.ask(PATH, &self.document.0).await?)?;
        let lines = BTreeSet::from_iter(imported.rejected);
        let entries = imported.refused_entries.iter();
        let reasons: BTreeMap<_, _> = entries.map(|it| (&it.entry, &it.reason)).collect();
        let (mut refused, mut queues) = (BTreeSet::new(), BTreeMap::new());
        for (list, entry) in self.document.entries() {
            let label = report_label(list, entry);
            let Some(reason) = reasons.get(&label) else {
                continue;
            };
            if list == "queues" {
                queues.insert(name_in(entry, "name"), (*reason).clone());
            } else {
                refused.insert(label);
            }
        }
        let (vhosts, count) = (self.vhosts, lines.len() as u64);
        self.history
            .record(tanda, &Record { vhosts, refused })
            .await;
        self.baseline.record(tanda).await;
        note("imported the definitions");
        for line in lines {
            note(format_args!("warning: Tanda refused {line}"));
        }
        let refused = match self.ignored.contains(&Problem::RefusedDefinitions) {
            true => RefusedDefinitions::default(),
            false => RefusedDefinitions { count, queues },
        };
        Ok((self.report, refused))
    }
}

/// Lists the source's queues with their current counts, because its statistics are old or absent.
async fn count_queues(source: &Source, report: &mut Report) -> Result<Queues, Error> {
    let (mut queues, mut closed) = (source.api.queues().await?, BTreeSet::new());
    for queue in queues.values_mut().filter(|it| it.obstacle().is_none()) {
        let QueueName { vhost, name } = &queue.id;
        if closed.contains(vhost) {
            continue;
        }
        match source.connect(vhost).await {
            Ok(mut connection) => {
                let counts = connection.counts(name).await;
                queue.counts = source.release(connection, counts).await.ok();
            }
            Err(error @ Error::Unavailable(_)) => return Err(error),
            Err(error) => {
                let text = format!("the messages of the virtual host {vhost:?}: {error}");
                report.cannot_move.push(text.into());
                closed.insert(vhost.clone());
            }
        }
    }
    source.close().await;
    Ok(queues)
}

/// Compares the definitions again at the end of a run, and returns the findings that are new.
pub(super) async fn update_changes(
    report: &mut Report,
    source: &Source,
    tanda: &Api,
) -> Vec<Finding> {
    let findings = async {
        let mut document = Document(source.api.read(PATH).await?);
        let mut baseline = Baseline::read(source, &document, &Document(tanda.read(PATH).await?));
        if let Some(vhost) = &source.api.vhost {
            document.select_vhost(vhost)?;
        }
        let changes = baseline.compare(Entries::of(&document), &Entries::default());
        Ok::<_, Failure>(changes.findings())
    };
    match findings.await {
        Ok(mut findings) => {
            let old = mem::replace(&mut report.changed_at_source, findings.clone());
            findings.retain(|it| !old.contains(it));
            findings
        }
        Err(error) => {
            note(format_args!(
                "warning: cannot check the definitions for changes: {error}"
            ));
            Vec::new()
        }
    }
}

impl RefusedDefinitions {
    pub(super) fn result(&self) -> Result<(), Failure> {
        match self.count {
            0 => Ok(()),
            count => Err(Failure::Refused(format!(
                "Tanda refused {}; remove the cause of each warning and repeat the command, or \
                 pass --ignore refused-definitions",
                counted(count, "definition")
            ))),
        }
    }
}
