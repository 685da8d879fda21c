//! `tanda check-config`.

use std::{
    io::{self, Write},
    process::ExitCode,
};

use tanda_server::config::{Config, Loaded};

use crate::{
    args::config_args::ConfigArgs,
    text::{note, note_lines},
};

pub(crate) fn run(args: &ConfigArgs) -> ExitCode {
    let loaded = match args.load() {
        Ok(loaded) => loaded,
        Err(error) => {
            note_lines(error);
            return ExitCode::FAILURE;
        }
    };
    for warning in &loaded.warnings {
        note(format_args!("warning: {warning}"));
    }
    match tanda_server::check_tls_files(&loaded.config) {
        Ok(warnings) => {
            for warning in warnings {
                note(format_args!("warning: {warning}"));
            }
        }
        Err(error) => {
            note_lines(error);
            return ExitCode::FAILURE;
        }
    }
    if let Err(problem) = tanda_server::TokenVerifier::load(&loaded.config) {
        note(problem);
        return ExitCode::FAILURE;
    }
    if !definitions_are_valid(&loaded.config) {
        return ExitCode::FAILURE;
    }
    match print(&loaded) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            note(format_args!("cannot write to standard output: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// Prints the problems that startup would report in the definitions file.
fn definitions_are_valid(config: &Config) -> bool {
    let check = match tanda_server::check_definitions(config) {
        Ok(check) => check,
        Err(problem) => {
            note(problem);
            return false;
        }
    };
    for skipped in &check.skipped {
        note(format_args!("warning: load_definitions: {skipped}"));
    }
    for refused in &check.refused {
        note(format_args!("load_definitions: refused: {refused}"));
    }
    check.refused.is_empty()
}

/// One line per option: key, value, source.
fn print(loaded: &Loaded) -> io::Result<()> {
    let mut out = io::stdout().lock();
    for (key, text, source) in &loaded.origins {
        writeln!(out, "{key} = {text:?}  # {source}")?;
    }
    for user in &loaded.config.users {
        writeln!(out, "[[users]] {:?}", user.name)?;
    }
    out.flush()
}
