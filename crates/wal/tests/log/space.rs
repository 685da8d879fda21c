//! A full disk raises an alarm that loses no data and clears by itself.

use tanda_wal::mem_disk::{Fault, MemDisk};
use tanda_wal::{DiskCall, Lsn, OpenError, Room, stored_segment_bytes};

use crate::support::{commit, config, contents, flush, idle, open, record, tiny, truncate};

#[test]
fn a_full_disk_rejects_publishes_but_allows_acks_and_reclaim() {
    let disk = MemDisk::new(1);
    disk.set_capacity(Some(8 * config().segment_bytes));
    let (mut log, _) = open(&disk, &config()).unwrap();
    assert_eq!(log.room(), Room::Ok);
    let mut written = Vec::new();
    while log.room() == Room::Ok {
        written.push(commit(&mut log, &record(written.len(), 3000)));
        assert!(written.len() < 1000, "the alarm never came");
    }
    assert!(log.stats().spare >= config().reserve_segments);
    // Acks still succeed, even more than fit in the current segment.
    for number in 0..20 {
        commit(&mut log, &record(number, 10));
    }
    assert_eq!(log.room(), Room::PublishRefused);
    // Reclamation frees space. Its flush uses the reserve, as acks do.
    truncate(&mut log, written[70]);
    idle(&mut log).unwrap();
    assert_eq!(log.room(), Room::Ok);
    commit(&mut log, b"welcome");
    drop(log);
    let (_, replayed) = open(&disk, &config()).unwrap();
    assert_eq!(replayed.last().unwrap().1, b"welcome");
}

#[test]
fn a_log_without_space_waits_and_then_resumes() {
    let disk = MemDisk::new(2);
    disk.set_capacity(Some(3 * tiny().segment_bytes));
    let (mut log, _) = open(&disk, &tiny()).unwrap();
    let mut written = Vec::new();
    for number in 0..20 {
        let bytes = record(number, 30);
        log.append(&bytes).unwrap();
        written.push(bytes);
        flush(&mut log).unwrap();
    }
    assert_eq!(log.room(), Room::PublishRefused);
    assert!(log.durable() < log.end());
    assert!(log.poisoned().is_none());
    assert!(log.take_flush().is_none(), "no use in trying again at once");
    let stuck = log.durable();
    assert_eq!(idle(&mut log).unwrap(), stuck);
    // Pending records are readable.
    let (mut reader, at) = (log, stuck);
    let last = reader.append(&record(20, 30)).unwrap();
    assert_eq!(reader.read(last, 30).unwrap(), record(20, 30));
    written.push(record(20, 30));
    let mut log = reader;
    disk.set_capacity(None);
    assert!(idle(&mut log).unwrap() > at);
    assert!(log.durable() >= log.end());
    assert_eq!(log.room(), Room::Ok);
    drop(log);
    let (_, replayed) = open(&disk, &tiny()).unwrap();
    assert_eq!(contents(&replayed), written);
}

#[test]
fn a_large_record_waits_for_space_of_its_own() {
    let disk = MemDisk::new(3);
    let (mut log, _) = open(&disk, &config()).unwrap();
    disk.set_capacity(Some(disk.used_bytes() + 100_000));
    let large = record(1, 300_000);
    let at = log.append(&large).unwrap();
    log.append(b"after it").unwrap();
    flush(&mut log).unwrap();
    assert!(log.durable() < log.end());
    assert_eq!(log.room(), Room::PublishRefused);
    assert_eq!(log.read(at, 300_000).unwrap(), large);
    disk.set_capacity(None);
    idle(&mut log).unwrap();
    assert!(log.durable() >= log.end());
    assert_eq!(log.room(), Room::Ok);
    drop(log);
    let (_, replayed) = open(&disk, &config()).unwrap();
    assert_eq!(contents(&replayed), [large.as_slice(), b"after it"]);
}

