//! Creates the queue of an entry, or compares the entry with the existing queue.

use tanda_model::{
    DeclareQueue, Defaults, Feature, QueueSpec, VhostId,
    admin::admin_call,
    manage::settings::ChangeSettings,
    settings::{Changes, KeyTable, NEEDS_FINALIZE, QueueDefinition, Resolver, Setting, Values},
};
use tanda_runtime::client::ClientError;

use super::{Creation, Queue};
use crate::{
    admin::Admin,
    definitions::{
        fila::FilaQueue,
        refusal::{Outcome, Refusal},
        report::quote,
    },
    settings,
};

pub(in crate::definitions) struct QueueImport<'a, T> {
    pub(in crate::definitions) target: &'a mut T,
    pub(in crate::definitions) vhost: VhostId,
    pub(in crate::definitions) queue: &'a Queue,
}

impl<T: Admin> QueueImport<'_, T> {
    pub(in crate::definitions) async fn run(mut self) -> Result<Outcome, ClientError> {
        let Queue {
            name,
            settings,
            dead_letter_queue_settings,
            ..
        } = self.queue;
        if settings.0.is_empty() && dead_letter_queue_settings.0.is_empty() {
            return self.create().await;
        }
        if !self.target.supports(Feature::AllSettings) {
            return Ok(invalid(format!("an entry with settings {NEEDS_FINALIZE}")));
        }
        let is_new = self.definition(name).await?.is_none();
        if let failed @ Err(_) = self.create().await? {
            return Ok(failed);
        }
        let outcome = match self.differences(is_new).await? {
            Ok(differences) if is_new => self.change(differences).await?,
            Ok(differences) => differences.first().map_or(Ok(()), conflict),
            Err(refusal) => Err(refusal),
        };
        // Otherwise the corrected entry would conflict with the incomplete queue.
        if is_new && outcome.is_err() {
            let remove = admin_call::RemoveQueue {
                vhost: self.vhost,
                name: name.clone(),
                if_unused: true,
                if_empty: true,
            };
            drop(self.target.ask(remove).await?);
        }
        Ok(outcome)
    }

    async fn create(&mut self) -> Result<Outcome, ClientError> {
        let (vhost, queue) = (self.vhost, self.queue);
        Ok(match &queue.creation {
            Creation::Declared(it) => {
                let mut spec = DeclareQueue {
                    vhost,
                    ..it.clone()
                };
                // A leader of an earlier release does not convert keys.
                if !self.target.supports(Feature::KeySyntax) {
                    let version = self.target.cluster_version();
                    match KeyTable::Arguments(&it.args).stored(&Values::default(), version) {
                        Ok(args) => spec.args = args,
                        Err(error) => return Ok(invalid(error.problem)),
                    }
                }
                let declared = self.target.ask(admin_call::DeclareQueue { spec }).await?;
                declared.map(drop).map_err(Refusal::from)
            }
            Creation::Fila(it) => self.create_fila(it).await?,
            Creation::Automatic => match self.definition(&queue.name).await? {
                Some(it) if it.is_dead_letter_queue => Ok(()),
                _ => Err(Refusal::Missing(
                    "no queue has this automatic dead-letter queue".to_owned(),
                )),
            },
        })
    }

    async fn create_fila(&mut self, fila: &FilaQueue) -> Result<Outcome, ClientError> {
        let compare = |current| fila.check_same(&current).map_err(Refusal::Invalid);
        if let Some(current) = self.definition(&fila.spec.name).await? {
            return Ok(compare(current));
        }
        let spec = QueueSpec {
            vhost: self.vhost,
            ..fila.spec.clone()
        };
        let Err(error) = self.target.ask(admin_call::CreateQueue { spec }).await? else {
            return Ok(Ok(()));
        };
        // Another node may just have created the queue from the same file.
        let current = self.definition(&fila.spec.name).await?;
        Ok(current.map_or_else(|| Err(error.into()), compare))
    }

    /// The entry's settings that the queue and its dead-letter queue do not have.
    async fn differences(
        &mut self,
        is_new: bool,
    ) -> Result<Result<Vec<ChangeSettings>, Refusal>, ClientError> {
        let (mut all, vhost, queue) = (Vec::new(), self.vhost, self.queue);
        let Some(source) = self.definition(&queue.name).await? else {
            return Ok(invalid(
                "the queue was deleted during the import".to_owned(),
            ));
        };
        if !source.is_paired && !queue.dead_letter_queue_settings.0.is_empty() {
            return Ok(invalid(
                "dead_letter_queue_settings needs an automatic dead-letter queue".to_owned(),
            ));
        }
        let defaults = Defaults::default();
        let own = [&source.values, &source.dead_letter_values];
        for ((name, wanted), own) in queue.changes().into_iter().zip(own) {
            // In a new queue, an argument of the same text does not decide the meaning.
            let current = own.filtered(|_| !is_new);
            let wanted = match wanted.stored(&current, self.target.cluster_version()) {
                Ok(it) => it,
                Err(error) => return Ok(invalid(error.problem)),
            };
            let differing =
                wanted
                    .0
                    .iter()
                    .filter(|(setting, value)| match setting.spec().is_fixed {
                        true => *value != Resolver::new(&source, None, &defaults).get(*setting),
                        false => value.as_ref() != own.get(*setting),
                    });
            let mut changes = Changes(differing.cloned().collect());
            // The first delay alone would raise the maximum.
            if is_new && changes.has(Setting::RetryInitial) && !changes.has(Setting::RetryMax) {
                changes.0.extend(
                    wanted
                        .0
                        .into_iter()
                        .find(|(setting, _)| *setting == Setting::RetryMax),
                );
            }
            if !changes.0.is_empty() {
                all.push(ChangeSettings {
                    vhost,
                    name,
                    changes,
                });
            }
        }
        Ok(Ok(all))
    }

    async fn change(&mut self, requests: Vec<ChangeSettings>) -> Result<Outcome, ClientError> {
        for request in requests {
            if let Err(error) = self.target.ask(request).await? {
                return Ok(Err(error.into()));
            }
        }
        Ok(Ok(()))
    }

    async fn definition(&mut self, name: &str) -> Result<Option<QueueDefinition>, ClientError> {
        settings::definition(self.target, self.vhost, name).await
    }
}

/// An import changes no existing queue, because a lower limit would remove its messages.
fn conflict(difference: &ChangeSettings) -> Outcome {
    let names: Vec<_> = difference
        .changes
        .0
        .iter()
        .map(|(setting, _)| setting.name())
        .collect();
    invalid(format!(
        "the queue {} exists, and differs in {}; change the queue with `tanda queue update`, or \
         correct the entry",
        quote(&difference.name),
        names.join(", ")
    ))
}

const fn invalid<T>(problem: String) -> Result<T, Refusal> {
    Err(Refusal::Invalid(problem))
}
