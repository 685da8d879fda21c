use tanda_model::{EngineConfig, Lsn, QueueSpec};

use super::*;
use crate::record::image::{begin_counted, finish_counted};

const META: GroupId = GroupId::META;
const ONE: GroupId = GroupId(1);
const TWO: GroupId = GroupId(2);
const SERVED: QueuePlacement = QueuePlacement::Here { since: 7 };

/// The next ID is that of its dead-letter queue.
fn queue(id: u32, name: &str, home: QueuePlacement) -> Vec<u8> {
    let record = QueueRecord {
        id: QueueId(id),
        dead_letters: QueueId(id + 1),
        vhost: VhostId::DEFAULT,
        name: name.to_owned(),
        next_position: 1,
        dead_letters_next_position: 1,
        definition: tanda_model::settings::QueueDefinition::of_fila(
            &QueueSpec::default().resolve(&tanda_model::Defaults::default()),
        ),
        creator: None,
        clients: None,
    };
    with_home(record, home).to_bytes(Millis(1))
}

fn plain(id: u32, name: &str) -> Vec<u8> {
    queue(id, name, QueuePlacement::default())
}

fn images(id: u32) -> Vec<u8> {
    let mut record = Vec::new();
    begin_counted(&mut record, Kind::Image, QueueId(id), Millis(0));
    finish_counted(&mut record, 0);
    record
}

fn shard(next_queue_id: u32, time: u64) -> Vec<u8> {
    let record = CatalogRecord::Shard {
        next_queue_id,
        rebalancing: Rebalancing::Enabled,
        pause_ends_at: Millis(0),
    };
    record.to_bytes(Millis(time))
}

fn config(value: &str) -> Vec<u8> {
    let (key, value) = ("region".to_owned(), Some(value.to_owned()));
    let scope = tanda_model::ConfigScope::Default;
    CatalogRecord::Config(tanda_model::ConfigChange { scope, key, value }).to_bytes(Millis(1))
}

fn push(merge: &mut Merge, group: GroupId, records: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let kept = records.iter().map(|it| merge.push(group, it.clone()));
    kept.filter_map(Result::unwrap).collect()
}

fn absent(name: &str, group: GroupId) -> AbsentQueue {
    let (vhost, name) = ("/".to_owned(), name.to_owned());
    AbsentQueue { vhost, name, group }
}

#[test]
fn the_records_of_a_single_node_are_unchanged() {
    let records = [shard(3, 1), config("eu"), images(2), plain(1, "a")];
    let mut merge = Merge::for_salvage();
    assert_eq!(push(&mut merge, META, &records), records);
    assert!(merge.finish().records.is_empty());
}

#[test]
fn a_queue_comes_from_its_home_and_the_catalog_from_the_meta_group() {
    let mut merge = Merge::for_backup();
    let stub = queue(1, "a", QueuePlacement::In(TWO));
    let meta = [shard(3, 1), config("eu"), stub, images(1)];
    assert_eq!(push(&mut merge, META, &meta), meta[..2]);
    let copy = [images(2), queue(1, "a", QueuePlacement::Frozen), images(1)];
    assert!(push(&mut merge, ONE, &copy).is_empty());
    let home = [config("us"), images(2), queue(1, "a", SERVED), images(1)];
    let kept = [images(2), plain(1, "a"), images(1)];
    assert_eq!(push(&mut merge, TWO, &home), kept);
    assert!(merge.finish().absent.is_empty());
}

#[test]
fn the_last_record_has_the_highest_queue_id_and_time() {
    let mut merge = Merge::for_backup();
    push(&mut merge, META, &[shard(3, 10)]);
    push(&mut merge, ONE, &[shard(9, 20)]);
    push(&mut merge, TWO, &[shard(5, 30)]);
    assert_eq!(merge.finish().records, [shard(9, 30)]);
}

#[test]
fn a_backup_omits_a_deleted_queue_and_reports_an_unread_group() {
    let mut merge = Merge::for_backup();
    let stubs = [
        queue(1, "deleted", QueuePlacement::In(ONE)),
        queue(3, "unread", QueuePlacement::In(TWO)),
        queue(5, "new", QueuePlacement::Creating(TWO)),
    ];
    push(&mut merge, META, &stubs);
    assert!(push(&mut merge, ONE, &[queue(7, "newer", SERVED)]).is_empty());
    let merged = merge.finish();
    assert_eq!(merged.records, [plain(3, "unread"), plain(5, "new")]);
    assert_eq!(merged.absent, [absent("unread", TWO)]);
}

