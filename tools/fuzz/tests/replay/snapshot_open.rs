//! The files that `snapshot_open` damages.

use tanda_fuzz::snapshot_open::directory;

#[test]
fn the_directory_has_a_snapshot_pages_and_log() {
    let names: Vec<&str> = directory().iter().map(|(name, _)| name.as_str()).collect();
    assert!(names.iter().any(|name| name.ends_with(".seg")), "{names:?}");
    for needed in ["index.pages", "snapshot-a", "snapshot-b"] {
        assert!(names.contains(&needed), "{names:?}");
    }
}
