//! An administrator or a superadmin key always remains.

use tanda_model::{
    ApiKeyHash, Millis, NewApiKey, NewUser, PasswordChange, PasswordHash, PutUserError, Removal,
    admin::admin_call,
};

use crate::scenarios::broker::Broker;
use crate::scenarios::declared::broker;

const TAGS: &[&str] = &["administrator"];

fn user(name: &str, tags: &[&str]) -> NewUser {
    NewUser {
        name: name.to_owned(),
        password: PasswordChange::Set(PasswordHash::new("$1")),
        tags: Some(tags.iter().map(|it| (*it).to_owned()).collect()),
    }
}

pub(super) fn put_user(b: &mut Broker, name: &str, tags: &[&str]) -> Result<bool, PutUserError> {
    let new = user(name, tags);
    b.call(admin_call::PutUser { new })
}

pub(super) fn create_superadmin_key(
    b: &mut Broker,
    name: &str,
    expires_at: Option<Millis>,
) -> String {
    let new = NewApiKey {
        name: name.to_owned(),
        expires_at,
        is_superadmin: true,
        hash: ApiKeyHash::of(name.as_bytes()),
    };
    b.call(admin_call::CreateApiKey { new })
        .unwrap()
        .id
        .to_string()
}

fn with_guest(tags: &[&str]) -> Broker {
    let mut b = broker();
    let new = user("guest", tags);
    b.call(admin_call::SeedUser { new }).unwrap();
    b
}

fn delete(b: &mut Broker, name: &str) -> Removal {
    b.call(admin_call::DeleteUser { name: name.into() })
}

fn revokes(b: &mut Broker, id: &str) -> bool {
    let outcome = b.call(admin_call::RevokeApiKey { id: id.into() });
    assert_ne!(outcome, Removal::NotFound);
    outcome != Removal::LastAdministrator
}

#[test]
fn the_last_administrator_is_neither_deleted_nor_untagged() {
    let mut b = with_guest(TAGS);
    put_user(&mut b, "anna", TAGS).unwrap();
    assert_eq!(delete(&mut b, "guest"), Removal::Done(()));
    assert_eq!(delete(&mut b, "anna"), Removal::LastAdministrator);
    let untagged = put_user(&mut b, "anna", &["monitoring"]);
    assert!(matches!(untagged, Err(PutUserError::Invalid { .. })));
    put_user(&mut b, "anna", &["monitoring", "administrator"]).unwrap();
    let key = create_superadmin_key(&mut b, "root", None);
    put_user(&mut b, "anna", &[]).unwrap();
    assert!(!revokes(&mut b, &key));
    create_superadmin_key(&mut b, "next", None);
    assert!(revokes(&mut b, &key));
}

#[test]
fn logins_that_cannot_be_used_do_not_count() {
    let mut b = with_guest(TAGS);
    let expired = create_superadmin_key(&mut b, "expired", Some(Millis(1)));
    let new = NewUser {
        password: PasswordChange::Remove,
        ..user("certificate", TAGS)
    };
    b.call(admin_call::PutUser { new }).unwrap();
    assert_eq!(delete(&mut b, "guest"), Removal::LastAdministrator);
    assert!(revokes(&mut b, &expired));
    let hash = ApiKeyHash::of(b"bootstrap");
    b.call(admin_call::Bootstrap { hash }).unwrap();
    assert!(!revokes(&mut b, "k2"), "it has disabled guest's password");
    let new = NewUser {
        password: PasswordChange::Set(PasswordHash::new("$2")),
        ..user("guest", TAGS)
    };
    b.call(admin_call::PutUser { new }).unwrap();
    assert!(revokes(&mut b, "k2"));
}

#[test]
fn without_an_administrator_guest_stays_but_other_users_can_go() {
    let mut b = with_guest(&[]);
    put_user(&mut b, "anna", &[]).unwrap();
    assert_eq!(delete(&mut b, "anna"), Removal::Done(()));
    assert_eq!(delete(&mut b, "guest"), Removal::LastAdministrator);
}

#[test]
fn no_refusal_is_sent_before_the_cluster_is_finalized() {
    let mut b = with_guest(TAGS);
    b.h.engine.conditions().set_cluster_version(6);
    assert_eq!(delete(&mut b, "guest"), Removal::Done(()));
}