#[test]
fn a_salvage_keeps_unexpected_queues_under_new_ids() {
    let mut merge = Merge::for_salvage();
    push(
        &mut merge,
        META,
        &[shard(5, 1), queue(1, "a", QueuePlacement::In(TWO))],
    );
    let group = [
        images(2),
        queue(1, "a", SERVED),
        queue(3, "b", SERVED),
        images(3),
    ];
    let kept = push(&mut merge, ONE, &group);
    assert_eq!(merge.strays(), ["lost-q6", "b"]);
    assert_eq!(
        [&kept[0], &kept[2], &kept[3]],
        [&images(5), &plain(7, "b"), &images(7)]
    );
    let merged = merge.finish();
    assert_eq!(merged.records, [plain(1, "a"), shard(9, 1)]);
    assert_eq!(merged.absent, [absent("a", TWO)]);
}

#[test]
fn the_meta_group_replaces_a_queue_record_that_a_data_group_has_lost() {
    let mut merge = Merge::for_salvage();
    push(&mut merge, META, &[queue(1, "a", QueuePlacement::In(ONE))]);
    let group = [
        plain(2, "lost-q2"),
        images(2),
        plain(1, "lost-q1"),
        images(1),
    ];
    assert_eq!(
        push(&mut merge, ONE, &group),
        [images(2), plain(1, "a"), images(1)]
    );
}

#[test]
fn only_the_queues_of_lost_groups_are_created_again() {
    let mut replica = Replica::new(EngineConfig::default());
    for record in [
        queue(1, "a", QueuePlacement::In(ONE)),
        queue(3, "b", QueuePlacement::In(TWO)),
    ] {
        replica.replay(Lsn::ZERO, &record).unwrap();
    }
    let expected = (
        absent("b", TWO),
        queue(3, "b", QueuePlacement::Creating(TWO)),
    );
    assert_eq!(replica.recreate_queues(&[TWO]), [expected]);
}

#[test]
fn a_salvage_pauses_only_the_schedules_of_unexpected_queues() {
    use tanda_model::schedule::{Rule, ScheduleSpec, ScheduledMessage};
    let spec = ScheduleSpec {
        rule: Rule::Every(1_000),
        spread_ms: 0,
        catch_up_ms: 1_000,
        id_header: None,
        message: ScheduledMessage::default(),
    };
    let record = schedule::encode(
        QueueId(1),
        Millis(0),
        "s",
        Some((&spec, Progress::default())),
    );
    let mut merge = Merge::for_salvage();
    let copy = queue(1, "jobs", QueuePlacement::Copying);
    let paused = [(META, plain(1, "jobs")), (ONE, copy)].map(|(group, queue)| {
        let kept = push(&mut merge, group, &[shard(3, 1), queue, record.clone()]);
        let reader = &mut Reader::new(kept.last().unwrap());
        Header::decode(reader).unwrap();
        reader.short().unwrap();
        schedule::decode(reader).unwrap().unwrap().1.is_paused
    });
    assert_eq!(paused, [false, true]);
}

#[test]
fn a_salvage_drops_only_the_job_batches_and_reports_of_unexpected_queues() {
    use crate::record::job_batch::{JobBatch, JobBatchRecord};
    use crate::record::report::ReportRecord;
    let batch = JobBatch::new("acme", "doc", Millis(0));
    for record in [
        JobBatchRecord::Set(1, batch).to_bytes(QueueId(1), Millis(0)),
        ReportRecord::Set(Vec::new()).to_bytes(QueueId(1), Millis(0)),
    ] {
        let mut merge = Merge::for_salvage();
        let copy = queue(1, "jobs", QueuePlacement::Copying);
        let is_kept = [(META, plain(1, "jobs")), (ONE, copy)].map(|(group, queue)| {
            let kept = push(&mut merge, group, &[shard(3, 1), queue, record.clone()]);
            kept.iter().any(|it| it[0] == record[0])
        });
        assert_eq!(is_kept, [true, false]);
    }
}
