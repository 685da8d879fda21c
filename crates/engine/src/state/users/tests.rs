use tanda_model::{Millis, PasswordHash, ReplayError, TopicPermissions, UserId, VhostPermissions};

use super::*;
use crate::record::catalog::CatalogRecord;
use crate::record::reader::{Header, Reader};

fn user(id: u64, name: &str) -> User {
    User {
        id: UserId(id),
        name: name.into(),
        password: Some(PasswordHash::new("$x")),
        password_version: id,
        tags: ["monitoring".into()].into(),
        permissions: Default::default(),
        topics: Default::default(),
    }
}

fn all() -> VhostPermissions {
    VhostPermissions {
        configure: "".into(),
        write: "w".into(),
        read: ".*".into(),
    }
}

fn apply(users: &mut Users, record: &[u8]) -> Result<(), ReplayError> {
    let mut reader = Reader::new(record);
    let header = Header::decode(&mut reader)?;
    let CatalogRecord::User(record) = CatalogRecord::decode(header, &mut reader)? else {
        panic!("{header:?} is not a user record");
    };
    users.apply(record);
    Ok(())
}

fn vhost_record(permissions: Option<VhostPermissions>) -> UserRecord {
    UserRecord::Permissions {
        user: "anna".into(),
        vhost: "/".into(),
        permissions,
    }
}

fn topic_record(permissions: Option<TopicPermissions>) -> UserRecord {
    UserRecord::TopicPermissions {
        user: "anna".into(),
        vhost: "/".into(),
        exchange: "x".into(),
        permissions,
    }
}

/// The bytes after the 26-byte record header.
fn body(record: &[u8]) -> &[u8] {
    &record[26..]
}

#[test]
fn records_are_these_bytes() {
    let mut record = Vec::new();
    UserRecord::Put(user(7, "anna").into()).encode(&mut record, Millis(9));
    assert_eq!(record[..2], [25, 1]);
    let mut expected = vec![1, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 7];
    expected.extend(b"\0\x04anna\0\x02$x\x01\0\x0amonitoring");
    assert_eq!(body(&record), expected);

    UserRecord::Deleted("anna".into()).encode(&mut record, Millis(9));
    assert_eq!(body(&record), b"\x02\0\x04anna");

    let seeded = UserRecord::Counters {
        next_id: Users::new().next_id(),
        is_seeded: true,
    };
    seeded.encode(&mut record, Millis(9));
    assert_eq!(body(&record), [3, 0, 0, 0, 0, 0, 0, 0, 1, 1]);

    vhost_record(Some(all())).encode(&mut record, Millis(9));
    assert_eq!(record[..2], [26, 1]);
    assert_eq!(body(&record), b"\x01\0\x04anna\0\x01/\0\0\0\x01w\0\x02.*");
    vhost_record(None).encode(&mut record, Millis(9));
    assert_eq!(body(&record), b"\x02\0\x04anna\0\x01/");

    let topic = TopicPermissions {
        write: "a".into(),
        read: "b".into(),
    };
    topic_record(Some(topic)).encode(&mut record, Millis(9));
    assert_eq!(body(&record), b"\x03\0\x04anna\0\x01/\0\x01x\0\x01a\0\x01b");
    topic_record(None).encode(&mut record, Millis(9));
    assert_eq!(body(&record), b"\x04\0\x04anna\0\x01/\0\x01x");
}

#[test]
fn a_user_of_another_id_has_no_permissions_of_its_namesake() {
    let mut users = Users::new();
    let mut record = Vec::new();
    let mut steps: Vec<Vec<u8>> = Vec::new();
    for step in 0..3 {
        match step {
            0 => UserRecord::Put(user(1, "anna").into()).encode(&mut record, Millis(9)),
            1 => vhost_record(Some(all())).encode(&mut record, Millis(9)),
            // The same user with another password.
            _ => UserRecord::Put(Arc::new(User {
                password_version: 5,
                ..user(1, "anna")
            }))
            .encode(&mut record, Millis(9)),
        }
        steps.push(record.clone());
    }
    for step in &steps {
        apply(&mut users, step).unwrap();
        users.assert_invariants();
    }
    let found = users.table.find("anna").unwrap();
    assert_eq!((found.password_version, found.permissions.len()), (5, 1));
    assert_eq!(users.next_id, 6);
    UserRecord::Put(user(9, "anna").into()).encode(&mut record, Millis(9));
    apply(&mut users, &record).unwrap();
    users.assert_invariants();
    assert_eq!(users.table.find("anna").unwrap().permissions.len(), 0);
}

#[test]
fn records_of_unknown_users_are_ignored() {
    let mut users = Users::new();
    let mut record = Vec::new();
    UserRecord::Deleted("anna".into()).encode(&mut record, Millis(9));
    apply(&mut users, &record).unwrap();
    vhost_record(Some(all())).encode(&mut record, Millis(9));
    apply(&mut users, &record).unwrap();
    users.assert_invariants();
    assert!(users.table.is_empty());
}

#[test]
fn damaged_records_are_refused_and_never_panic() {
    let mut records = Vec::new();
    let mut users = Users::new();
    users.insert(user(1, "anna"));
    users.change("anna", |user| {
        user.permissions.insert("/".into(), all());
        let topic = TopicPermissions::default();
        user.topics.insert(("/".into(), "x".into()), topic);
    });
    users.snapshot(None, |record| {
        records.push(CatalogRecord::User(record).to_bytes(Millis(9)))
    });
    assert_eq!(records.len(), 4);
    for record in &records {
        for len in 0..record.len() {
            apply(&mut Users::new(), &record[..len]).unwrap_err();
        }
        let mut unknown = record.clone();
        unknown[26] = 99;
        apply(&mut Users::new(), &unknown).unwrap_err();
    }
    let mut copy = Users::new();
    for record in &records {
        apply(&mut copy, record).unwrap();
    }
    assert_eq!(copy.table.find("anna"), users.table.find("anna"));
}

#[test]
fn hashes_are_redacted_in_debug_output() {
    let shown = format!("{:?}", user(1, "anna"));
    assert!(shown.contains("PasswordHash(..)"), "{shown}");
    assert!(!shown.contains("$x"), "{shown}");
}
