//! `tanda redrive`.

mod list;

use clap::{Args, ValueEnum};
use hyper::StatusCode;
use serde_json::{Value, json};
use tanda_api::redrive::{self, Job, Start};

use crate::{
    connect::{Target, decode, queue_path},
    failure::Failure,
    output::{Selection, json_or_text},
    resources::{
        dead_letters::{DEAD_LETTER_SUFFIX, EXPIRED, Source, SourceFinder, Subset},
        messages::FilterArgs,
        tasks::Tasks,
    },
    text::{counted, note},
};

#[derive(Args, Debug)]
#[command(after_help = "\
Each job joins the back of the queue that dead-lettered it: the parent of a Fila dead-letter
queue, or the queue in its x-death header. A job stays where it is if that queue is full or
missing, or if you may not write to it. Ctrl-C cancels the redrive.

--reclassify selects the Fila dead letters that run through the current on_enqueue script:
  all     every job
  parked  only jobs that were parked; the others keep their classification
  none    no job; those that were parked stay in the dead-letter queue")]
pub(crate) struct RedriveArgs {
    /// The queue whose dead letters move, or the dead-letter queue that holds them
    #[arg(value_name = "QUEUE_OR_DLQ")]
    queue: String,
    /// Move at most this many jobs [default: all that are in the dead-letter queue now]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Which jobs to run through the queue's on_enqueue script again, if it has one
    #[arg(long, value_enum, default_value_t = Mode::All, hide_possible_values = true,
        value_name = "all|parked|none")]
    reclassify: Mode,
    #[command(flatten)]
    job: JobArgs,
    #[command(flatten)]
    selection: Selection,
}

#[derive(Args, Debug)]
struct JobArgs {
    /// Move at most this many jobs per second
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Move the jobs to this queue instead
    #[arg(long, value_name = "QUEUE")]
    to: Option<String>,
    /// Count what would move, and move nothing
    #[arg(long)]
    dry_run: bool,
    /// Take every job of the named queue itself, including live ones
    #[arg(long)]
    exact: bool,
    /// Cancel the queue's running redrive
    #[arg(long, conflicts_with_all = [
        "count", "reclassify", "rate", "to", "dry_run",
        "state", "fairness_key", "header", "contains", "reason", "origin",
    ])]
    cancel: bool,
    /// List the queue's running and recently ended redrives, and start none
    #[arg(long, conflicts_with_all = [
        "cancel", "count", "reclassify", "rate", "to", "dry_run",
        "state", "fairness_key", "header", "contains", "reason", "origin",
    ])]
    list: bool,
    #[command(flatten)]
    filter: FilterArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Mode {
    All,
    #[value(alias = "unclassified")]
    Parked,
    None,
}

impl Mode {
    const fn to_api(self) -> redrive::Reclassify {
        match self {
            Self::All => redrive::Reclassify::All,
            Self::Parked => redrive::Reclassify::Unclassified,
            Self::None => redrive::Reclassify::None,
        }
    }
}

pub(crate) async fn run(args: RedriveArgs, mut target: Target) -> Result<(), Failure> {
    if args.selection.is_given() && !args.job.list {
        let text = "--filter, --sort, --reverse and --limit need --list; select the jobs to \
                    move with --count, --header or --contains";
        return Err(Failure::Usage(text.to_owned()));
    }
    let (flags, name) = (args.job, args.queue);
    let vhost = target.take_vhost();
    let api = target.http()?;
    let finder = SourceFinder {
        api: &api,
        vhost: vhost.as_deref(),
        name: &name,
    };
    let source = flags.source(&finder).await?;
    let source = source.ok_or_else(|| forbidden(&name))?;
    let redrives = Tasks::new(api, &queue_path(vhost.as_deref(), &source.queue), "redrive");
    if flags.list {
        return list::print(redrives.list().await?, &args.selection, target.json);
    }
    if flags.cancel {
        let job = redrives.cancel_running(source.origin()).await?;
        return report(&decode(&job)?, None, target.json);
    }
    let to = flags.to.clone();
    let start = flags.into_start(&source, args.count, args.reclassify);
    let job: Job = decode(&redrives.run(&start).await?)?;
    report(&job, to.as_deref(), target.json)?;
    if source.subset == Subset::DeadLetters && job.matched == 0 && job.total > 0 {
        note(format_args!(
            "{name:?} has no matching dead letter; --exact also selects its live jobs"
        ));
    }
    redrives.check(job)
}

