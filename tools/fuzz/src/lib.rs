//! The fuzz targets and their seed inputs. A target takes bytes and panics if an invariant is
//! violated.
//!
//! `programs/` runs the targets under libFuzzer. This crate's tests replay the stored inputs and
//! small mutations of them without it (`docs/development/internals/fuzzing.md`).
//!
//! ```text
//!  corpus/, regressions/, seeds::all ──► tests/replay/ ────► targets
//!  libFuzzer (cargo fuzz) ────────────────────────────────► targets
//! ```
//!
//! Targets with steps read their input as a [`script::Script`], in which every byte value is valid,
//! so that any mutation is also a valid input.

pub mod amaquet_decode;
pub mod amaquet_published;
pub mod amaquet_session;
pub mod amqp_decode;
pub mod amqp_session;
mod answers;
pub mod config_load;
pub mod cron_rule;
mod damage;
mod driven;
pub mod engine_replay;
pub mod firemq_decode;
pub mod firemq_session;
pub mod frame_decode;
pub mod http_body;
pub mod link_input;
pub mod log_recovery;
pub mod member_packets;
pub mod mutate;
pub mod proxy_header;
mod random;
pub mod script;
pub mod script_run;
pub mod seeds;
pub mod session_input;
pub mod snapshot_open;

/// A fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name of the target and of its folders of inputs.
    pub name: &'static str,
    /// Runs one input. Panics if an invariant is violated.
    pub run: fn(&[u8]),
}

/// All targets.
pub const TARGETS: &[Target] = &[
    Target {
        name: "frame_decode",
        run: frame_decode::run,
    },
    Target {
        name: "amaquet_decode",
        run: amaquet_decode::run,
    },
    Target {
        name: "amqp_decode",
        run: amqp_decode::run,
    },
    Target {
        name: "amqp_session",
        run: amqp_session::run,
    },
    Target {
        name: "session_input",
        run: session_input::run,
    },
    Target {
        name: "log_recovery",
        run: log_recovery::run,
    },
    Target {
        name: "engine_replay",
        run: engine_replay::run,
    },
    Target {
        name: "snapshot_open",
        run: snapshot_open::run,
    },
    Target {
        name: "config_load",
        run: config_load::run,
    },
    Target {
        name: "script_run",
        run: script_run::run,
    },
    Target {
        name: "firemq_decode",
        run: firemq_decode::run,
    },
    Target {
        name: "firemq_session",
        run: firemq_session::run,
    },
    Target {
        name: "amaquet_session",
        run: amaquet_session::run,
    },
    Target {
        name: "amaquet_published",
        run: amaquet_published::run,
    },
    Target {
        name: "link_input",
        run: link_input::run,
    },
    Target {
        name: "proxy_header",
        run: proxy_header::run,
    },
    Target {
        name: "member_packets",
        run: member_packets::run,
    },
    Target {
        name: "cron_rule",
        run: cron_rule::run,
    },
    Target {
        name: "http_body",
        run: http_body::run,
    },
];
