//! Reads both brokers, reports what a migration would do, and imports the definitions.

mod document;
mod history;
mod report;
mod survey;

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, ValueEnum};
use serde_json::Value;
use tanda_api::definitions::ImportReport;
use tanda_text::counted;

use self::{
    document::{Document, name_in, report_label},
    history::{History, Record},
    report::Report,
    survey::Survey,
};
use super::{
    api::{Api, QueueName, Queues},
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
    document: Document,
    history: History,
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
    /// Changes nothing on either broker.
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
        if let Some(vhost) = &source.api.vhost {
            document.select_vhost(vhost)?;
        }
        let queues = source.api.queues().await?;
        let mut report = Report::new(source, tanda, target_overview);
        let mut survey = Survey {
            source,
            queues: &queues,
            definitions: &document.0,
            report: &mut report,
        };
        survey.run().await?;
        for vhost in queues.keys().map(|it| &it.vhost).collect::<BTreeSet<_>>() {
            match source.connect(vhost).await {
                Ok(connection) => connection.close().await,
                Err(error @ Error::Unavailable(_)) => return Err(error.into()),
                Err(error) => {
                    let text = format!("the messages of the virtual host {vhost:?}: {error}");
                    report.cannot_move.push(text);
                }
            }
        }
        let on_tanda = match tanda.queues().await {
            Err(Error::NotFound(_)) => Queues::new(),
            listed => listed?,
        };
        let vhosts = document.names("vhosts");
        document.adapt(&queues);
        document.omit_existing(&target.0, &mut report);
        if !args.reimport {
            document.omit_imported(&history, &target, &on_tanda, &mut report);
        }
        document.report_grants(&target.names("users"), &mut report);
        http.timeout = IMPORT_TIMEOUT;
        report.add_import(decode(&http.ask(DRY_RUN_PATH, &document.0).await?)?);
        let has_new_queues = document
            .entries()
            .any(|(list, it)| list == "queues" && !on_tanda.contains_key(&name_in(it, "name")));
        Ok(Self {
            report,
            document,
            history,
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
    pub(super) async fn import(self, tanda: &Api) -> Result<RefusedDefinitions, Failure> {
        let imported: ImportReport = decode(&self.http.ask(PATH, &self.document.0).await?)?;
        let lines = BTreeSet::from_iter(imported.rejected);
        let entries = imported.refused_entries.iter();
        let reasons: BTreeMap<_, _> = entries.map(|it| (&it.entry, &it.reason)).collect();
        let reason_of = |label: &String| {
            if !reasons.is_empty() {
                return reasons.get(label).map(|reason| reason.as_str());
            }
            // Release 0.1.2 reports only the lines.
            let start = format!("{label}: ");
            lines.range(start.clone()..).next()?.strip_prefix(&start)
        };
        let (mut refused, mut queues) = (BTreeSet::new(), BTreeMap::new());
        for (list, entry) in self.document.entries() {
            let label = report_label(list, entry);
            let Some(reason) = reason_of(&label) else {
                continue;
            };
            if list == "queues" {
                queues.insert(name_in(entry, "name"), reason.to_owned());
            } else {
                refused.insert(label);
            }
        }
        let (vhosts, count) = (self.vhosts, lines.len() as u64);
        self.history
            .record(tanda, &Record { vhosts, refused })
            .await;
        note("imported the definitions");
        for line in lines {
            note(format_args!("warning: Tanda refused {line}"));
        }
        Ok(match self.ignored.contains(&Problem::RefusedDefinitions) {
            true => RefusedDefinitions::default(),
            false => RefusedDefinitions { count, queues },
        })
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
