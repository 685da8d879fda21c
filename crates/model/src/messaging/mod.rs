//! Requests that publish, receive and settle messages.

pub mod publish;
pub mod resume;
pub mod settle;
pub mod subscribe;
pub mod watch;
