//! A file with an access token, which another program replaces before the token expires.

use std::{
    future::{Ready, ready},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use crate::{
    connect::credentials::{Secret, read_once},
    failure::Failure,
};

#[derive(Clone, Debug)]
pub(crate) struct TokenFile {
    path: PathBuf,
    latest: Arc<Mutex<Secret>>,
}

impl TokenFile {
    pub(crate) fn open(path: &Path) -> Result<Self, Failure> {
        Ok(Self {
            path: path.to_owned(),
            latest: Arc::new(Mutex::new(read(path)?)),
        })
    }

    /// Rereads the file. It may be empty or missing while it is replaced, so the previous token
    /// applies after a failure.
    pub(crate) fn current(&self) -> Secret {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(token) = read(&self.path) {
            *latest = token;
        }
        latest.clone()
    }

    /// The token callback of a client, which logs a failure and keeps its previous token.
    pub(crate) fn callback(&self) -> impl Fn() -> Ready<Result<String, Failure>> + use<> {
        let path = self.path.clone();
        move || ready(read(&path).map(|it| it.reveal().to_owned()))
    }
}

fn read(path: &Path) -> Result<Secret, Failure> {
    let token = read_once(path, "token")?;
    if !token.reveal().starts_with("ey") || token.reveal().split('.').count() != 3 {
        return Err(Failure::Usage(format!(
            "{} holds no token: expected only a JWT, such as the access_token of the provider's \
             response",
            path.display()
        )));
    }
    Ok(token)
}
