//! Creates the queue of an entry, or compares the entry with the existing queue.

use std::borrow::Cow;

use tanda_model::{
    CreateQueueError, DeclareQueue, QueueSpec, VhostId,
    admin::admin_call,
    manage::settings::{ChangeSettings, ImportQueue, QueueOrigin},
    settings::QueueDefinition,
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
        let mut queue = Cow::Borrowed(self.queue);
        if queue.is_type_open {
            let existing = self.definition(&queue.name).await?;
            queue.to_mut().choose_type(existing.map(|it| it.queue_type));
        }
        let typed = QueueImport {
            target: self.target,
            vhost: self.vhost,
            queue: &queue,
        };
        typed.store().await
    }

    async fn store(mut self) -> Result<Outcome, ClientError> {
        let Queue { name, settings, .. } = self.queue;
        if settings.is_empty() {
            return self.create().await;
        }
        let all = settings.own.0.iter().chain(&settings.dead_letters.0);
        if let Err(error) = self.target.check_settings(all.map(|it| it.0)) {
            return Ok(Err(error.into()));
        }
        if let Some(request) = self.request() {
            match self.target.ask(request).await? {
                Err(CreateQueueError::AlreadyExists) => {}
                created => return Ok(created.map(drop).map_err(Refusal::from)),
            }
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

    /// `None` for an automatic dead-letter queue, which only its source can create.
    fn request(&self) -> Option<ImportQueue> {
        let vhost = self.vhost;
        let origin = match &self.queue.creation {
            Creation::Automatic => return None,
            Creation::Declared(it) => QueueOrigin::Declared(Box::new(DeclareQueue {
                vhost,
                ..it.clone()
            })),
            Creation::Fila(it) => QueueOrigin::Fila(Box::new(QueueSpec {
                vhost,
                ..it.spec.clone()
            })),
        };
        let settings = self.queue.settings.clone();
        Some(ImportQueue { origin, settings })
    }

    async fn create(&mut self) -> Result<Outcome, ClientError> {
        let (vhost, queue) = (self.vhost, self.queue);
        Ok(match &queue.creation {
            Creation::Declared(it) => {
                let spec = DeclareQueue {
                    vhost,
                    ..it.clone()
                };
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
        let Err(error) = self.target.ask(ImportQueue::of(spec)).await? else {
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
        let (vhost, queue) = (self.vhost, self.queue);
        let Some(source) = self.definition(&queue.name).await? else {
            return Ok(invalid(
                "the queue was deleted during the import".to_owned(),
            ));
        };
        let missing = match queue.settings.missing_in(&source, is_new) {
            Ok(it) => it,
            Err(error) => return Ok(invalid(error.problem)),
        };
        let all = queue.changes().into_iter().zip(missing);
        let all = all.map(|((name, _), changes)| ChangeSettings {
            vhost,
            name,
            changes,
        });
        Ok(Ok(all.filter(|it| !it.changes.0.is_empty()).collect()))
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
