//! Reconstructs the chain of segments from the surviving files.

use super::report::Fault;

/// A segment's position and its link to the previous segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    pub(super) base: u64,
    /// Position after its last window.
    pub(super) window_end: u64,
    pub(super) previous_end: Option<u64>,
}

/// A segment's role in the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ChainRole {
    /// Part of the chain, up to this position if known.
    In(Option<u64>),
    PassedOver,
}

/// Follows the chain back from the newest segment, the last of `links`. Segments missing before
/// `start` are not faults. `names` are the file names of `links`.
pub(super) fn walk(
    links: &[Link],
    names: &[String],
    start: u64,
    faults: &mut Vec<Fault>,
) -> Vec<ChainRole> {
    let mut roles = vec![ChainRole::In(None); links.len()];
    let Some((newest, older)) = links.split_last() else {
        return roles;
    };
    let mut before = newest.previous_end;
    let mut named_by = names.last();
    for ((link, role), name) in older.iter().zip(&mut roles).zip(names).rev() {
        match before {
            Some(end) if link.base >= end => {
                *role = ChainRole::PassedOver;
                continue;
            }
            Some(end) if end <= link.window_end => *role = ChainRole::In(Some(end)),
            Some(end) => {
                missing(end, start, named_by, faults);
                *role = ChainRole::In(None);
            }
            None => *role = ChainRole::In(None),
        }
        before = link.previous_end;
        named_by = Some(name);
    }
    if let Some(end) = before {
        missing(end, start, named_by, faults);
    }
    roles
}

fn missing(end: u64, start: u64, named_by: Option<&String>, faults: &mut Vec<Fault>) {
    if end > start {
        faults.push(Fault {
            file: named_by.cloned().unwrap_or_default(),
            offset: 0,
            bytes: 0,
            detail: format!("the segment before it, which ends at {end:#x}, is missing"),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(index: u64, previous_end: Option<u64>) -> Link {
        Link {
            base: index * 100,
            window_end: index * 100 + 100,
            previous_end,
        }
    }

    fn walked(links: &[Link], start: u64) -> (Vec<ChainRole>, usize) {
        let names: Vec<String> = links.iter().map(|link| link.base.to_string()).collect();
        let mut faults = Vec::new();
        (walk(links, &names, start, &mut faults), faults.len())
    }

    #[test]
    fn each_segment_names_the_end_of_the_one_before() {
        let links = [link(1, Some(0)), link(2, Some(180)), link(4, Some(260))];
        let roles = vec![
            ChainRole::In(Some(180)),
            ChainRole::In(Some(260)),
            ChainRole::In(None),
        ];
        assert_eq!(walked(&links, 0), (roles, 0));
    }

    #[test]
    fn skipped_segments_are_distinguished_from_missing_ones() {
        let links = [link(1, Some(0)), link(2, Some(180)), link(3, Some(180))];
        let roles = vec![
            ChainRole::In(Some(180)),
            ChainRole::PassedOver,
            ChainRole::In(None),
        ];
        assert_eq!(walked(&links, 0), (roles, 0));
        let links = [link(1, Some(0)), link(3, Some(250))];
        assert_eq!(walked(&links, 0), (vec![ChainRole::In(None); 2], 1));
        assert_eq!(walked(&links, 300), (vec![ChainRole::In(None); 2], 0));
        assert_eq!(walked(&[], 0), (Vec::new(), 0));
    }

    #[test]
    fn a_lost_header_hides_the_end_of_the_segment_before_only() {
        let links = [
            link(1, Some(0)),
            link(2, Some(190)),
            link(3, None),
            link(4, Some(350)),
        ];
        let roles = vec![
            ChainRole::In(Some(190)),
            ChainRole::In(None),
            ChainRole::In(Some(350)),
            ChainRole::In(None),
        ];
        assert_eq!(walked(&links, 0), (roles, 0));
    }
}
