//! The first user of a data directory.

use tanda_model::{
    NewUser, NewVhostPermissions, PasswordChange, PasswordHash, UserTable, VhostPermissions,
    admin::admin_call,
};

use crate::{client::LocalClient, config::DefaultUser, credentials::password};

/// Creates the first user, once per data directory. Returns false if the user cannot be stored.
pub async fn seed(
    client: &LocalClient,
    users: &UserTable,
    configured: Option<&DefaultUser>,
) -> bool {
    if let Some(user) = configured.filter(|it| it.is_skipped) {
        return users.is_seeded() || skip(client, user).await.is_some();
    }
    if users.is_seeded() {
        if configured.is_some() {
            tracing::info!(
                "RABBITMQ_DEFAULT_USER, _PASS and _VHOST are not applied, because the data \
                 directory already has users; change users with `tanda user`"
            );
        }
        return true;
    }
    let user = configured.cloned().unwrap_or_default();
    let is_stored = create(client, &user).await.is_some();
    if is_stored && configured.is_some() {
        tracing::info!(
            user = user.name,
            vhost = user.vhost,
            "created the default user"
        );
    }
    is_stored
}

/// Records that the data directory has no first user. The other nodes of a cluster wait for that.
async fn skip(client: &LocalClient, user: &DefaultUser) -> Option<()> {
    let name = user.vhost.clone();
    let created = client.ask(admin_call::CreateVhost { name }).await;
    created.ok()?.ok()?;
    let new = NewUser {
        name: String::new(),
        password: PasswordChange::Keep,
        tags: None,
    };
    let seeded = client.ask(admin_call::SeedUser { new }).await;
    seeded.ok()?.ok().map(drop)
}

async fn create(client: &LocalClient, user: &DefaultUser) -> Option<()> {
    let hash = password::hash(user.password.as_bytes())?;
    let new = || NewUser {
        name: user.name.clone(),
        password: PasswordChange::Set(PasswordHash::new(&hash)),
        tags: Some(vec!["administrator".to_owned()]),
    };
    if user.vhost != "/" {
        let name = user.vhost.clone();
        let created = client.ask(admin_call::CreateVhost { name }).await;
        created.ok()?.ok()?;
        let put = client.ask(admin_call::PutUser { new: new() }).await;
        put.ok()?.ok()?;
        let new = NewVhostPermissions {
            user: user.name.clone(),
            vhost: user.vhost.clone(),
            permissions: VhostPermissions {
                configure: ".*".into(),
                write: ".*".into(),
                read: ".*".into(),
            },
        };
        let set = client.ask(admin_call::SetPermissions { new }).await;
        set.ok()?.ok()?;
    }
    // This marks the directory as seeded, so it comes last: after a crash, every step is repeated.
    // It creates the user, with all permissions on `/`, only if the user does not exist.
    let seeded = client.ask(admin_call::SeedUser { new: new() }).await;
    seeded.ok()?.ok().map(drop)
}
