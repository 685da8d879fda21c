//! The `load_definitions` file: loaded at every start, and checked by `check-config`.

use std::{fs, path::Path};

use tanda_model::{NewUser, PasswordChange, admin::admin_call};
use tanda_runtime::{
    client::LocalClient, config::Config, credentials::GUEST, logging::STARTUP_TARGET,
};

use super::{Broker, Definitions, Refusal, dry_run::DryRun, load, read, target::unanswered};

/// What startup would report about the definitions file.
#[derive(Debug, Default)]
pub struct DefinitionsCheck {
    /// Entries that would fail, each with the reason.
    pub refused: Vec<String>,
    /// Entries and settings that would be left out or change their virtual host.
    pub skipped: Vec<String>,
}

/// Imports the file that `load_definitions` names into a broker in memory. The data directory is
/// not opened, so a conflict with an object in it is not found.
///
/// # Errors
/// Why the file would keep the broker from starting.
pub fn check_definitions(config: &Config) -> Result<DefinitionsCheck, String> {
    let Some(path) = &config.load_definitions else {
        return Ok(DefinitionsCheck::default());
    };
    let definitions = read_file(path).map_err(|problem| {
        let path = path.display();
        format!("cannot load {path} (load_definitions): {problem}")
    })?;
    let mut dry_run = DryRun::of(config)?;
    dry_run.is_incomplete = fs::read_dir(&config.data_dir).is_ok_and(|mut it| it.next().is_some());
    let first = config.default_user.clone().unwrap_or_default();
    if !first.is_skipped {
        dry_run.add_user(&first.name);
    }
    dry_run.add_vhost(&first.vhost);
    dry_run.add_vhost(&config.fila_vhost);
    for user in &config.users {
        dry_run.add_user(&user.name);
        for permissions in &user.permissions {
            dry_run.add_vhost(&permissions.vhost);
        }
    }
    let report = dry_run
        .load(definitions.for_broker(config))
        .map_err(unanswered)?;
    Ok(DefinitionsCheck {
        refused: report.refused.lines(),
        skipped: [report.skipped.lines(), report.vhost_changes].concat(),
    })
}

/// Imports a file and logs every entry that is not imported.
///
/// # Errors
/// When the file is not a definitions document, a failed entry leaves access in force that the
/// file meant to replace, or the broker does not answer.
pub async fn load_file(path: &Path, config: &Config, broker: Broker<'_>) -> Result<(), String> {
    // No client is served yet, so blocking on the disk delays no client.
    let definitions = read_file(path)?.for_broker(config);
    let replaced = replaced_user(&definitions, config);
    let report = load(definitions, broker).await.map_err(unanswered)?;
    for change in &report.vhost_changes {
        tracing::warn!("load_definitions: {change}");
    }
    for skipped in report.skipped.lines() {
        tracing::warn!("load_definitions: skipped: {skipped}");
    }
    for refused in report.refused.lines() {
        tracing::error!("load_definitions: refused: {refused}");
    }
    if report.stale_access.count() > 0 {
        let (stale, refused) = (report.stale_access.lines(), report.refused.lines());
        let (stale, refused) = (stale.join("; "), refused.join("; "));
        return Err(format!("{stale}; correct the refused entries: {refused}"));
    }
    if let Some(name) = replaced {
        disable_user(name, broker).await?;
    }
    let (skipped, refused) = (report.skipped.count(), report.refused.count());
    tracing::info!(file = %path.display(), skipped, refused, "loaded the definitions");
    Ok(())
}

/// If definitions replace the default user, and they or `[[users]]` have guest, creates that user
/// before any other. The data directory then never lacks guest, which would turn authentication on.
///
/// # Errors
/// When the file is not a definitions document, or the broker does not store the user.
pub async fn create_defined_guest(config: &Config, client: &LocalClient) -> Result<(), String> {
    let is_replaced = config.default_user.as_ref().is_some_and(|it| it.is_skipped);
    let Some(path) = config.load_definitions.as_ref().filter(|_| is_replaced) else {
        return Ok(());
    };
    if !has_user(&read_file(path)?, config, GUEST) {
        return Ok(());
    }
    remove_password(GUEST, client).await
}

/// The default user, if the definitions take its place and neither they nor `[[users]]` have it.
fn replaced_user<'a>(definitions: &Definitions, config: &'a Config) -> Option<&'a str> {
    let first = config.default_user.as_ref().filter(|it| it.is_skipped)?;
    (!has_user(definitions, config, &first.name)).then_some(&first.name)
}

fn has_user(definitions: &Definitions, config: &Config, name: &str) -> bool {
    let mut defined = definitions.users.iter();
    defined.any(|it| it.value.new.name == name) || config.users.iter().any(|it| it.name == name)
}

/// Removes the password of a default user that an earlier start has created, and RabbitMQ would
/// not have. Its permissions stay, for an operator who wants it back.
async fn disable_user(name: &str, broker: Broker<'_>) -> Result<(), String> {
    let stored = broker.authenticator.newest().users;
    if stored.is_empty() {
        tracing::warn!(
            target: STARTUP_TARGET,
            "no user exists, because the definitions have none and replace the default user, as \
             in RabbitMQ; add a user to them, or start on a new data directory with the file in \
             TANDA_LOAD_DEFINITIONS"
        );
    }
    if stored.find(name).is_none_or(|it| it.password.is_none()) {
        return Ok(());
    }
    remove_password(name, broker.client).await?;
    tracing::warn!(
        target: STARTUP_TARGET,
        "removed the password of the default user {name:?}, because the definitions replace that \
         user, as in RabbitMQ; add it to them if it must log in"
    );
    Ok(())
}

/// Creates the user if it is missing.
async fn remove_password(name: &str, client: &LocalClient) -> Result<(), String> {
    let new = NewUser {
        name: name.to_owned(),
        password: PasswordChange::Remove,
        tags: None,
    };
    let reply = client.ask(admin_call::PutUser { new }).await;
    reply.map_err(unanswered)?.map(drop).map_err(|error| {
        let (Refusal::Missing(reason) | Refusal::Invalid(reason)) = error.into();
        format!("cannot store the user {name:?} without a password: {reason}")
    })
}

fn read_file(path: &Path) -> Result<Definitions, String> {
    if path.is_dir() {
        let problem = "it is a directory, and Tanda loads one file; merge the directory's files. \
                       If you have mounted a file there, check that the host has it";
        return Err(problem.to_owned());
    }
    let mut definitions = read(&fs::read(path).map_err(|error| error.to_string())?, None)?;
    definitions.origin.is_startup = true;
    Ok(definitions)
}
