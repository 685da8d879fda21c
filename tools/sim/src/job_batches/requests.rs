//! Builds the requests about job batches.

use tanda_model::manage::job_batches::{CloseJobBatch, FinalJob, JobBatchRef};
use tanda_model::report::TRACK_HEADER;
use tanda_model::{Form, PublishBatch, PublishItem, PublishTarget, QueueRequest, VhostId};

use super::HEADER;
use crate::clients::settings::requests::{append, encode_fila, span};
use crate::costs::COST_HEADER;
use crate::history::TAG_HEADER;

pub(crate) fn batch_ref(queue: &str, tenant: &str, name: &str) -> JobBatchRef {
    JobBatchRef {
        vhost: VhostId::DEFAULT,
        queue: queue.to_owned(),
        fairness_key: tenant.to_owned(),
        name: name.to_owned(),
    }
}

pub(crate) fn close(batch: JobBatchRef, then: Option<FinalJob>) -> CloseJobBatch {
    CloseJobBatch {
        batch,
        then: then.map(Box::new),
        allow_empty: true,
    }
}

/// Jobs for one publish.
#[derive(Default)]
pub(crate) struct Jobs {
    items: Vec<PublishItem>,
    data: Vec<u8>,
}

impl Jobs {
    /// The tag is also the job's idempotency key.
    pub(crate) fn add(&mut self, batch: &JobBatchRef, tag: u64, template: PublishItem) {
        self.add_with_cost(batch, tag, None, template);
    }

    pub(crate) fn add_with_cost(
        &mut self,
        batch: &JobBatchRef,
        tag: u64,
        cost: Option<String>,
        template: PublishItem,
    ) {
        let key = tag.to_string();
        // The checks of replicas and of replays then cover reports too.
        let mut headers = vec![(HEADER, batch.name.clone()), (TRACK_HEADER, key.clone())];
        headers.extend(cost.map(|it| (COST_HEADER, it)));
        self.push(
            [&batch.queue, &batch.fairness_key, &key],
            tag,
            headers,
            template,
        );
    }

    pub(crate) fn push(
        &mut self,
        [queue, tenant, idempotency_key]: [&str; 3],
        tag: u64,
        mut headers: Vec<(&str, String)>,
        template: PublishItem,
    ) {
        let data = &mut self.data;
        let start = data.len();
        headers.push((TAG_HEADER, tag.to_string()));
        encode_fila(data, &headers, b"job");
        self.items.push(PublishItem {
            form: Form::Fila,
            content: span(start..data.len()),
            target: PublishTarget::Name(append(data, queue)),
            fairness_key: append(data, tenant),
            idempotency_key: Some(append(data, idempotency_key)),
            ..template
        });
    }

    pub(crate) fn into_request(self) -> QueueRequest {
        QueueRequest::Publish(PublishBatch {
            items: self.items,
            data: self.data.into(),
            ..PublishBatch::default()
        })
    }
}
