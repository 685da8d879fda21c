//! Applies the users and the virtual host of the configuration.

use std::path::Path;

use tanda_model::{
    Feature, NewUser, NewVhostPermissions, PasswordChange, User, UserTable, VhostId,
    admin::admin_call,
};
use tanda_runtime::{
    client::LocalClient,
    config::{ConfiguredPassword, ConfiguredUser},
    credentials::password,
    logging::STARTUP_TARGET,
    storage::secret_file,
};

use super::{
    Broker, Definitions, Item, MetadataChange, ReadUser,
    applied_users::AppliedUsers,
    load,
    target::{Target, unanswered},
};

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

/// The entries of `[[users]]`, with their passwords.
pub struct ConfiguredUsers(Vec<UserEntry>);

pub(super) struct UserEntry {
    pub(super) user: ReadUser,
    pub(super) permissions: Vec<NewVhostPermissions>,
}

impl ConfiguredUsers {
    /// Reads the password files.
    ///
    /// # Errors
    /// If one is unreadable or invalid.
    pub fn read(users: &[ConfiguredUser]) -> Result<Self, String> {
        let entries = users.iter().map(|it| {
            let (user, permissions) = (new_user(it)?, it.permissions.clone());
            Ok(UserEntry { user, permissions })
        });
        entries.collect::<Result<_, _>>().map(Self)
    }

    /// Applies the entries that have changed since this node last applied them, so that a restart
    /// undoes no change made through the API. `before` has the users from before this start.
    /// Returns false if the cluster version allows no record yet; see [`Self::record`].
    ///
    /// # Errors
    /// If the broker rejects an entry.
    pub async fn apply(&self, before: &UserTable, broker: Broker<'_>) -> Result<bool, String> {
        if !Feature::AppliedUsers.is_in(broker.client.cluster_version()) {
            return self.add_missing(broker).await.map(|()| false);
        }
        let applied = AppliedUsers::read(broker.client).await?;
        let record = applied.record_of(&self.0, broker).await?;
        if applied.is_empty() && before.is_seeded() {
            self.add_missing(broker).await?;
        } else {
            let entries = self.0.iter().zip(applied.compare(&record));
            let changed = entries.filter(|(_, is_applied)| !is_applied || !before.is_seeded());
            let changed: Vec<_> = changed.map(|it| it.0).collect();
            replace(&changed, broker).await?;
        }
        applied.store(&record, broker.client).await.map(|()| true)
    }

    /// Records the entries as applied.
    ///
    /// # Errors
    /// If the broker does not store the record.
    pub async fn record(&self, broker: Broker<'_>) -> Result<(), String> {
        let applied = AppliedUsers::read(broker.client).await?;
        let record = applied.record_of(&self.0, broker).await?;
        applied.store(&record, broker.client).await
    }

    /// Without a record, a stored user may be newer than its entry, so nothing is replaced.
    async fn add_missing(&self, broker: Broker<'_>) -> Result<(), String> {
        let mut definitions = Definitions::default();
        let stored = broker.authenticator.newest().users;
        for entry in &self.0 {
            let known = stored.find(&entry.user.new.name);
            match known {
                None => entry.add_user(&mut definitions),
                Some(known) => entry.warn_if_different(known, broker).await?,
            }
            let is_missing =
                |vhost: &str| known.is_none_or(|it| !it.permissions.contains_key(vhost));
            entry.add_permissions(&mut definitions, is_missing);
        }
        load_all(definitions, broker).await
    }
}

impl UserEntry {
    fn add_user(&self, definitions: &mut Definitions) {
        let name = &self.user.new.name;
        tracing::info!(user = name, "applying an entry of [[users]]");
        let (label, value) = (format!("user {name:?}"), self.user.clone());
        definitions.users.push(Item { label, value });
    }

    fn add_permissions(&self, definitions: &mut Definitions, in_vhost: impl Fn(&str) -> bool) {
        for it in self.permissions.iter().filter(|it| in_vhost(&it.vhost)) {
            let label = format!("user {:?} in virtual host {:?}", it.user, it.vhost);
            definitions.vhosts.push(Item {
                label: label.clone(),
                value: (it.vhost.clone(), MetadataChange::default()),
            });
            let value = it.clone();
            definitions.permissions.push(Item { label, value });
        }
    }

    async fn warn_if_different(&self, stored: &User, broker: Broker<'_>) -> Result<(), String> {
        let new = broker
            .prepare(self.user.clone())
            .await
            .map_err(unanswered)?;
        let has_password = match new.password {
            PasswordChange::Keep => true,
            PasswordChange::Remove => stored.password.is_none(),
            PasswordChange::Set(_) => false,
        };
        let tags = new.tags.iter().flatten().map(String::as_str);
        let has_permissions = stored.permissions.iter().all(|(vhost, allowed)| {
            let mut own = self.permissions.iter();
            own.any(|it| *it.vhost == **vhost && it.permissions == *allowed)
        });
        if !(has_password && has_permissions && tags.eq(stored.tags.iter().map(|it| &**it))) {
            tracing::warn!(
                target: STARTUP_TARGET,
                "the user {:?} differs from its entry in [[users]], and stays as it is, because it \
                 may have been changed through the API before the upgrade; if the entry is right, \
                 change the user with `tanda user` and `tanda permission`",
                new.name
            );
        }
        Ok(())
    }
}

/// Gives each user the password, the tags and only the permissions of its entry.
async fn replace(entries: &[&UserEntry], broker: Broker<'_>) -> Result<(), String> {
    let mut definitions = Definitions::default();
    for entry in entries {
        entry.add_user(&mut definitions);
        entry.add_permissions(&mut definitions, |_| true);
    }
    load_all(definitions, broker).await?;
    for entry in entries {
        let Some(stored) = broker.user(&entry.user.new.name) else {
            continue;
        };
        for vhost in stored.permissions.keys() {
            if entry.permissions.iter().all(|it| *it.vhost != **vhost) {
                let (user, vhost) = (stored.name.to_string(), vhost.to_string());
                let request = admin_call::ClearPermissions { user, vhost };
                // It fails only if the user or the virtual host is gone.
                drop(broker.client.ask(request).await.map_err(unanswered)?);
            }
        }
    }
    Ok(())
}

async fn load_all(definitions: Definitions, broker: Broker<'_>) -> Result<(), String> {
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