impl JobArgs {
    /// Whether the messages are in the named queue itself.
    fn names_source(&self, name: &str) -> bool {
        self.exact
            || name.ends_with(DEAD_LETTER_SUFFIX)
            || self.filter.origin.as_ref().is_some_and(|it| it != name)
    }

    /// `None` if the user may not consume from the source.
    async fn source(&self, finder: &SourceFinder<'_>) -> Result<Option<Source>, Failure> {
        if self.names_source(finder.name) {
            let may_consume = finder.probe(finder.name).await? != StatusCode::FORBIDDEN;
            Ok(may_consume.then(|| finder.itself(Subset::All)))
        } else if self.list || self.cancel {
            finder.find_redriven().await.map(Some)
        } else {
            let Some(mut source) = finder.find().await? else {
                return Ok(None);
            };
            if self.filter.reason.as_deref().is_none_or(|it| it == EXPIRED) {
                finder.refuse_delayed_jobs(&source).await?;
            }
            if self.to.is_some()
                && source.subset == Subset::DeadLetters
                && finder.is_standalone().await?
            {
                source.subset = Subset::All;
            }
            Ok(Some(source))
        }
    }

    fn into_start(self, source: &Source, count: Option<u64>, mode: Mode) -> Start {
        let mut filter = self.filter.into_api();
        filter.dead_letters = source.subset == Subset::DeadLetters;
        filter.origin = filter.origin.or_else(|| source.origin().map(str::to_owned));
        // The automatic dead-letter queue of another queue would return them to that one.
        let parent = source.queue.strip_suffix(DEAD_LETTER_SUFFIX);
        let origin = filter
            .origin
            .clone()
            .filter(|it| parent.is_some_and(|parent| parent != it));
        Start {
            to: self.to.or(origin),
            filter,
            count,
            before: None,
            rate: self.rate,
            dry_run: self.dry_run,
            reclassify: Some(mode.to_api()),
        }
    }
}

fn forbidden(name: &str) -> Failure {
    Failure::Refused(format!(
        "you may not consume the dead letters of {name:?}; ask for the permission, or pass --exact \
         if that queue itself holds them"
    ))
}

fn skipped(job: &Job, reason: &str) -> u64 {
    let all = job.skipped_reasons.iter().filter(|it| it.reason == reason);
    all.map(|it| it.count).sum()
}

fn report(job: &Job, to: Option<&str>, is_json: bool) -> Result<(), Failure> {
    json_or_text(is_json, &document(job), |out| {
        let mut sentences = sentences(job, to).into_iter();
        sentences.try_for_each(|sentence| out.line(sentence))
    })
}

fn document(job: &Job) -> Value {
    json!({
        "dead_letter_queue": job.queue,
        "redriven": job.moved,
        "left_unclassified": skipped(job, "unclassified"),
        "rejected_by_script": skipped(job, "script_failed"),
        "state": job.state,
        "dry_run": job.dry_run,
        "destinations": job.destinations,
        "skipped_reasons": job.skipped_reasons,
        "warnings": job.warnings,
    })
}

fn sentences(job: &Job, to: Option<&str>) -> Vec<String> {
    let dlq = &job.queue;
    let (moved, left) = match job.dry_run {
        true => ("would move", "would leave"),
        false => ("moved", "left"),
    };
    let back = if to.is_some() { "" } else { " back" };
    let sentence = |count, queue: Option<&str>| {
        let to = queue.map_or_else(String::new, |queue| format!("{back} to {queue}"));
        format!("{moved} {} from {dlq}{to}", counted(count, "job"))
    };
    let named = job.destinations.iter();
    let mut sentences: Vec<_> = named
        .map(|it| sentence(it.count, Some(&it.queue)))
        .collect();
    let named: u64 = job.destinations.iter().map(|it| it.count).sum();
    if sentences.is_empty() {
        let queue = to
            .or(job.origin.as_deref())
            .or_else(|| dlq.strip_suffix(DEAD_LETTER_SUFFIX));
        sentences.push(sentence(0, queue));
    } else if job.moved > named {
        sentences.push(sentence(job.moved - named, Some("other queues")));
    }
    sentences.extend(job.skipped_reasons.iter().map(|it| {
        let messages = counted(it.count, "job");
        format!("{left} {messages} in {dlq}: {}", it.message)
    }));
    sentences.extend(job.warnings.iter().map(|it| format!("warning: {it}")));
    sentences
}
