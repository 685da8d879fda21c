//! The routing index of a topic exchange's watches.

pub(crate) use tanda_routing::{WatchId, WatchIndex, WatchMatch};
