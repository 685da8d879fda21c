//! The packets between members, and what a member knows about its peers and their links.

pub(crate) mod link_faults;
pub(crate) mod packet;
pub(crate) mod peers;
pub(crate) mod relay;
#[cfg(test)]
mod released_packets;
mod skew;
pub(crate) mod timings;
