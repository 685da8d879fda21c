//! Metric families in the text format of Prometheus.

pub(crate) mod counter_history;
pub(crate) mod families;
