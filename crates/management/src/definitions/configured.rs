//! Creates the users and the virtual host named in the configuration.

use std::path::Path;

use tanda_model::{NewUser, PasswordChange, VhostId, admin::admin_call};
use tanda_runtime::{
    client::LocalClient,
    config::{ConfiguredPassword, ConfiguredUser},
    credentials::password,
    storage::secret_file,
};

use super::{Broker, Definitions, Item, MetadataChange, ReadUser, load, target::unanswered};

/// Creates a virtual host if it does not exist.
///
/// # Errors
/// If the broker rejects it.
pub async fn ensure_vhost(name: &str, client: &LocalClient) -> Result<VhostId, String> {
    let name = || name.to_owned();
    let made = client.ask(admin_call::CreateVhost { name: name() }).await;
    if let Ok(Err(refusal)) = made {
        return Err(refusal.text);
    }
    let opened = client.ask(admin_call::OpenVhost { name: name() }).await;
    opened.map_err(unanswered)?.map_err(|refusal| refusal.text)
}

/// Creates missing users and their missing permissions. Existing ones are left unchanged, so that a
/// restart does not undo later changes.
///
/// # Errors
/// If a password file is unreadable, or the broker rejects an entry.
pub async fn ensure_users(users: &[ConfiguredUser], broker: Broker<'_>) -> Result<(), String> {
    let mut definitions = Definitions::default();
    let newest = broker.authenticator.newest().users;
    for user in users {
        let known = newest.find(&user.name);
        if known.is_none() {
            let (label, value) = (format!("user {:?}", user.name), new_user(user)?);
            definitions.users.push(Item { label, value });
        }
        let absent = user.permissions.iter().filter(|it| {
            let has = known.is_some_and(|known| known.permissions.contains_key(&*it.vhost));
            !has
        });
        for permissions in absent {
            let label = format!(
                "user {:?} in virtual host {:?}",
                user.name, permissions.vhost
            );
            definitions.vhosts.push(Item {
                label: label.clone(),
                value: (permissions.vhost.clone(), MetadataChange::default()),
            });
            let value = permissions.clone();
            definitions.permissions.push(Item { label, value });
        }
    }
    for user in &definitions.users {
        tracing::info!(
            user = user.value.new.name,
            "creating a user from the configuration"
        );
    }
    let report = load(definitions, broker).await.map_err(unanswered)?;
    if report.refused.count() == 0 {
        return Ok(());
    }
    Err(report.refused.lines().join("; "))
}

fn new_user(user: &ConfiguredUser) -> Result<ReadUser, String> {
    let (change, text) = match &user.password {
        ConfiguredPassword::None => (PasswordChange::Remove, None),
        ConfiguredPassword::Hash(hash) => (PasswordChange::Set(hash.clone()), None),
        ConfiguredPassword::File(path) => {
            let text = password_in(path);
            let text = text.map_err(|problem| {
                let path = path.display();
                format!("user {:?}: password_file {path}: {problem}", user.name)
            })?;
            (PasswordChange::Keep, Some(text))
        }
    };
    Ok(ReadUser {
        new: NewUser {
            name: user.name.clone(),
            password: change,
            tags: Some(user.tags.clone()),
        },
        password: text,
    })
}

/// Blocking on the disk is fine here: no client is being served yet.
fn password_in(path: &Path) -> Result<String, String> {
    let text = tanda_text::read_file(path).map_err(|error| error.to_string())?;
    secret_file::warn_if_exposed(path, "a user's password file")
        .map_err(|error| error.to_string())?;
    let text = text.trim_end_matches(['\r', '\n']);
    let max = password::PASSWORD_BYTES_MAX;
    if text.is_empty() || text.len() > max {
        return Err(format!(
            "a password must be 1 to {max} bytes, not {}",
            text.len()
        ));
    }
    Ok(text.to_owned())
}
