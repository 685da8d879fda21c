use tanda_model::report::ReportKey;
use tanda_model::{Form, Lsn, MessageId, PageSlot};

use super::classified::{
    Classified, ClassifiedFields, FailedTry, UnclassifiedFields, add_classified,
};
use super::dedup_key::{KeyImage, Outcome};
use super::image::{Image, ImageContent, begin_counted, finish_counted};
use super::job_batch::Joining;
use super::page::{PagedLane, decode_pages, encode_page_loaded, encode_pages};
use super::reader::Header;
use super::report::{Role, Tracking};
use super::stored::{StoredAt, StoredHead, StoredMessage};
use super::*;
use crate::SegmentUse;
use crate::record::lifetime::Lifetime;
use crate::storage::page_ref::PageRef;

fn positions_of(list: &[u64]) -> (Vec<u64>, usize) {
    let mut out = Vec::new();
    put_positions(&mut out, list);
    (Reader::new(&out).positions().unwrap(), out.len())
}

#[test]
fn positions_round_trip_in_order() {
    let lists: [&[u64]; 6] = [
        &[],
        &[7],
        &[1, 2, 3, 4],
        &[9, 8, 7],
        &[5, 6, 1, 2, u64::MAX - 2],
        &[0, 1 << 40, (1 << 40) + 1, 3],
    ];
    for list in lists {
        assert_eq!(positions_of(list).0, list);
    }
}

#[test]
fn a_thousand_acks_in_order_are_one_run() {
    let list: Vec<u64> = (1_000_000..1_001_000).collect();
    assert!(
        positions_of(&list).1 <= 4 + 4 + 2,
        "{} bytes",
        positions_of(&list).1
    );
}

/// Sample state of an unclassified message.
fn known() -> UnclassifiedFields<'static> {
    UnclassifiedFields {
        tries: 300,
        timeouts: 2,
        version: u64::MAX - 7,
        dedup: Some(u128::MAX - 3),
        idempotency_key: b"again",
    }
}

#[test]
fn classifications_round_trip_and_truncated_ones_are_errors() {
    let failed = FailedTry {
        version: 9,
        timed_out: true,
    };
    let done = ClassifiedFields {
        key: "tenant",
        weight: 7,
        group: Some(1),
        dedup: Some(2),
        attributes: true,
        content: Some((0, b"content")),
    };
    let entries = [
        Classified::Failed(failed),
        Classified::Done(done),
        Classified::Done(ClassifiedFields {
            weight: 1,
            ..ClassifiedFields::default()
        }),
    ];
    let mut out = Vec::new();
    begin_counted(&mut out, Kind::Classified, QueueId(3), Millis(9));
    let offsets = [1, 2, 3].map(|n| {
        let entry = &entries[usize::try_from(n).unwrap() - 1];
        add_classified(&mut out, n, entry)
    });
    finish_counted(&mut out, 3);
    type Read<'a> = (Kind, u32, Option<(usize, &'a [u8])>, String);
    fn read(bytes: &[u8]) -> Result<Read<'_>, tanda_model::ReplayError> {
        let mut reader = Reader::new(bytes);
        let kind = Header::decode(&mut reader)?.kind;
        let count = reader.u32()?;
        let entries = [
            Classified::decode(&mut reader)?,
            Classified::decode(&mut reader)?,
            Classified::decode(&mut reader)?,
        ];
        let content = match entries[1].1 {
            Classified::Done(done) => done.content,
            Classified::Failed(_) | Classified::Rewritten(..) => None,
        };
        Ok((kind, count, content, format!("{entries:?}")))
    }
    let at = offsets[1].unwrap();
    let mut expected = entries;
    expected[1] = Classified::Done(ClassifiedFields {
        content: Some((at, b"content")),
        ..done
    });
    let expected = [(1, expected[0]), (2, expected[1]), (3, expected[2])];
    let whole = (
        Kind::Classified,
        3,
        Some((at, &b"content"[..])),
        format!("{expected:?}"),
    );
    assert_eq!(read(&out), Ok(whole));
    assert_eq!((offsets[0], offsets[2]), (None, None));
    for cut in 0..out.len() {
        assert!(read(&out[..cut]).is_err(), "cut at {cut}");
    }
}

