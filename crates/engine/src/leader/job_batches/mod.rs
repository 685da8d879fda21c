//! Closes, cancels and finishes job batches, and sends their final jobs (ADR 45).

pub(crate) mod admin;
mod final_jobs;
pub(crate) mod runner;
mod storable;
