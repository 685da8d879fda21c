//! `[[users]]` in the configuration file: users that the start creates or updates.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc};

use tanda_model::{NewVhostPermissions, PasswordHash, VhostPermissions};
use toml::{Table, Value};

use crate::credentials::{Pattern, PatternOf, normalize_tag, password};

/// A user from the configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfiguredUser {
    /// The user name.
    pub name: String,
    /// The user's password.
    pub password: ConfiguredPassword,
    /// The user's tags.
    pub tags: Vec<String>,
    /// The user's permissions in each virtual host.
    pub permissions: Vec<NewVhostPermissions>,
}

/// The password of a configured user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfiguredPassword {
    /// No password login; the user may still log in with a certificate.
    None,
    /// A password hash.
    Hash(PasswordHash),
    /// A file with the password, read at every start.
    File(PathBuf),
}

/// Parses `[[users]]`. Errors are added to `problems` and contain no secrets.
pub(super) fn read(value: Value, problems: &mut Vec<String>) -> Vec<ConfiguredUser> {
    let Value::Array(items) = value else {
        problems.push("users: expected tables, each beginning with [[users]]".to_owned());
        return Vec::new();
    };
    let mut names = BTreeSet::new();
    let mut users = Vec::new();
    for (number, item) in (1..).zip(items) {
        let Value::Table(table) = item else {
            problems.push(format!("users: entry {number} is not a table"));
            continue;
        };
        let name = table.get("name").and_then(Value::as_str);
        let of = name.map_or_else(
            || format!("[[users]] number {number}"),
            |name| format!("[[users]] {name:?}"),
        );
        match user(table) {
            Ok(user) if names.insert(user.name.clone()) => users.push(user),
            Ok(_) => problems.push(format!("{of} is defined twice")),
            Err(problem) => problems.push(format!("{of}: {problem}")),
        }
    }
    users
}

fn user(mut table: Table) -> Result<ConfiguredUser, String> {
    let name = text(&mut table, "name")?.ok_or("it has no name")?;
    if name.is_empty() || name.len() > 255 || name.chars().any(char::is_control) {
        return Err("a name must be 1 to 255 bytes without control characters".to_owned());
    }
    let password = password_of(&mut table)?;
    let tags = match table.remove("tags") {
        None => Vec::new(),
        Some(Value::Array(tags)) => {
            let tags = tags.iter().map(|tag| tag.as_str().map(str::to_owned));
            let tags: Option<Vec<_>> = tags.collect();
            tags.ok_or("tags: expected an array of strings")?
        }
        Some(Value::String(tags)) => tanda_text::split_list(&tags).map(str::to_owned).collect(),
        Some(_) => return Err("tags: expected an array of strings".to_owned()),
    };
    let permissions = match table.remove("permissions") {
        None => Vec::new(),
        Some(Value::Array(items)) => {
            let all = items.into_iter().map(|item| permissions(&name, item));
            all.collect::<Result<_, _>>()?
        }
        Some(_) => {
            let problem = "permissions: expected tables, each beginning with [[users.permissions]]";
            return Err(problem.to_owned());
        }
    };
    reject_unknown_keys(&table)?;
    Ok(ConfiguredUser {
        name,
        password,
        tags: tags.iter().map(|tag| normalize_tag(tag).into()).collect(),
        permissions,
    })
}

fn password_of(table: &mut Table) -> Result<ConfiguredPassword, String> {
    if table.contains_key("password") {
        let problem = "a plain password is not allowed here: set password_hash, as `tanda \
             definitions export` prints it, or password_file";
        return Err(problem.to_owned());
    }
    let hash = text(table, "password_hash")?;
    let file = text(table, "password_file")?;
    let algorithm = text(table, "hashing_algorithm")?;
    match (hash, file) {
        (Some(_), Some(_)) => {
            Err("password_hash and password_file are both set: remove one".to_owned())
        }
        (Some(hash), None) => {
            let guessed = password::detect_algorithm(&hash);
            let algorithm = algorithm.as_deref().unwrap_or(guessed);
            let hash = password::import(algorithm, &hash)?;
            Ok(ConfiguredPassword::Hash(PasswordHash::new(&hash)))
        }
        (None, _) if algorithm.is_some() => {
            Err("hashing_algorithm is set, and password_hash is not".to_owned())
        }
        (None, Some(file)) if file.is_empty() => Err("password_file is empty".to_owned()),
        (None, Some(file)) => Ok(ConfiguredPassword::File(PathBuf::from(file))),
        (None, None) => Ok(ConfiguredPassword::None),
    }
}

fn permissions(user: &str, item: Value) -> Result<NewVhostPermissions, String> {
    let Value::Table(mut table) = item else {
        return Err("permissions: expected tables".to_owned());
    };
    let vhost = text(&mut table, "vhost")?.unwrap_or_else(|| "/".to_owned());
    let of = |problem: String| format!("permissions in {vhost:?}: {problem}");
    let mut pattern = |key: &str| -> Result<Arc<str>, String> {
        let text = text(&mut table, key).map_err(of)?;
        let text = text.ok_or_else(|| of(format!("{key} is missing; \"\" allows nothing")))?;
        Pattern::check(&text, PatternOf::Names)
            .map_err(|problem| of(format!("{key}: {problem}")))?;
        Ok(text.into())
    };
    let permissions = VhostPermissions {
        configure: pattern("configure")?,
        write: pattern("write")?,
        read: pattern("read")?,
    };
    reject_unknown_keys(&table).map_err(of)?;
    Ok(NewVhostPermissions {
        user: user.to_owned(),
        vhost,
        permissions,
    })
}

fn text(table: &mut Table, key: &str) -> Result<Option<String>, String> {
    match table.remove(key) {
        None => Ok(None),
        Some(Value::String(text)) => Ok(Some(text)),
        // Do not print the value: it may be a secret.
        Some(_) => Err(format!("{key}: expected a string")),
    }
}

fn reject_unknown_keys(table: &Table) -> Result<(), String> {
    match table.keys().next() {
        None => Ok(()),
        Some(key) => Err(format!("unknown key `{key}`")),
    }
}
