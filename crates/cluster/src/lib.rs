//! Replication and membership.
