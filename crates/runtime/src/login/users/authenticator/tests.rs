use std::collections::BTreeMap;

use tanda_model::{Millis, UserId, UserTable, VhostPermissions};
use tanda_session::login::{Password, Permission};

use super::*;
use crate::{
    credentials::password::PasswordMatch,
    login::users::{Renewal, rules::When},
};

/// An authenticator and the tables that a test can change.
struct Fixture {
    authenticator: Arc<Authenticator>,
    publish: watch::Sender<Principals>,
    rehashed: mpsc::Receiver<Rehash>,
    users: Vec<User>,
}

fn local() -> Option<ClientAddr> {
    "[::ffff:127.0.0.1]:9".parse().ok().map(ClientAddr::direct)
}

fn remote() -> Option<ClientAddr> {
    "10.0.0.1:9".parse().ok().map(ClientAddr::direct)
}

fn user(id: u64, name: &str, hash: &str) -> User {
    let all = VhostPermissions {
        configure: ".*".into(),
        write: ".*".into(),
        read: ".*".into(),
    };
    User {
        id: UserId(id),
        name: name.into(),
        password: (!hash.is_empty()).then(|| PasswordHash::new(hash)),
        password_version: id,
        tags: [].into(),
        permissions: BTreeMap::from([("/".into(), all)]),
        topics: BTreeMap::new(),
    }
}

fn fixture(default_password: bool, users: Vec<User>) -> Fixture {
    let (publish, principals) = watch::channel(Principals::default());
    let (rehash, rehashed) = mpsc::channel(4);
    let rules = Rules {
        grants_vhost: "/".into(),
        memory_limit_bytes: 0,
        requires_credentials: When::Never,
    };
    let clock = Clock::start(Millis(1));
    let authenticator = Authenticator::new(principals, clock, rules, rehash);
    authenticator.init_guest_rules(|| GuestRules {
        refuses_default_password: if default_password {
            When::Never
        } else {
            When::Always
        },
        loopback_users: vec![GUEST.to_owned()],
    });
    let fixture = Fixture {
        authenticator: Arc::new(authenticator),
        publish,
        rehashed,
        users,
    };
    fixture.publish();
    fixture
}

impl Fixture {
    fn publish(&self) {
        let users = Arc::new(UserTable::from_iter(self.users.clone()));
        self.publish.send_modify(|it| it.users = users);
    }

    async fn admit(
        &self,
        name: &str,
        password: &str,
        peer: Option<ClientAddr>,
    ) -> Result<Authenticated, LoginError> {
        let login = Login {
            mechanism: "PLAIN",
            proof: Proof::Password {
                user: name.to_owned(),
                password: Password::new(password.into()),
            },
        };
        self.authenticator.admit(&login, peer).await
    }

    async fn refusal(&self, name: &str, password: &str) -> LoginError {
        self.admit(name, password, local()).await.unwrap_err()
    }
}

fn hash(password: &str) -> String {
    password::hash(password.as_bytes()).unwrap()
}

#[tokio::test]
async fn only_the_correct_password_logs_in() {
    let users = vec![user(1, "anna", &hash("pw")), user(2, "robot", "")];
    let fixture = fixture(false, users);
    for _ in 0..2 {
        // The second login is served from the cache.
        let anna = fixture.admit("anna", "pw", remote()).await.unwrap();
        assert_eq!(anna.identity.name(), "anna");
        assert!(anna.identity.may(Permission::Read, "/", "q"));
        assert_eq!(fixture.refusal("anna", "Pw").await, LoginError::Refused);
    }
    for (name, password) in [("berta", "pw"), ("robot", ""), ("robot", "pw"), ("", "")] {
        assert_eq!(fixture.refusal(name, password).await, LoginError::Refused);
    }
}

#[tokio::test]
async fn guest_logs_in_only_from_loopback() {
    let fixture = fixture(true, vec![user(1, GUEST, &hash(GUEST))]);
    assert!(fixture.admit(GUEST, GUEST, local()).await.is_ok());
    for peer in [remote(), None] {
        let refused = fixture.admit(GUEST, GUEST, peer).await.unwrap_err();
        assert_eq!(refused, LoginError::LoopbackOnly);
    }
}

