//! Amaquet's part of the connection task ([`crate::driver`]): cancellation, event routing and
//! resubscription.

pub(super) mod protocol;
pub(super) mod shared;
pub(super) mod subscriber;

#[cfg(test)]
mod tests;
