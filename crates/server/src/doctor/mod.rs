//! Checks whether a host and a configuration suit a broker. It changes nothing, and can run
//! alongside a broker.

mod network;
mod storage;

use std::fmt;

use tanda_management::definitions::check_definitions;
use tanda_runtime::{
    config::{Config, Loaded},
    host::{open_files, platform},
    login::keys,
    settings::Host,
    storage::volume::Layout,
};

/// How serious a [`Diagnosis`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Nothing needs to change.
    Ok,
    /// The broker starts, but may be slow or unsafe.
    Warning,
    /// The broker does not start, or accepts no messages.
    Error,
}

/// The result of one check.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Diagnosis {
    /// A stable name, such as `disk_space`.
    pub check: &'static str,
    /// How serious the result is.
    pub level: Level,
    /// What was found, and what to do about a problem.
    pub text: String,
}

/// Runs all checks. Raises the process's limit of open files, as a starting broker does.
#[must_use]
pub fn diagnose(loaded: &Loaded) -> Vec<Diagnosis> {
    let mut report = Report::default();
    let mut config = loaded.config.clone();
    check_configuration(loaded, &mut report);
    let storage = storage::Storage::check(&config, &mut report);
    let layout = storage.as_ref().map(|it| it.layout);
    check_resources(&mut config, layout, &mut report);
    if let Some(storage) = &storage {
        storage.check_space(&config, &mut report);
    }
    let is_running = storage.is_some_and(|it| it.is_in_use);
    network::check(&config, is_running, &mut report);
    report.0
}

#[derive(Default)]
struct Report(Vec<Diagnosis>);

impl Report {
    fn add(&mut self, level: Level, check: &'static str, text: impl fmt::Display) {
        let text = text.to_string();
        self.0.push(Diagnosis { check, level, text });
    }

    /// Reports success, unless the check has already reported a problem.
    fn pass(&mut self, check: &'static str, text: impl fmt::Display) {
        if self.0.iter().all(|it| it.check != check) {
            self.add(Level::Ok, check, text);
        }
    }
}

fn check_configuration(loaded: &Loaded, report: &mut Report) {
    let config = &loaded.config;
    let (mut warnings, mut errors) = (loaded.warnings.clone(), Vec::new());
    match crate::check_tls_files(config) {
        Ok(found) => warnings.extend(found),
        Err(error) => errors.push(error.to_string()),
    }
    match check_definitions(config) {
        Ok(check) => {
            let skipped = check.skipped.iter();
            warnings.extend(skipped.map(|it| format!("load_definitions: {it}")));
            let refused = check.refused.iter();
            errors.extend(refused.map(|it| format!("load_definitions: refused: {it}")));
        }
        Err(problem) => errors.push(problem),
    }
    errors.extend(
        keys::bootstrap_secret(config)
            .err()
            .map(|it| it.to_string()),
    );
    errors.extend(tanda_runtime::cluster::secrets::read(config).err());
    for error in errors {
        report.add(Level::Error, "configuration", error);
    }
    for warning in warnings {
        report.add(Level::Warning, "configuration", warning);
    }
    report.pass(
        "configuration",
        "the options and the files that they name are valid",
    );
}

/// Fits `config` to the host, as startup does.
fn check_resources(config: &mut Config, layout: Option<Layout>, report: &mut Report) {
    open_files::raise_limit();
    let host = Host {
        memory_bytes: platform::memory_bytes(),
        open_files_max: open_files::limit(),
        layout: layout
            .unwrap_or_else(|| tanda_runtime::storage::volume::Volume::UNKNOWN.layout(None)),
    };
    match host.fit(config, &mut |it| report.add(Level::Warning, "limits", it)) {
        Ok(_) => {
            let (files, connections) = (host.open_files_max, config.limits_connections_max);
            let text = format!("{files} open files are enough for {connections} connections");
            report.pass("limits", text);
        }
        Err(problem) => report.add(Level::Error, "limits", problem),
    }
    let limit = config.memory_limit.0 >> 20;
    match host.memory_bytes.map(|bytes| bytes >> 20) {
        Some(available) if limit > available / 5 * 4 => {
            let text = format!(
                "memory.limit is {limit} MiB, but the process has only {available} MiB, so the \
                 system may kill the broker before it blocks publishers; lower memory.limit"
            );
            report.add(Level::Warning, "memory", text);
        }
        Some(available) => {
            report.pass(
                "memory",
                format!("memory.limit is {limit} of {available} MiB"),
            );
        }
        None if limit == 0 => {
            let text = "the host's memory is unknown, so there is no limit; set memory.limit";
            report.add(Level::Warning, "memory", text);
        }
        None => report.pass("memory", format!("memory.limit is {limit} MiB")),
    }
}
