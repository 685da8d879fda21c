//! Dead-lettering to an exchange, or with [`paired`] to an automatic dead-letter queue.
//!
//! The message stays in its queue, outside every list, until it is routed later in the same step or
//! pass. Its history is then added to its headers, and one atomic step stores it as a new message
//! in the target queues and removes it from the source. Nothing is logged before that, so after a
//! crash it is still in the source queue and is dead-lettered again.
//!
//! A message that cannot be read or stored waits for a retry. With `x-dead-letter-strategy:
//! at-least-once`, so does one that is unroutable or rejected by a target; its state is logged so
//! that a restart does not redeliver it.

pub(crate) mod address;
pub(crate) mod departures;
mod paired;
pub(crate) mod sender;
