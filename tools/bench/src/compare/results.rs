//! The measured values, and the file that keeps them.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::broker::Broker;
use super::workload::{Quantity, Section, Workload};
use crate::error::BenchError;
use crate::report::median;

/// For each broker and run, one value per row of a workload.
pub(super) type Runs = BTreeMap<Broker, Vec<Vec<f64>>>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Results {
    pub(super) machine: String,
    #[serde(default)]
    pub(super) method: String,
    pub(super) versions: BTreeMap<Broker, String>,
    pub(super) workloads: BTreeMap<String, Runs>,
}

/// The medians of one row of a table.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) workload: String,
    pub(super) title: &'static str,
    pub(super) quantity: Quantity,
    pub(super) values: BTreeMap<Broker, f64>,
}

impl Results {
    /// Returns no results if the file does not exist.
    pub(super) fn load(path: &Path) -> Result<Self, BenchError> {
        match fs::read(path).and_then(|it| Ok(serde_json::from_slice(&it)?)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            loaded => loaded.map_err(|error| {
                let path = path.display();
                BenchError::Usage(format!(
                    "cannot read the results in {path}: {error}; name a new file"
                ))
            }),
        }
    }

    pub(super) fn save(&self, path: &Path) -> Result<(), BenchError> {
        let json = serde_json::to_vec_pretty(self).map_err(io::Error::from);
        json.and_then(|it| fs::write(path, it))
            .map_err(BenchError::io("writing the results"))
    }

    /// Refuses to mix methods, because the page states only one.
    pub(super) fn set_method(&mut self, method: String) -> Result<(), BenchError> {
        if method != self.method && !self.workloads.is_empty() {
            return Err(BenchError::Usage(format!(
                "the saved results have another method, {:?}; use its options or a new --json file",
                self.method
            )));
        }
        self.method = method;
        Ok(())
    }

    /// Whether a workload has been measured on all of its brokers.
    pub(super) fn has(&self, name: &str, workload: &Workload) -> bool {
        let runs = self.workloads.get(name);
        runs.is_some_and(|runs| workload.brokers.iter().all(|it| runs.contains_key(it)))
    }

    /// Whether any workload of the section has been measured.
    pub(super) fn covers(&self, section: &Section) -> bool {
        section.named().any(|it| self.workloads.contains_key(&it.0))
    }

    /// The rows of the workloads that have been measured.
    pub(super) fn rows(&self, section: &Section) -> Vec<Row> {
        let mut rows = Vec::new();
        for (name, workload) in section.named() {
            let Some(runs) = self.workloads.get(&name) else {
                continue;
            };
            for (index, title) in workload.rows.iter().enumerate() {
                let values = runs.iter().filter_map(|(broker, runs)| {
                    let values: Vec<_> = runs
                        .iter()
                        .filter_map(|it| it.get(index).copied())
                        .collect();
                    Some((*broker, median(&values)?))
                });
                rows.push(Row {
                    workload: name.clone(),
                    title,
                    quantity: workload.quantity(index),
                    values: values.collect(),
                });
            }
        }
        rows
    }
}

impl Row {
    pub(super) fn best(&self) -> Option<f64> {
        let values = self.values.values().copied();
        match self.quantity {
            Quantity::Rate => values.reduce(f64::max),
            Quantity::Cost => values.reduce(f64::min),
            Quantity::Share => None,
        }
    }
}

/// Formats a value with two significant digits, because runs differ by more than the third.
pub(super) fn rounded(value: f64) -> String {
    let value: f64 = format!("{value:.1e}").parse().unwrap_or(value);
    let mut text = value.to_string();
    let mut end = text.find('.').unwrap_or(text.len());
    while end > 3 {
        end -= 3;
        text.insert(end, ',');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_of_different_methods_are_not_mixed() {
        let mut results = Results::default();
        results.set_method("one".to_owned()).unwrap();
        results.workloads.insert("a".to_owned(), Runs::new());
        results.set_method("one".to_owned()).unwrap();
        results.set_method("two".to_owned()).unwrap_err();
    }

    #[test]
    fn values_have_two_significant_digits() {
        let values = [0.0, 0.0456, 1.26, 99.7, 123.0, 9_960.0, 1_234_567.0];
        let texts = ["0", "0.046", "1.3", "100", "120", "10,000", "1,200,000"];
        assert_eq!(values.map(rounded), texts);
    }
}
