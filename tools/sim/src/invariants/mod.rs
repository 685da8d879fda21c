//! The invariants, one per file.
//!
//! A check reads the history and the latest observation. It uses no randomness and does not affect
//! the run.

pub(crate) mod acked_stays_gone;
pub(crate) mod amaquet;
pub(crate) mod amqp;
pub(crate) mod attempts;
pub(crate) mod authority;
pub(crate) mod batches;
pub(crate) mod bindings_apply;
pub(crate) mod bounded_memory;
pub(crate) mod commit_first;
pub(crate) mod costs;
pub(crate) mod credit;
pub(crate) mod damage_is_told;
pub(crate) mod dedup;
pub(crate) mod delivered_was_sent;
pub(crate) mod demand;
pub(crate) mod discards;
pub(crate) mod engine_clock;
pub(crate) mod erased;
pub(crate) mod fair_in_windows;
pub(crate) mod gone_peers;
pub(crate) mod handover;
pub(crate) mod jobs;
pub(crate) mod late_settlements;
pub(crate) mod leases;
pub(crate) mod linearizable;
pub(crate) mod log_shrinks;
pub(crate) mod not_early;
pub(crate) mod nothing_lost;
pub(crate) mod one_moment;
pub(crate) mod one_per_group;
pub(crate) mod one_place;
pub(crate) mod protocol;
pub(crate) mod purge_is_exact;
pub(crate) mod quotas;
pub(crate) mod receipts_end;
pub(crate) mod recovers;
pub(crate) mod replay_same;
pub(crate) mod replicas_equal;
pub(crate) mod scripted;
pub(crate) mod settings_last;
pub(crate) mod statistics;
pub(crate) mod throttles;
pub(crate) mod timing;
