//! Requests and events travel between nodes in postcard's encoding.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tanda_model::manage::browse::{Filter, Peek};
use tanda_model::manage::monitor::SampleQueues;
use tanda_model::settings::QueueDefinition;
use tanda_model::{
    AdminCall, AdminRequest, ClusterChangeError, Datum, DatumForm, EngineConfig, GetSpec, KvInput,
    KvOp, KvRequest, KvWrite, MessageId, MessageStatus, QueueRequest, QueueSpec, RETIRING, ReplyTo,
    Request, Take, UpdateQueueError, VhostId,
};

use crate::harness::{CONN, Harness, Msg, batch};

const REPLY: ReplyTo = ReplyTo {
    conn: CONN,
    token: 7,
};

fn requests() -> Vec<Request> {
    let (vhost, name) = (VhostId::DEFAULT, || "jobs".to_owned());
    let admin = |request| Request::Admin {
        reply: REPLY,
        request,
    };
    let messages = [Msg::to("jobs").key("a").header("h", "v").idempotency("i")];
    let peek = Peek {
        vhost,
        name: name(),
        from: 0,
        limit: 5,
        filter: Filter::default(),
        payload_bytes_max: 100,
    };
    let get = GetSpec {
        vhost,
        queue: name(),
        frame_limit: tanda_model::FrameLimit::None,
        take: Take::NoAck,
    };
    let swap = KvRequest {
        vhost,
        answer_bytes_max: 100,
        op: KvOp::Write {
            key: "k".into(),
            write: KvWrite::SwapValue {
                value: Datum::new(DatumForm::Bytes, b"\x00\xff"),
                ttl_ms: Some(9),
            },
        },
    };
    vec![
        Request::Queue(REPLY, QueueRequest::Publish(batch(&messages))),
        admin(AdminRequest::CreateQueue(Box::<QueueSpec>::default())),
        admin(peek.into_request()),
        admin(
            SampleQueues {
                vhost: None,
                from: 0,
            }
            .into_request(),
        ),
        admin(AdminRequest::Explain {
            vhost,
            name: name(),
            message: Some(MessageId(5)),
        }),
        Request::Queue(REPLY, QueueRequest::Get(get)),
        Request::Kv(REPLY, KvInput::Command(swap.clone())),
        Request::Kv(REPLY, KvInput::Command(swap)),
    ]
}

fn harness() -> Harness {
    let mut h = Harness::new();
    h.create_plain("jobs");
    h
}

fn assert_round_trip<T: Debug + Serialize + DeserializeOwned>(value: &T) {
    let bytes = postcard::to_vec(value).unwrap();
    let decoded: T = postcard::from_bytes(&bytes).unwrap();
    assert_eq!(format!("{decoded:?}"), format!("{value:?}"));
    for len in 0..bytes.len() {
        assert!(postcard::from_bytes::<T>(&bytes[..len]).is_err(), "{len}");
    }
}

#[test]
fn requests_and_their_replies_round_trip() {
    // Only a node of a cluster encodes its replies.
    let mut h = Harness::with_config(EngineConfig {
        is_replicated: true,
        ..EngineConfig::default()
    });
    h.create_plain("jobs");
    for request in requests() {
        assert_round_trip(&request);
        let mut outputs = h.handle(request);
        outputs.extend(h.run());
        assert!(!outputs.is_empty());
        outputs.iter().for_each(|it| assert_round_trip(&it.event));
    }
}

#[test]
fn a_request_with_any_byte_changed_leaves_the_engine_consistent() {
    for request in requests() {
        let bytes = postcard::to_vec(&request).unwrap();
        let mut h = harness();
        for (at, byte) in (0..bytes.len()).flat_map(|at| [0, 1, 2, 3, 0x7f].map(|it| (at, it))) {
            let mut changed = bytes.clone();
            changed[at] = byte;
            if let Ok(request) = postcard::from_bytes(&changed) {
                h.handle(request);
                h.run();
            }
        }
        h.assert_replicated();
    }
}

#[test]
fn a_deeply_nested_status_is_refused() {
    let decode = |depth| {
        let status = (0..depth).fold(MessageStatus::Unknown, |inner, _| MessageStatus::Behind {
            head: MessageId(1),
            head_place: Box::new(inner),
        });
        postcard::from_bytes::<MessageStatus>(&postcard::to_vec(&status).unwrap())
    };
    assert!(decode(9).is_err());
    assert!(decode(8).is_ok());
}

#[test]
fn errors_that_release_0_1_2_knows_by_their_text_are_sent_as_that_text() {
    fn assert_sent_as<T: Serialize + DeserializeOwned + PartialEq + Debug>(
        error: T,
        old: impl Serialize,
    ) {
        let bytes = postcard::to_vec(&error).unwrap();
        assert_eq!(bytes, postcard::to_vec(&old).unwrap());
        assert_eq!(postcard::from_bytes::<T>(&bytes).unwrap(), error);
    }
    assert_sent_as(ClusterChangeError::Retiring, (1_u8, RETIRING));
    assert_sent_as(ClusterChangeError::Refused("no".to_owned()), (1_u8, "no"));
    let exclusive = "the queue is exclusive to another connection";
    assert_sent_as(UpdateQueueError::Exclusive, (2_u8, "exclusive", exclusive));
    let text = format!("'ordering' {}", QueueDefinition::SOURCE_ONLY);
    let (setting, problem) = ("ordering".to_owned(), text.clone());
    assert_sent_as(
        UpdateQueueError::SourceOnly { setting, problem },
        (2_u8, "ordering", text),
    );
    let (setting, problem) = ("ordering".to_owned(), "no".to_owned());
    assert_sent_as(
        UpdateQueueError::InvalidSetting { setting, problem },
        (2_u8, "ordering", "no"),
    );
    assert_sent_as(UpdateQueueError::Storage, 5_u8);
}
