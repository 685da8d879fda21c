//! `tanda definitions ...`: the broker's topology, users and policies as one JSON document.

mod apply;

use std::{
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
};

use clap::{Args, Subcommand};
use serde_json::Value;
use tanda_api::{definitions::ImportReport, policy::PolicyDryRun};

use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{done, json_or_text},
    resources::{
        definitions::{DRY_RUN_PATH, IMPORT_TIMEOUT, PATH, counted_entries},
        losses::{self, Precheck},
    },
    text::note,
};

#[derive(Debug, Subcommand)]
pub(crate) enum DefinitionsCommand {
    /// Print how the broker differs from a definitions file, and change the broker to match it.
    Apply(apply::ApplyArgs),
    /// Create the objects in a definitions file in RabbitMQ's format; with --vhost, in that virtual
    /// host.
    Import(ImportArgs),
    /// Print the definitions. Without --vhost they include password hashes, so keep them secret.
    Export,
}

#[derive(Args, Debug)]
pub(crate) struct ImportArgs {
    /// JSON definitions file; - reads standard input
    file: PathBuf,
    /// Report what the import would do and which queues would lose jobs, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(crate) async fn run(command: DefinitionsCommand, target: Target) -> Result<(), Failure> {
    match command {
        DefinitionsCommand::Apply(args) => apply::run(args, target).await,
        DefinitionsCommand::Import(args) => import(args, target).await,
        DefinitionsCommand::Export => export(target).await,
    }
}

async fn import(args: ImportArgs, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost();
    let base = if args.dry_run { DRY_RUN_PATH } else { PATH };
    let document = read(&args.file, "import")?;
    let mut http = target.http()?;
    http.set_timeout(IMPORT_TIMEOUT);
    if !args.dry_run {
        let precheck = Precheck {
            api: &http,
            path: path(DRY_RUN_PATH, vhost.as_deref()),
            body: &document,
            action: "import the definitions".to_owned(),
        };
        precheck.confirm(args.confirm).await?;
    }
    let answer = http.ask(&path(base, vhost.as_deref()), &document).await?;
    let report: ImportReport = decode(&answer)?;
    json_or_text(target.json, &answer, |out| {
        if args.dry_run {
            out.line("dry run: nothing was changed")?;
        } else if report.imported.is_empty() {
            out.line("nothing was imported")?;
        }
        for (list, count) in report.imported {
            out.line(counted_entries(&list, count))?;
        }
        if let Some(losses) = report.losses {
            losses::print(
                out,
                &PolicyDryRun {
                    losses,
                    ..PolicyDryRun::default()
                },
            )?;
        }
        Ok(())
    })?;
    if args.dry_run {
        note_all("warning", &report.vhost_changes);
    }
    note_all("skipped", &report.skipped);
    note_all("warning", &report.warnings);
    note_all("refused", &report.rejected);
    if report.rejected.is_empty() {
        return Ok(());
    }
    let text = if args.dry_run {
        "an import would refuse some entries; correct them first"
    } else {
        "some entries were refused; correct them and import the document again"
    };
    Err(Failure::Refused(text.to_owned()))
}

fn note_all(kind: &str, messages: &[String]) {
    for message in messages {
        note(format_args!("{kind}: {message}"));
    }
}

fn read(path: &Path, verb: &str) -> Result<Value, Failure> {
    let shown = path.display();
    let mut bytes = Vec::new();
    let read = if path == Path::new("-") {
        io::stdin().lock().read_to_end(&mut bytes).map(drop)
    } else {
        fs::read(path).map(|all| bytes = all)
    };
    read.map_err(|error| Failure::io(format!("read {shown}"), error))?;
    tanda_management::definitions::parse_definitions(&bytes)
        .map(Value::Object)
        .map_err(|problem| Failure::Usage(format!("cannot {verb} {shown}: {problem}")))
}

async fn export(mut target: Target) -> Result<(), Failure> {
    let path = path(PATH, target.take_vhost().as_deref());
    let document = target.http()?.read(&path).await?;
    done(true, &document, "")
}

/// The API path for the virtual host given by `--vhost`, or for the whole broker.
fn path(base: &str, vhost: Option<&str>) -> String {
    match vhost {
        Some(vhost) => format!("{base}/{}", segment(vhost)),
        None => base.to_owned(),
    }
}
