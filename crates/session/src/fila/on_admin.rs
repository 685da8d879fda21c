//! Admin requests for queues and runtime configuration.

use crate::audit::QueueAction;
use tanda_model::{AdminRequest, ConfigRequest};
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::config::{GetConfig, ListConfig, SetConfig};
use tanda_wire::fila::queue_admin::{
    CreateQueue, CreateQueueResult, DeleteQueue, ListQueues, UpdateQueue, UpdateQueueResult,
};
use tanda_wire::fila::redrive::{Reclassify, Redrive, RedriveResult};
use tanda_wire::fila::stats::GetStats;

use super::link::{Link, RawRequest};
use super::queue_settings;
use super::slots::RequestKind;

pub(super) fn on_create_queue(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<CreateQueue<'_>>(call) else {
        return;
    };
    match queue_settings::spec(&frame, link.protocol.vhost.id) {
        Ok(mut spec) => {
            spec.creator = link.protocol.caller.subject();
            let request = AdminRequest::CreateQueue(Box::new(spec));
            link.ask(call.request_id, RequestKind::Admin, request);
        }
        Err(queue_settings::InvalidSetting) => {
            let error_code = ErrorCode::InvalidConfigValue;
            let result = CreateQueueResult {
                error_code,
                queue_id: "",
            };
            link.outbound.body(call.request_id, &result);
        }
    }
}

pub(super) fn on_update_queue(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<UpdateQueue<'_>>(call) else {
        return;
    };
    match queue_settings::changes(&frame) {
        Ok(changes) => {
            link.audit_request(QueueAction::UpdateQueue, frame.queue);
            let (name, changes) = (frame.queue.to_owned(), Box::new(changes));
            link.ask(
                call.request_id,
                RequestKind::Admin,
                AdminRequest::UpdateQueue {
                    vhost: link.protocol.vhost.id,
                    name,
                    changes,
                },
            );
        }
        Err(queue_settings::InvalidSetting) => {
            let error_code = ErrorCode::InvalidConfigValue;
            link.outbound
                .body(call.request_id, &UpdateQueueResult { error_code });
        }
    }
}

pub(super) fn on_delete_queue(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<DeleteQueue<'_>>(call) else {
        return;
    };
    link.audit_request(QueueAction::DeleteQueue, frame.queue);
    let name = frame.queue.to_owned();
    link.ask(
        call.request_id,
        RequestKind::Admin,
        AdminRequest::DeleteQueue {
            vhost: link.protocol.vhost.id,
            name,
        },
    );
}

pub(super) fn on_list_queues(link: &mut Link, call: &RawRequest) {
    if link.decode::<ListQueues>(call).is_some() {
        link.ask(
            call.request_id,
            RequestKind::Admin,
            AdminRequest::ListQueues(link.protocol.vhost.id),
        );
    }
}

pub(super) fn on_stats(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<GetStats<'_>>(call) else {
        return;
    };
    let name = frame.queue.to_owned();
    link.ask(
        call.request_id,
        RequestKind::Admin,
        AdminRequest::QueueStats {
            vhost: link.protocol.vhost.id,
            name,
        },
    );
}

pub(super) fn on_redrive(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<Redrive<'_>>(call) else {
        return;
    };
    let reclassify = match Reclassify::from_wire(frame.reclassify) {
        Some(Reclassify::All) => tanda_model::Reclassify::All,
        Some(Reclassify::UnclassifiedOnly) => tanda_model::Reclassify::Unclassified,
        Some(Reclassify::None) => tanda_model::Reclassify::None,
        None => {
            let error_code = ErrorCode::InvalidConfigValue;
            let result = RedriveResult {
                error_code,
                ..RedriveResult::default()
            };
            return link.outbound.body(call.request_id, &result);
        }
    };
    link.audit_request(QueueAction::Redrive, frame.dlq_queue);
    let (name, count) = (frame.dlq_queue.to_owned(), frame.count);
    link.ask(
        call.request_id,
        RequestKind::Admin,
        AdminRequest::Redrive {
            vhost: link.protocol.vhost.id,
            name,
            count,
            reclassify,
        },
    );
}

pub(super) fn on_set_config(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<SetConfig<'_>>(call) else {
        return;
    };
    let (key, value) = (frame.key.to_owned(), frame.value.to_owned());
    ask_config(link, call, ConfigRequest::Set { key, value });
}

pub(super) fn on_get_config(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<GetConfig<'_>>(call) else {
        return;
    };
    let key = frame.key.to_owned();
    ask_config(link, call, ConfigRequest::Get { key });
}

pub(super) fn on_list_config(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<ListConfig<'_>>(call) else {
        return;
    };
    let prefix = frame.prefix.to_owned();
    ask_config(link, call, ConfigRequest::List { prefix });
}

fn ask_config(link: &mut Link, call: &RawRequest, request: ConfigRequest) {
    let (id, vhost) = (call.request_id, &link.protocol.vhost);
    let request = if vhost.id == link.config.vhost {
        request.in_default_scope(vhost.id)
    } else {
        AdminRequest::VhostConfig(vhost.id, request)
    };
    link.ask(id, RequestKind::Admin, request);
}
