//! The commands that define, send and track named jobs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tanda_client::Receipt;
use tanda_client::jobs::{Batch, Definition, Jobs, JobsBuilder, NewJob};
use tanda_client::management::ScheduleSpec;

use crate::arguments::{Arguments, With};
use crate::failure::{Failure, Reply, done};
use crate::handles::Handles;
use crate::jobs_worker::{Letter, Workers};

#[derive(Serialize, Deserialize)]
pub(crate) struct Args {
    text: String,
    #[serde(default)]
    count: i64,
}

#[derive(Default)]
pub(crate) struct Clients {
    clients: Handles<Client>,
    workers: Workers,
}

pub(crate) struct Client(Mutex<State>);

struct State {
    builder: JobsBuilder,
    definitions: BTreeMap<String, Definition<Args>>,
    /// Only a builder takes definitions, so each `jobs.define` replaces this client.
    jobs: Jobs,
    replaced: Vec<Jobs>,
}

impl Clients {
    pub(crate) async fn execute(&self, op: &str, command: Arguments<'_>) -> Reply {
        let client = || self.clients.get(command.get("jobs"));
        match op {
            "open" => self
                .clients
                .insert(command.get("jobs"), Client::open(command)?),
            "define" => client()?.define(command)?,
            "start" => self.workers.start(&client()?, command)?,
            "finish" => self.workers.finish(command)?,
            "stop" => self.workers.stop(command).await?,
            "close" => self.close(&client()?).await,
            "send" | "message" | "send_batch" | "schedule" => {
                return client()?.send(op, command).await;
            }
            "status" | "cancel" | "list" => return client()?.inspect(op, command).await,
            _ => return Err(Failure::unsupported(op)),
        }
        Ok(done(()))
    }

    pub(crate) async fn close_all(&self) {
        for client in self.clients.all() {
            self.close(&client).await;
        }
    }

    async fn close(&self, client: &Arc<Client>) {
        self.workers.stop_all_of(client).await;
        let replaced = client.state().replaced.clone();
        for jobs in replaced.into_iter().chain([client.jobs()]) {
            jobs.close().await;
        }
    }
}

impl Client {
    pub(crate) fn jobs(&self) -> Jobs {
        self.state().jobs.clone()
    }

    pub(crate) fn definition(&self, name: &str) -> Result<Definition<Args>, Failure> {
        let found = self.state().definitions.get(name).copied();
        found.ok_or_else(|| Failure::other(format!("unknown definition {name}")))
    }

    /// `command` has the name, the arguments and the options.
    pub(crate) fn job(&self, command: Arguments<'_>) -> Result<NewJob, Failure> {
        let definition = self.definition(command.text("name"))?;
        Ok(definition
            .job(&args(command.get("args"))?)
            .with(command.optional_text("tenant"), NewJob::tenant)
            .with(command.duration("delay_ms"), NewJob::delay)
            .with(command.checked("priority")?, NewJob::priority)
            .with(command.duration("ttl_ms"), NewJob::ttl)
            .with(command.checked("cost")?, NewJob::cost)
            .with(
                command.optional_text("idempotency_key"),
                NewJob::idempotency_key,
            ))
    }

    fn open(command: Arguments<'_>) -> Result<Self, Failure> {
        let addresses = Some(command.texts("addresses").join(",")).filter(|it| !it.is_empty());
        let builder = Jobs::builder()
            .with(command.optional_text("url"), JobsBuilder::url)
            .with(command.optional_text("api_key"), JobsBuilder::api_key)
            .with(addresses, JobsBuilder::fila_address)
            .with(command.tls()?, JobsBuilder::tls)
            .when(command.flag("middleware"), |it| {
                it.middleware(Letter('a')).middleware(Letter('b'))
            });
        Ok(Self(Mutex::new(State {
            jobs: builder.clone().build()?,
            builder,
            definitions: BTreeMap::new(),
            replaced: Vec::new(),
        })))
    }

