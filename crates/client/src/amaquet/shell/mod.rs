//! The tokio side of the Amaquet client: request order, event routing and resubscription. The task
//! loop and reconnection are shared with Fila ([`crate::shell`]); protocol state is in
//! [`super::core`].

mod connection;
pub(super) mod handle;
pub(super) mod protocol;
pub(super) mod subscriptions;

#[cfg(test)]
mod tests;
