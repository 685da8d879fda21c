//! Backups in which the keys are not from one moment, as releases up to 0.1.2 wrote them.

use tanda_engine::OmittedKey;
use tanda_model::Lsn;
use tanda_node::{StreamHeader, StreamKind, StreamWriter};
use tanda_runtime::recovery::restore::restore;
use tanda_test_support::TempDir;

/// A record that creates a list in the default virtual host.
fn list(id: u8, name: u8, has_item: bool) -> Vec<u8> {
    let mut record = vec![28, 1];
    record.extend([0; 28]);
    record.extend([1, id, 4, 0, 0, 1, name]);
    if has_item {
        record.extend([9, id, 0, 1, 2, 1, b'x']);
    }
    record
}

fn omitted_from(records: &[Vec<u8>]) -> Vec<OmittedKey> {
    let header = StreamHeader {
        kind: StreamKind::Backup,
        sequence: 1,
        taken_at_ms: 0,
        log_id: 1,
        at: Lsn::ZERO,
    };
    let mut backup = Vec::new();
    let mut writer = StreamWriter::new(header, &mut backup);
    records.iter().for_each(|it| writer.push(it, &mut backup));
    writer.finish(&mut backup);
    let dir = TempDir::new();
    let restored = restore(backup.as_slice(), &dir.join("data"));
    restored.unwrap().1
}

#[test]
fn a_restore_names_the_keys_that_it_leaves_out() {
    let sound = [list(1, b'a', true), list(2, b'b', true)];
    assert_eq!(omitted_from(&sound), []);
    let torn = [list(3, b'a', true), list(4, b'c', false)];
    let expected = ["a", "c"].map(|name| OmittedKey {
        vhost: "/".to_owned(),
        name: name.to_owned(),
    });
    assert_eq!(omitted_from(&[sound, torn].concat()), expected);
}