    fn define(&self, command: Arguments<'_>) -> Result<(), Failure> {
        let leak = |text: &str| &*text.to_owned().leak();
        let former_names: Vec<_> = command
            .texts("former_names")
            .into_iter()
            .map(leak)
            .collect();
        let backoff = command.get("backoff");
        let backoff = backoff
            .duration("initial_ms")
            .zip(backoff.duration("max_ms"));
        let definition = Definition::<Args>::new(leak(command.text("name")))
            .former_names(former_names.leak())
            .with(command.optional_text("queue").map(leak), Definition::queue)
            .with(command.number("attempts"), Definition::attempts)
            .with(backoff, |it, (initial, max)| it.backoff(initial, max))
            .when(command.flag("unique"), |it| {
                it.unique(|args| args.text.clone())
            });
        let mut state = self.state();
        state
            .definitions
            .insert(command.text("name").to_owned(), definition);
        state.builder = state.builder.clone().define(definition);
        let jobs = state.builder.clone().build()?;
        let replaced = std::mem::replace(&mut state.jobs, jobs);
        state.replaced.push(replaced);
        Ok(())
    }

    async fn send(&self, op: &str, command: Arguments<'_>) -> Reply {
        let jobs = self.jobs();
        if op == "send_batch" {
            return Ok(jobs.send_batch(self.batch(command)?).await.map(done)?);
        }
        let job = self.job(command)?;
        match op {
            "message" => {
                let mut message = job.message()?;
                message.payload = BASE64.encode(message.payload.as_bytes());
                Ok(json!(message))
            }
            "schedule" => {
                let times = ScheduleSpec::cron(command.text("cron"))
                    .with(command.duration("spread_ms"), ScheduleSpec::spread);
                Ok(jobs
                    .schedule(command.text("schedule"), times, job)
                    .await
                    .map(done)?)
            }
            _ if command.flag("track") => {
                let tracked = jobs.send_tracked(job).await?;
                Ok(sent(tracked.receipt, Some(&tracked.handle.to_string())))
            }
            _ => Ok(sent(jobs.send(job).await?, None)),
        }
    }

    fn batch(&self, command: Arguments<'_>) -> Result<Batch, Failure> {
        let definition = self.definition(command.text("name"))?;
        let items = command
            .list("items")
            .map(|it| Ok(definition.job(&args(it)?)));
        let final_job = Some(command.get("final")).filter(|it| !it.0.is_null());
        Ok(definition
            .batch(command.text("batch"))
            .jobs(items.collect::<Result<Vec<_>, Failure>>()?)
            .with(command.optional_text("tenant"), Batch::tenant)
            .with(final_job.map(|it| self.job(it)).transpose()?, Batch::then))
    }

    async fn inspect(&self, op: &str, command: Arguments<'_>) -> Reply {
        let jobs = self.jobs();
        if op == "list" {
            let definition = self.definition(command.text("name"))?;
            let found = match command.text("state") {
                "failed" => jobs.failed(definition, usize::MAX).await?,
                _ => jobs.waiting(definition, usize::MAX).await?,
            };
            let found = found.into_iter();
            let found =
                found.map(|it| json!({ "id": it.id, "args": it.args, "tenant": it.tenant }));
            return Ok(json!({ "jobs": found.collect::<Value>() }));
        }
        let handle = command.text("handle").parse()?;
        Ok(match op {
            "status" => {
                let state = jobs.status(&handle).await?;
                json!({ "state": format!("{state:?}").to_lowercase() })
            }
            _ if command.flag("force") => json!({ "cancelled": jobs.force_cancel(&handle).await? }),
            _ => json!({ "cancelled": jobs.cancel(&handle).await? }),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn args(value: Arguments<'_>) -> Result<Args, Failure> {
    Args::deserialize(value.0).map_err(Failure::other)
}

fn sent(receipt: Receipt, handle: Option<&str>) -> Value {
    json!({ "id": receipt.id.to_string(), "duplicate": receipt.duplicate, "handle": handle })
}
