//! The commands that define and send named jobs.

use std::collections::BTreeMap;
use std::panic::catch_unwind;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use data_encoding::BASE64;
use serde_json::{Value, json};
use tanda_client::Receipt;
use tanda_client::jobs::{
    Batch, Definition, Fake, JobMessage, JobWorker, Jobs, JobsBuilder, NewJob, QueueLimits,
    ScheduleEntry,
};
use tokio::time::timeout;

use crate::arguments::{Arguments, With};
use crate::failure::{Failure, Reply, done, results};
use crate::handles::Handles;
use crate::jobs_args::{AnyDefinition, JobArgs, with_definition};
use crate::jobs_reports;
use crate::jobs_worker::{Letter, SetTenant, Workers};
use crate::schedule::times;

#[derive(Default)]
pub(crate) struct Clients {
    clients: Handles<Client>,
    workers: Workers,
}

pub(crate) struct Client(Mutex<State>);

struct State {
    builder: JobsBuilder,
    definitions: BTreeMap<String, AnyDefinition>,
    /// Only a builder takes definitions, so `jobs.define` replaces this client until it has a
    /// worker.
    jobs: Jobs,
    fake: Option<Fake>,
    replaced: Vec<Jobs>,
    has_worker: bool,
    send_wait: Duration,
}