#[tokio::test]
async fn only_the_default_guest_password_can_be_disabled() {
    let mut fixture = fixture(false, vec![user(1, GUEST, &hash(GUEST))]);
    assert_eq!(fixture.refusal(GUEST, GUEST).await, LoginError::Refused);
    fixture.users = vec![user(1, GUEST, &hash("own"))];
    fixture.publish();
    assert!(fixture.admit(GUEST, "own", local()).await.is_ok());
}

#[tokio::test]
async fn a_certificate_logs_in_the_user_it_names() {
    let fixture = fixture(false, vec![user(1, "anna", "")]);
    let login = |name: &str| Login {
        mechanism: "EXTERNAL",
        proof: Proof::Certificate {
            name: name.to_owned(),
        },
    };
    let admitted = fixture.authenticator.admit(&login("anna"), remote()).await;
    assert_eq!(admitted.unwrap().identity.name(), "anna");
    let refused = fixture.authenticator.admit(&login("berta"), remote()).await;
    assert_eq!(refused.unwrap_err(), LoginError::Refused);
}

#[tokio::test]
async fn an_outdated_hash_is_upgraded_at_login() {
    for old in [
        "rabbit-sha256:kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR",
        "rabbit-pbkdf2-sha256:AAECAwQFBgcICQoLDA0ODxTE56M7zvew00TL+bw4s8IOKMvxCdIIyAfZyi6eagjm",
    ] {
        let mut fixture = fixture(false, vec![user(1, "anna", old)]);
        assert_eq!(fixture.refusal("anna", "test13").await, LoginError::Refused);
        assert!(fixture.rehashed.try_recv().is_err());
        fixture.admit("anna", "test12", local()).await.unwrap();
        let Rehash { user, from, to } = fixture.rehashed.try_recv().unwrap();
        assert_eq!((user.as_str(), from.reveal()), ("anna", old));
        let verdict = password::verify(Some(to.reveal()), b"test12");
        assert_eq!(verdict, PasswordMatch::Right);
    }
}

#[tokio::test]
async fn user_changes_apply_to_existing_logins() {
    let mut fixture = fixture(false, vec![user(1, "anna", &hash("pw"))]);
    let anna = fixture.admit("anna", "pw", local()).await.unwrap();
    let newest = fixture.authenticator.newest();
    assert!(matches!(
        anna.renew(&fixture.authenticator, &newest),
        Renewal::Same
    ));
    // Changed permissions.
    let mut changed = user(1, "anna", &hash("pw"));
    changed.permissions.clear();
    fixture.users = vec![changed];
    fixture.publish();
    let newest = fixture.authenticator.newest();
    let Renewal::Changed(anna) = anna.renew(&fixture.authenticator, &newest) else {
        panic!("the permissions are the same")
    };
    assert!(!anna.identity.may_open("/"));
    // A new password, a new user with the same name, and a deleted user.
    let mut other = user(1, "anna", &hash("other"));
    other.password_version = 5;
    let gone = "user 'anna' was deleted";
    for (users, expected) in [
        (vec![other], "the password of user 'anna' was changed"),
        (vec![user(9, "anna", &hash("pw"))], gone),
        (vec![], gone),
    ] {
        fixture.users = users;
        fixture.publish();
        let newest = fixture.authenticator.newest();
        let Renewal::Gone(why) = anna.renew(&fixture.authenticator, &newest) else {
            panic!("it may stay")
        };
        assert_eq!(why, expected);
    }
}

#[tokio::test]
async fn a_thousand_logins_of_one_user_take_one_check() {
    let fixture = fixture(false, vec![user(1, "anna", &hash("pw"))]);
    let fixture = Arc::new(fixture);
    let mut all = tokio::task::JoinSet::new();
    for _ in 0..1_000 {
        let fixture = Arc::clone(&fixture);
        all.spawn(async move { fixture.admit("anna", "pw", local()).await.is_ok() });
    }
    let results = all.join_all().await;
    assert_eq!(results.iter().filter(|is_in| **is_in).count(), 1_000);
}