#[test]
fn truncated_records_are_errors() {
    let mut out = Vec::new();
    StoredHead::begin(&mut out, QueueId(3), Millis(9));
    let first = StoredMessage {
        key: "tenant",
        weight: 5,
        due: Some(Millis(77)),
        dedup: Some(1),
        group: Some(2),
        priority: 4,
        attributes: true,
        unclassified: Some(known()),
        expires: Some(Lifetime::fixed(Millis(1_234_567))),
        form: Form::Amqp,
        body_len: Some(7),
        is_spilled: true,
        job_batch: Some(Joining::New("doc")),
        report: Some(Tracking {
            key: ReportKey(6),
            role: Role::Part,
            notifies: true,
        }),
        len: 17,
    };
    let here = first.encode(&mut out, [b"content", b"attributes"], None);
    assert_eq!(here, StoredAt::Here(out.len() - 17));
    assert!(out.ends_with(b"contentattributes"));
    let second = StoredMessage {
        weight: 1,
        attributes: true,
        len: 3,
        ..StoredMessage::default()
    };
    second.encode(&mut out, [b"a", b"bc"], Some(Lsn(12)));
    let head = StoredHead {
        first_position: 11,
        first_id: MessageId(12),
        count: 2,
    };
    head.finish(&mut out);

    let header = Header {
        kind: Kind::Stored,
        queue: QueueId(3),
        time: Millis(9),
    };
    let read = |bytes: &[u8]| {
        let reader = &mut Reader::new(bytes);
        assert_eq!(
            (Header::decode(reader)?, StoredHead::decode(reader)?),
            (header, head)
        );
        assert_eq!(StoredMessage::decode(reader)?, (first, here));
        assert_eq!(
            StoredMessage::decode(reader)?,
            (second, StoredAt::Log(Lsn(12)))
        );
        Ok::<_, tanda_model::ReplayError>(())
    };
    assert_eq!(read(&out), Ok(()));
    for cut in 0..out.len() {
        assert!(read(&out[..cut]).is_err(), "cut at {cut}");
    }
}

#[test]
fn every_kind_has_its_byte() {
    for byte in 0..=255 {
        if let Some(kind) = Kind::from_byte(byte) {
            assert_eq!(kind as u8, byte);
        }
    }
    assert_eq!((0..=255).filter_map(Kind::from_byte).count(), 45);
}

#[test]
fn invalid_position_runs_are_errors() {
    let mut out = Vec::new();
    put_len(&mut out, 2);
    put_varint(&mut out, 2);
    put_varint(&mut out, 3);
    assert!(
        Reader::new(&out).positions().is_err(),
        "a run longer than the count"
    );
    let mut out = Vec::new();
    put_len(&mut out, usize::MAX);
    assert!(
        Reader::new(&out).positions().is_err(),
        "a count without runs"
    );
    let mut out = Vec::new();
    put_len(&mut out, POSITIONS_MAX + 1);
    put_varint(&mut out, 0);
    put_varint(&mut out, POSITIONS_MAX as u64 + 1);
    assert!(
        Reader::new(&out).positions().is_err(),
        "more than a record holds"
    );
}

fn image(n: u64) -> Image<'static> {
    let plain = n == 0;
    Image {
        has_consumer_delay: false,
        position: 7 + n,
        id: MessageId(u128::from(n) << 80),
        content: ImageContent::At {
            at: Lsn(1 << 63 | n),
            len: 9,
        },
        key: if plain { "" } else { "tenant" },
        priority: if plain { 0 } else { 3 },
        weight: if plain { 1 } else { 2 },
        key_weight: if plain { 1 } else { 5 },
        deliveries: if plain { 0 } else { u32::MAX },
        failures: if plain { 0 } else { 300 },
        redrives: if plain { 0 } else { 2 },
        due: (!plain).then_some(Millis(50)),
        lease: (!plain).then_some(lease::LoggedLease {
            end: Millis(9),
            owner: Some(tanda_model::LeaseOwner {
                worker: core::num::NonZeroU64::MAX,
                epoch: 3,
            }),
        }),
        group: (!plain).then_some(u128::MAX - 1),
        dedup: !plain,
        attributes: !plain,
        body_len: (!plain).then_some(4),
        is_spilled: !plain,
        job_batch: (!plain).then_some(300),
        unclassified: (!plain).then(known),
        expires: (!plain).then_some(Lifetime {
            ends_at: Millis(77),
            ttl_from: Millis(5),
        }),
        form: if plain { Form::Fila } else { Form::Fire },
    }
}

#[test]
fn images_round_trip_and_truncated_ones_are_errors() {
    let mut out = Vec::new();
    begin_counted(&mut out, Kind::Image, QueueId(3), Millis(9));
    image(0).encode(&mut out);
    image(1).encode(&mut out);
    let start = out.len();
    let here = Image {
        content: ImageContent::Here {
            offset: 0,
            bytes: b"content",
        },
        ..image(0)
    };
    here.encode(&mut out);
    finish_counted(&mut out, 3);
    let offset = out.len() - 7;
    assert!(start < offset);
    let read = |bytes: &[u8]| {
        let mut reader = Reader::new(bytes);
        let header = Header::decode(&mut reader)?;
        let count = reader.u32()?;
        let (first, second, third) = (
            Image::decode(&mut reader)?,
            Image::decode(&mut reader)?,
            Image::decode(&mut reader)?,
        );
        let first = (first == image(0), second == image(1));
        let ImageContent::Here { offset, bytes } = third.content else {
            return Err(reader.problem("not here"));
        };
        Ok::<_, tanda_model::ReplayError>((header.kind, count, first, offset, bytes == b"content"))
    };
    assert_eq!(read(&out), Ok((Kind::Image, 3, (true, true), offset, true)));
    for cut in 0..out.len() {
        assert!(read(&out[..cut]).is_err(), "cut at {cut}");
    }
    // An unknown field flag.
    out[30] |= 8;
    assert!(read(&out).is_err());
}

