//! No input panics a session, and fragmentation has no effect.

use tanda_model::DeliveryBatch;
use tanda_wire::amqp::{
    MethodId, PropertyValues, Table, TableWriter, Value, basic, channel, confirm, connection,
    exchange, queue, tx,
};

use super::{
    AmqpConfig, Peer, TUNE_OK, basic_ack, client_properties, deliveries, frame, message, plain,
    raw_frame, short, start_ok,
};
use crate::Session;
use crate::amqp::Amqp;
use crate::test_fuzz::{self, Fuzzed};
use crate::test_random::Random;

/// The start of every conversation.
fn greeting() -> Vec<Vec<u8>> {
    let open = connection::Open {
        virtual_host: short("/"),
    };
    vec![
        b"AMQP\0\0\x09\x01".to_vec(),
        frame(0, start_ok(&client_properties(), b"\0guest\0guest")),
        frame(0, TUNE_OK),
        frame(0, open),
        frame(1, channel::Open {}),
        frame(2, channel::Open {}),
    ]
}

fn headers() -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = TableWriter::new(&mut out);
    writer.value(short("x-fairness-key"), &Value::text("tenant"));
    writer.array(short("BCC"), |array| {
        array.value(&Value::text("b"));
    });
    writer.array(short("CC"), |array| {
        array.value(&Value::text("c"));
    });
    out
}

/// Messages, settlements and consumers.
fn messages() -> Vec<Vec<u8>> {
    let headers = headers();
    let properties = PropertyValues {
        headers: Some(Table::new(&headers).unwrap()),
        expiration: Some(short("5")),
        ..PropertyValues::default()
    };
    let mandatory = basic::Publish {
        exchange: short("ex"),
        mandatory: true,
        ..basic::Publish::default()
    };
    let consume = basic::Consume {
        queue: short("q"),
        consumer_tag: short("c"),
        ..basic::Consume::default()
    };
    let replies = basic::Consume {
        queue: short("amq.rabbitmq.reply-to"),
        no_ack: true,
        ..consume
    };
    let qos = basic::Qos {
        prefetch_count: 3,
        ..basic::Qos::default()
    };
    let ack = basic_ack(0, true);
    let get = basic::Get {
        queue: short("q"),
        no_ack: false,
    };
    vec![
        plain(1, "q", b"hello"),
        plain(1, "q", b""),
        message(2, mandatory, &properties, &[b'x'; 300]),
        frame(1, confirm::Select { no_wait: false }),
        plain(1, "q", b"confirmed"),
        frame(1, qos),
        frame(1, consume),
        frame(1, ack),
        frame(
            1,
            basic::Qos {
                global: true,
                ..qos
            },
        ),
        frame(1, basic::Recover { requeue: true }),
        frame(1, get),
        frame(2, tx::Select {}),
        message(2, mandatory, &properties, b"tx"),
        frame(2, tx::Commit {}),
        frame(2, replies),
        frame(2, tx::Rollback {}),
    ]
}

/// A conversation that uses every family of methods.
fn conversation() -> Vec<Vec<u8>> {
    let declare = queue::Declare {
        queue: short("q"),
        exclusive: true,
        ..queue::Declare::default()
    };
    let cancel = basic::Cancel {
        consumer_tag: short("c"),
        no_wait: false,
    };
    let delete = queue::Delete {
        queue: short("q"),
        ..queue::Delete::default()
    };
    let purge = queue::Purge {
        queue: short("q"),
        no_wait: false,
    };
    let mut all = greeting();
    all.extend([
        frame(1, declare),
        frame(1, exchange::Declare::default()),
        frame(1, queue::Bind::default()),
    ]);
    all.extend(messages());
    all.extend([
        frame(1, cancel),
        frame(1, purge),
        frame(1, delete),
        raw_frame(8, 0, b""),
        frame(1, channel::Close::default()),
        frame(0, connection::Close::default()),
    ]);
    all
}

/// The conversation's frames plus invalid ones.
fn frames() -> Vec<Vec<u8>> {
    let mut frames = conversation();
    // Otherwise most sessions end early.
    frames.pop();
    frames.extend([
        frame(1, basic_ack(1, false)),
        frame(1, basic_ack(2, true)),
        frame(2, basic_ack(9, true)),
        frame(1, channel::CloseOk {}),
        frame(2, channel::CloseOk {}),
        frame(3, channel::Open {}),
    ]);
    frames
}

fn transcript(chunks: &[&[u8]]) -> Vec<u8> {
    test_fuzz::transcript(Peer::accepted(AmqpConfig::default()), chunks).1
}

/// Sorted lines per channel, because the engine decides when confirms and deliveries arrive.
fn by_channel(said: &[u8]) -> Vec<Vec<String>> {
    let mut lines = vec![Vec::new(); 3];
    for line in super::shown(said) {
        let number = usize::from(line.as_bytes()[0] - b'0');
        lines[number].push(line);
    }
    lines.iter_mut().for_each(|lines| lines.sort());
    lines
}

#[test]
fn fragmentation_does_not_change_a_conversation() {
    let whole = conversation().concat();
    let bytes: Vec<&[u8]> = whole.chunks(1).collect();
    let expected = by_channel(&transcript(&bytes));
    assert!(
        expected.iter().map(Vec::len).sum::<usize>() > 30,
        "{expected:#?}"
    );
    for cut in 0..=whole.len() {
        let (left, right) = whole.split_at(cut);
        let said = by_channel(&transcript(&[left, right]));
        assert_eq!(said, expected, "cut at {cut}");
    }
}

const LIMITS: fn() -> AmqpConfig = || AmqpConfig {
    max_message_bytes: 2_000,
    partial_bytes_max: 3_000,
    tx_bytes_max: 2_000,
    outbound_bytes_max: 2_000,
    reply_bytes_max: 2_000,
    consumers_max: 3,
    unacked_max: 5,
    requests_in_flight_max: 8,
    publish_bytes_in_flight_max: 4_000,
    ..AmqpConfig::default()
};

impl Fuzzed for Amqp {
    fn deliveries(first: u64, count: u64) -> DeliveryBatch {
        deliveries(first, count)
    }

    fn mutate(random: &mut Random, frame: &mut Vec<u8>) {
        let last = frame.len() - 1;
        let is_framing = |at| at == 0 || (3..7).contains(&at) || at == last;
        test_fuzz::change_bytes(random, frame, is_framing);
    }
}

#[test]
fn no_bytes_and_no_events_make_a_session_panic() {
    let (greeting, frames) = (greeting().concat(), frames());
    for seed in 0..4_000 {
        test_fuzz::fuzz(seed, Peer::accepted(LIMITS()), &greeting, &frames);
    }
}

#[test]
fn every_method_tolerates_every_short_payload() {
    let mut random = Random::new(5);
    for id in MethodId::all() {
        for len in 0..24 {
            for fill in [0, 1, 0xFF] {
                let mut payload = id.to_bytes().to_vec();
                payload.extend(if fill == 1 {
                    random.bytes(len)
                } else {
                    vec![fill; len]
                });
                for number in [0, 1, 2] {
                    let mut peer = Peer::open();
                    peer.send(&raw_frame(1, number, &payload));
                    peer.all_requests();
                    peer.bytes();
                    peer.session.close();
                }
            }
        }
    }
}
