//! Describes the objects that appear in the responses of several endpoints.

pub(crate) mod attention;
pub(crate) mod clients;
pub(crate) mod connection_names;
pub(crate) mod connection_selection;
pub(crate) mod consumers;
pub(crate) mod dead_letter_target;
pub(crate) mod job_batches;
pub(crate) mod nodes;
pub(crate) mod outcome;
pub(crate) mod overrides;
pub(crate) mod queue_json;
pub(crate) mod queue_lists;
pub(crate) mod queue_rows;
pub(crate) mod tenant_history;
pub(crate) mod tenant_scan;
pub(crate) mod throttles;
pub(crate) mod times;
