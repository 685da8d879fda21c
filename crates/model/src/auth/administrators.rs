//! The logins that can manage users and API keys, of which a broker keeps at least one.

use serde::{Deserialize, Serialize};

use crate::{ApiKey, ApiKeyId, ApiKeyTable, Millis, User, UserTable};

/// The tag that allows a user everything.
pub const ADMINISTRATOR: &str = "administrator";

/// The administrators and superadmin keys that can log in at one time.
#[derive(Clone, Copy, Debug)]
pub struct Administrators<'a> {
    /// All users.
    pub users: &'a UserTable,
    /// All API keys.
    pub keys: &'a ApiKeyTable,
    /// The wall clock's time, for the expiry of keys.
    pub now: Millis,
}

impl Administrators<'_> {
    /// Why a request is refused that would leave none.
    pub const NONE_LEFT: &'static str =
        "this would leave neither an administrator who can log in nor a superadmin key";
    /// What to do about [`Self::NONE_LEFT`].
    pub const HINT: &'static str = "first run `tanda user create NAME --tag administrator` or \
        `tanda key create NAME --superadmin`";

    /// Whether one of the selected users must stay, and keep its tags. That can also be a guest
    /// without the tag, because its deletion ends the access without a login.
    pub fn depend_on_users(self, is_selected: impl Fn(&User) -> bool) -> bool {
        let mut selected = self.users.iter().filter(|it| is_selected(it));
        selected.any(|it| self.counts(it) || it.is_initial_guest())
            && !self.remain_without_users(is_selected)
    }

    /// Whether a key must stay.
    #[must_use]
    pub fn depend_on_key(self, id: ApiKeyId) -> bool {
        self.superadmin_keys().map(|it| it.id).eq([id]) && !self.has_user(|_| false)
    }

    /// Whether there is one besides the selected users.
    pub fn remain_without_users(self, is_selected: impl Fn(&User) -> bool) -> bool {
        self.superadmin_keys().next().is_some() || self.has_user(is_selected)
    }

    fn superadmin_keys(&self) -> impl Iterator<Item = &ApiKey> {
        let all = self.keys.iter().map(|it| &**it);
        all.filter(|it| it.is_superadmin && !it.is_expired(self.now))
    }

    fn has_user(self, is_excluded: impl Fn(&User) -> bool) -> bool {
        self.users
            .iter()
            .any(|it| self.counts(it) && !is_excluded(it))
    }

    /// The HTTP API needs a password, and a bootstrap key disables guest's default one.
    fn counts(self, user: &User) -> bool {
        let is_disabled = self.keys.was_bootstrapped() && user.is_unchanged_guest();
        user.has_tag(ADMINISTRATOR) && user.password.is_some() && !is_disabled
    }
}

/// The outcome of deleting a user or revoking an API key. Between nodes, the first two variants are
/// those of a `Result`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removal<T = ()> {
    /// It is removed.
    #[serde(rename = "Ok")]
    Done(T),
    /// It does not exist.
    #[serde(rename = "Err")]
    NotFound,
    /// The [`Administrators`] depend on it.
    LastAdministrator,
}