#[test]
fn pages_round_trip_and_truncated_ones_are_errors() {
    let needed = |messages| SegmentUse {
        messages,
        bytes: messages * 100,
    };
    let page = |id| PageRef {
        kind: crate::storage::page::PageKind::Lane,
        id,
        slot: PageSlot(3),
        count: 12,
        first: 40,
        last: 90,
        id_times: (Millis(id), Millis(70)),
        bytes: 1_200,
        segments: [(4, needed(2)), (1 << 37, needed(10))].into(),
        summary: None,
        is_odd: false,
    };
    let lane = PagedLane {
        key: "tenant",
        priority: 2,
        weight: 4,
    };
    let mut out = Vec::new();
    encode_pages(&mut out, QueueId(3), lane, &[&page(8), &page(9)]);
    let read = |bytes: &[u8]| {
        let mut reader = Reader::new(bytes);
        let header = Header::decode(&mut reader)?;
        let lane = PagedLane::decode(&mut reader)?;
        let lane = (lane.key.to_owned(), lane.priority, lane.weight);
        Ok::<_, tanda_model::ReplayError>((header, lane, decode_pages(Kind::Pages, &mut reader)?))
    };
    let (header, read_lane, pages) = read(&out).unwrap();
    assert_eq!((header.kind, header.queue), (Kind::Pages, QueueId(3)));
    assert_eq!(read_lane, ("tenant".to_owned(), 2, 4));
    assert_eq!(pages, [page(8), page(9)]);
    // Earlier versions end before the times.
    let old_len = out.len() - 2 * 16;
    let old = |id| PageRef {
        id_times: PageRef::ANY_TIME,
        ..page(id)
    };
    assert_eq!(read(&out[..old_len]).unwrap().2, [old(8), old(9)]);
    for cut in (0..out.len()).filter(|it| *it != old_len) {
        assert!(read(&out[..cut]).is_err(), "cut at {cut}");
    }
    let lying = PageRef {
        count: 11,
        ..page(8)
    };
    encode_pages(&mut out, QueueId(3), lane, &[&lying, &page(9)]);
    assert!(read(&out).is_err(), "its segments hold more than it");
    let endless = PageRef {
        last: u64::MAX,
        ..page(8)
    };
    encode_pages(&mut out, QueueId(3), lane, &[&endless, &page(9)]);
    assert!(read(&out).is_err(), "no position can follow it");

    encode_page_loaded(&mut out, QueueId(3), Millis(9), 8);
    let mut reader = Reader::new(&out);
    assert_eq!(Header::decode(&mut reader).unwrap().kind, Kind::PageLoaded);
    assert_eq!(reader.u64().unwrap(), 8);
}

#[test]
fn dedup_keys_round_trip_and_truncated_ones_are_errors() {
    let mut out = Vec::new();
    let outcome = Outcome::new(1 << 100, "acme", tanda_model::DepartureReason::Purged);
    let left = Some(Millis(5));
    let ends = [
        (None, None),
        (left, Some(outcome.in_dead_letter_queue())),
        (left, None),
    ];
    let keys = ends.map(|(left, outcome)| KeyImage {
        key: 1 << 100,
        id: MessageId(6),
        left,
        outcome,
    });
    begin_counted(&mut out, Kind::Remembered, QueueId(3), Millis(9));
    keys.iter().for_each(|key| key.encode(&mut out));
    finish_counted(&mut out, 3);
    let read = |bytes: &[u8]| {
        let mut reader = Reader::new(bytes);
        let header = Header::decode(&mut reader)?;
        let count = reader.u32()?;
        let read = [
            KeyImage::decode(&mut reader)?,
            KeyImage::decode(&mut reader)?,
            KeyImage::decode(&mut reader)?,
        ];
        Ok::<_, tanda_model::ReplayError>((header.kind, count, read))
    };
    assert_eq!(read(&out), Ok((Kind::Remembered, 3, keys)));
    // The tenant tag is stored, so its hash must never change.
    assert!(out[..out.len() - 40].ends_with(&[140, 43, 67, 97, 157, 242, 176]));
    for cut in 0..out.len() {
        assert!(read(&out[..cut]).is_err(), "cut at {cut}");
    }
}
