//! Enforces the quotas on connections, channels and the publish rate.
//!
//! All connections share one [`Ledger`], which has the limits and counts the use. Each session
//! holds its share in an `Admission`, which returns it when dropped, so no count can leak.

mod admission;
mod bucket;
mod ledger;
#[cfg(test)]
mod tests;

pub(crate) use admission::{Admission, Pace};
pub use ledger::{Allowance, Ledger, RateRefusal};
