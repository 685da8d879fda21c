//! The model's tests, in one binary so that they link once.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod api_key_hash;
mod content;
mod cost;
mod due_time;
mod error_pattern;
mod ids;
mod key_value;
mod meter;
mod name_set;
mod schedule;
mod share;
mod throttle;
mod x_death;
