//! The shares of virtual hosts in a limit.

use tanda_model::{SharedLimit, UsageByVhost};

/// What each virtual host has after they took all that they could, one after the other.
fn fill(max: usize, vhosts: usize, stored: usize) -> Vec<usize> {
    let (limit, mut counts) = (SharedLimit { max, vhosts }, UsageByVhost::default());
    counts.add(0, stored);
    let take = |vhost| {
        while limit.check(&counts, &vhost, 1).is_ok() {
            counts.add(vhost, 1);
        }
        counts.of(&vhost)
    };
    (0..vhosts).map(take).collect()
}

#[test]
fn only_a_single_virtual_host_gets_the_whole_limit() {
    assert_eq!(fill(1_000, 1, 0), [1_000]);
    assert_eq!(fill(1_000, 2, 0), [863, 124]);
    assert_eq!(fill(2, 3, 0), [1, 1, 0]);
}

#[test]
fn every_virtual_host_gets_its_reserve_within_the_limit() {
    for vhosts in 2..30 {
        for max in [2 * vhosts, 100, 1_000] {
            let used = fill(max, vhosts, 0);
            let reserve = (max / vhosts / 10).max(1);
            assert!(used.iter().all(|it| *it >= reserve), "{used:?} of {max}");
            assert!(used.iter().sum::<usize>() <= max, "{used:?} of {max}");
        }
    }
}

#[test]
fn stored_data_above_a_share_takes_no_reserve() {
    assert_eq!(fill(1_000, 2, 1_500), [1_500, 50]);
}
