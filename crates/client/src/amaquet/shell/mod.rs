//! Amaquet's part of the connection task ([`crate::driver`]): cancellation, event routing and
//! resubscription.

mod client_state;
pub(super) mod protocol;
pub(super) mod subscriber;

#[cfg(test)]
mod tests;