impl Clients {
    pub(crate) async fn execute(&self, op: &str, command: Arguments<'_>) -> Reply {
        let client = || self.clients.get(command.get("jobs"));
        match op {
            "open" => self
                .clients
                .insert(command.get("jobs"), Client::open(command)?),
            "define" => client()?.define(command)?,
            "queue" => client()?
                .jobs()
                .queue(command.text("name"), limits(command))?,
            "apply_queues" => client()?.jobs().apply_queues().await?,
            "start" => self.workers.start(&client()?, command)?,
            "drain" => self.workers.drain(&client()?, command).await?,
            "finish" | "progress" | "part_results" => {
                return self.workers.on_run(op, command).await;
            }
            "stop" => self.workers.stop(command).await?,
            "close" => self.close(&client()?).await,
            "send" | "message" | "prepare" | "send_batch" | "schedule" => {
                return client()?.send_in_time(op, command).await;
            }
            "batch_counts" | "cancel_batch" => return client()?.on_batch(op, command).await,
            "send_many" => return client()?.send_many(command).await,
            "send_copies" => client()?.send_copies(command).await?,
            "send_message" => return client()?.send_message(command).await,
            "set_schedules" => return client()?.set_schedules(command).await,
            "list" | "handle_of" | "status" | "wait" | "inspect" | "watch" | "result"
            | "cancel" => {
                return jobs_reports::execute(&*client()?, op, command).await;
            }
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
    pub(crate) fn worker(&self) -> JobWorker {
        let mut state = self.state();
        state.has_worker = true;
        state.jobs.worker()
    }

    /// Returns the fake, and the names of all definitions.
    pub(crate) fn fake(&self) -> Result<(Fake, Vec<String>), Failure> {
        let state = self.state();
        let fake = state
            .fake
            .clone()
            .ok_or_else(|| Failure::other("no fake"))?;
        Ok((fake, state.definitions.keys().cloned().collect()))
    }

    pub(crate) fn definition(&self, name: &str) -> Result<AnyDefinition, Failure> {
        let found = self.state().definitions.get(name).copied();
        found.ok_or_else(|| Failure::other(format!("unknown definition {name}")))
    }

    /// `command` has the name, the arguments and the options.
    pub(crate) fn job(&self, command: Arguments<'_>) -> Result<NewJob, Failure> {
        let definition = self.definition(command.text("name"))?;
        let headers = command.checked::<BTreeMap<String, String>>("headers")?;
        let headers = headers.into_iter().flatten();
        let job = definition.job(command.get("args"))?;
        Ok(headers
            .fold(job, |job, (name, value)| job.header(name, value))
            .with(command.optional_text("tenant"), NewJob::tenant)
            .with(command.duration("delay_ms"), NewJob::delay)
            .with(command.checked("priority")?, NewJob::priority)
            .with(command.duration("ttl_ms"), NewJob::ttl)
            .with(command.checked("cost")?, NewJob::cost)
            .when(command.flag("track"), NewJob::track)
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
            .with(command.optional_text("vhost"), JobsBuilder::vhost)
            .with(addresses, JobsBuilder::fila_address)
            .with(command.tls()?, JobsBuilder::tls)
            .when(command.flag("middleware"), |it| {
                it.middleware(Letter('a')).middleware(Letter('b'))
            })
            .with(command.optional_text("middleware_tenant"), |it, tenant| {
                it.middleware(SetTenant(tenant.to_owned()))
            });
        let fake = command.flag("fake").then(|| builder.clone().fake());
        Ok(Self(Mutex::new(State {
            jobs: match &fake {
                Some(fake) => fake.jobs().clone(),
                None => builder.clone().build()?,
            },
            fake,
            builder,
            definitions: BTreeMap::new(),
            replaced: Vec::new(),
            has_worker: false,
            send_wait: command.duration("wait_ms").unwrap_or(Duration::MAX),
        })))
    }

    fn define(&self, command: Arguments<'_>) -> Result<(), Failure> {
        let mut state = self.state();
        let definition = if command.flag("typed") {
            AnyDefinition::Typed(state.define(command)?)
        } else if command.flag("takes_dead_letter") {
            AnyDefinition::DeadLetter(state.define(command)?)
        } else {
            AnyDefinition::Plain(state.define(command)?)
        };
        let name = command.text("name").to_owned();
        state.definitions.insert(name, definition);
        Ok(())
    }

    async fn send_in_time(&self, op: &str, command: Arguments<'_>) -> Reply {
        let wait = self.state().send_wait;
        let sent = timeout(wait, Box::pin(self.send(op, command))).await;
        sent.unwrap_or_else(|elapsed| {
            let failure = Failure::new("closed", elapsed).set("retryable", true);
            Err(failure.set("outcome_unknown", true))
        })
    }

    async fn send(&self, op: &str, command: Arguments<'_>) -> Reply {
        let jobs = self.jobs();
        if op == "send_batch" {
            return Ok(jobs.send_batch(self.batch(command)?).await.map(done)?);
        }
        let job = self.job(command)?;
        match op {
            "message" => Ok(to_suite(job.message()?)),
            "prepare" => Ok(to_suite(jobs.prepare(job).await?)),
            "schedule" => {
                let set = jobs.schedule(command.text("schedule"), times(command), job);
                Ok(set.await.map(done)?)
            }
            _ if command.flag("track") => {
                let tracked = jobs.send_tracked(job).await?;
                Ok(sent(tracked.receipt, Some(&tracked.handle.to_string())))
            }
            _ => Ok(sent(jobs.send(job).await?, None)),
        }
    }

    async fn send_many(&self, command: Arguments<'_>) -> Reply {
        let items: Result<Vec<_>, _> = command.list("items").map(|it| self.job(it)).collect();
        let outcomes = match self.jobs().send_many(items?).await {
            Ok(receipts) => receipts.into_iter().map(Ok).collect(),
            Err(error) => error.results,
        };
        Ok(results(outcomes.into_iter().map(|it| Ok(sent(it?, None)))))
    }

    async fn send_copies(&self, command: Arguments<'_>) -> Result<(), Failure> {
        let count = command.checked("count")?.unwrap_or(0_usize);
        let copies: Result<Vec<_>, _> = (0..count).map(|_| self.job(command)).collect();
        if command.optional_text("batch").is_some() {
            let batch = self.batch(command)?.jobs(copies?);
            return Ok(self.jobs().send_batch(batch).await.map(drop)?);
        }
        let sent = self.jobs().send_many(copies?).await;
        sent.map(drop).map_err(Failure::other)
    }

    async fn send_message(&self, command: Arguments<'_>) -> Reply {
        let message = command.checked::<JobMessage>("message")?;
        let mut message = message.unwrap_or_default();
        let payload = BASE64.decode(message.payload.as_bytes());
        message.payload =
            String::from_utf8(payload.map_err(Failure::other)?).map_err(Failure::other)?;
        Ok(sent(self.jobs().send_message(message).await?, None))
    }

    async fn set_schedules(&self, command: Arguments<'_>) -> Reply {
        let mut entries = Vec::new();
        for it in command.list("schedules") {
            entries.push(ScheduleEntry::new(
                it.text("schedule"),
                times(it),
                self.job(it)?,
            ));
        }
        let jobs = self.jobs();
        let deleted = jobs.set_schedules(command.text("application"), entries);
        Ok(json!({ "deleted": deleted.await? }))
    }

    pub(crate) fn batch(&self, command: Arguments<'_>) -> Result<Batch, Failure> {
        let definition = self.definition(command.text("name"))?;
        let items = command.list("items").enumerate().map(|(index, it)| {
            let key = command.flag("keyed").then(|| format!("k/{index}"));
            Ok(definition.job(it)?.with(key, NewJob::idempotency_key))
        });
        let then = match command.get("final").flag("always") {
            true => Batch::then_always,
            false => Batch::then,
        };
        let final_job = Some(command.get("final")).filter(|it| !it.0.is_null());
        Ok(
            with_definition!(definition, it => it.batch(command.text("batch")))
                .jobs(items.collect::<Result<Vec<_>, Failure>>()?)
                .with(command.optional_text("tenant"), Batch::tenant)
                .with(final_job.map(|it| self.job(it)).transpose()?, then),
        )
    }

    async fn on_batch(&self, op: &str, command: Arguments<'_>) -> Reply {
        let (name, tenant) = (command.text("batch"), command.text("tenant"));
        let definition = self.definition(command.text("name"))?;
        let batch = with_definition!(definition, it => self.jobs().batch(it, name, tenant));
        Ok(match op {
            "cancel_batch" => json!({ "cancelled": batch.cancel().await? }),
            _ => json!({ "batch": batch.counts().await?.as_ref().map(crate::job_batch::progress) }),
        })
    }

    pub(crate) fn jobs(&self) -> Jobs {
        self.state().jobs.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn define<A: JobArgs>(
        &mut self,
        command: Arguments<'_>,
    ) -> Result<Definition<A, A::Result>, Failure> {
        let leak = |text: &str| &*text.to_owned().leak();
        let texts = |name| &*Vec::from_iter(command.texts(name).into_iter().map(leak)).leak();
        let backoff = command.get("backoff");
        let backoff = backoff
            .duration("initial_ms")
            .zip(backoff.duration("max_ms"));
        let mut definition = Definition::new(leak(command.text("name")))
            .former_names(texts("former_names"))
            .former_arguments(texts("former_arguments"))
            .with(command.optional_text("queue").map(leak), Definition::queue)
            .with(command.number("attempts"), Definition::attempts)
            .with(command.duration("timeout_ms"), Definition::timeout)
            .with(backoff, |it, (initial, max)| it.backoff(initial, max))
            .when(command.flag("unique"), |it| it.unique(A::text))
            .returns();
        let successor = self.definitions.get(command.text("on_dead_letter"));
        if let Some(&AnyDefinition::DeadLetter(job)) = successor {
            definition = catch_unwind(|| definition.on_dead_letter(job))
                .map_err(|panic| Failure::other(panic.downcast_ref::<&str>().unwrap_or(&"")))?;
        }
        if !self.has_worker && self.fake.is_none() {
            self.builder = self.builder.clone().define(definition);
            let replaced = std::mem::replace(&mut self.jobs, self.builder.clone().build()?);
            self.replaced.push(replaced);
        }
        Ok(definition)
    }
}

fn to_suite(mut message: JobMessage) -> Value {
    message.payload = BASE64.encode(message.payload.as_bytes());
    json!(message)
}

fn sent(receipt: Receipt, handle: Option<&str>) -> Value {
    json!({ "id": receipt.id.to_string(), "duplicate": receipt.duplicate, "handle": handle })
}

fn limits(command: Arguments<'_>) -> QueueLimits {
    let rate = command.get("rate");
    let set_rate = match rate.optional_text("each") {
        Some("tenant") => QueueLimits::rate_per_tenant,
        _ => QueueLimits::rate,
    };
    let running = command.number("running_per_tenant");
    let rate = rate.number("limit").zip(rate.duration("per_ms"));
    QueueLimits::default()
        .with(rate, |it, (limit, per)| set_rate(it, limit, per))
        .with(running, QueueLimits::running_per_tenant)
}