#[test]
fn other_preallocation_errors_also_raise_the_alarm() {
    for call in [DiskCall::Create, DiskCall::Allocate, DiskCall::Rename] {
        let disk = MemDisk::new(4);
        let (mut log, _) = open(&disk, &tiny()).unwrap();
        disk.inject(call, 1, Fault::Fail(std::io::ErrorKind::PermissionDenied));
        let mut number = 0;
        while log.room() == Room::Ok {
            commit(&mut log, &record(number, 30));
            number += 1;
            assert!(number < 10, "{call:?} made no alarm");
        }
        assert!(log.durable() >= log.end());
        idle(&mut log).unwrap();
        assert_eq!(log.room(), Room::Ok, "{call:?}");
    }
}

#[test]
fn opening_on_a_full_disk_reports_no_space() {
    let disk = MemDisk::new(5);
    disk.set_capacity(Some(1000));
    let Err(OpenError::Disk(e)) = open(&disk, &tiny()).map(drop) else {
        panic!("opened");
    };
    assert!(e.is_no_space(), "{e}");
    disk.set_capacity(Some(tiny().segment_bytes));
    let (log, _) = open(&disk, &tiny()).unwrap();
    assert_eq!(log.room(), Room::PublishRefused);
    drop(log);
    assert_eq!(disk.names().len(), 1);
}

#[test]
fn space_to_keep_free_counts_as_full() {
    let disk = MemDisk::new(6);
    let keeping = tanda_wal::Config {
        keep_free_bytes: 100_000,
        ..tiny()
    };
    disk.set_capacity(Some(100_000 + 2 * tiny().segment_bytes));
    let (mut log, _) = open(&disk, &keeping).unwrap();
    assert_eq!(log.room(), Room::Ok);
    let mut last = Lsn(0);
    for number in 0..3 {
        last = commit(&mut log, &record(number, 30));
    }
    commit(&mut log, &record(3, 30));
    assert_eq!(log.room(), Room::PublishRefused);
    assert!(disk.used_bytes() <= 2 * tiny().segment_bytes);
    assert!(log.durable() > last);
}

#[test]
fn a_lack_of_file_descriptors_is_named_and_ends_when_segments_are_freed() {
    // Small records take spare files; large ones create files of their own.
    for record_bytes in [3000, 100_000] {
        let disk = MemDisk::new(7);
        disk.set_files_max(Some(8));
        let (mut log, _) = open(&disk, &config()).unwrap();
        while log.room() == Room::Ok {
            commit(&mut log, &record(0, record_bytes));
            assert!(disk.names().len() <= 8, "the alarm never came");
        }
        let error = log.room_error().unwrap();
        assert!(error.is_out_of_descriptors() && !error.is_no_space());
        let ack = commit(&mut log, b"ack");
        assert!(log.durable() > ack);
        idle(&mut log).unwrap();
        assert_eq!(log.room(), Room::PublishRefused);
        truncate(&mut log, ack);
        idle(&mut log).unwrap();
        assert_eq!(log.room(), Room::Ok);
        assert!(log.room_error().is_none());
    }
}

#[test]
fn a_jumbo_record_needs_space_for_its_recovery_copy() {
    let disk = MemDisk::new(8);
    let (mut log, _) = open(&disk, &config()).unwrap();
    disk.set_capacity(Some(disk.used_bytes()));
    assert!(log.has_room_for(50_000), "the next segment holds it");
    assert!(!log.has_room_for(70_000));
    disk.set_capacity(Some(disk.used_bytes() + 500_000));
    assert!(!log.has_room_for(300_000));
    assert!(log.has_room_for(240_000));
    commit(&mut log, &record(1, 240_000));
    drop(log);
    let (_, replayed) = open(&disk, &config()).unwrap();
    assert_eq!(contents(&replayed), [record(1, 240_000)]);
}

#[test]
fn the_segment_size_is_read_from_the_files_of_the_log() {
    let disk = MemDisk::new(9);
    let log_id = tiny().log_id;
    assert_eq!(stored_segment_bytes(&disk, log_id), None);
    drop(open(&disk, &tiny()).unwrap());
    disk.damage(&disk.names()[0], 20);
    assert_eq!(stored_segment_bytes(&disk, log_id), Some(16 << 10));
    assert_eq!(stored_segment_bytes(&disk, log_id + 1), None);
}
