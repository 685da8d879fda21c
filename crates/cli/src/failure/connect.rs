//! Explains failures to connect to the Fila listener and suggests a fix.

use std::fmt;

use tanda_client::{ConnectError, ErrorCode, TlsProblem};

use super::IS_IT_RUNNING;
use crate::failure::HOW_TO_GIVE;

pub(super) fn explain(
    addr: &str,
    has_key: &bool,
    error: &ConnectError,
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    if let ConnectError::Rejected(rejection) = error
        && rejection.code == ErrorCode::Unauthorized
    {
        let what = if *has_key {
            "it does not know the API key, or the key has expired or was revoked"
        } else {
            "it requires an API key"
        };
        return write!(
            f,
            "the broker at {addr} refused the connection: {what}; pass one with {HOW_TO_GIVE}, \
             or log in as a user with --url ({rejection})"
        );
    }
    write!(f, "cannot reach the Fila listener at {addr}: ")?;
    if let ConnectError::Io(source) = error
        && error.tls_problem().is_none()
    {
        // Use the source to avoid repeating "cannot connect".
        write!(f, "{source}")?;
    } else {
        write!(f, "{error}")?;
    }
    let of_tls = error.tls_problem().and_then(|it| tls_remedy(it, "--addr"));
    match remedy(error).map(str::to_owned).or(of_tls) {
        Some(remedy) => write!(f, "; {remedy}"),
        None if error.retryable() => write!(
            f,
            "; {IS_IT_RUNNING} --url URL or --addr HOST:PORT sets another address"
        ),
        None => Ok(()),
    }
}

fn remedy(error: &ConnectError) -> Option<&'static str> {
    if matches!(error, ConnectError::NotFila { .. }) {
        return Some(
            "another program or protocol listens there; if it is the TLS listener, pass --tls",
        );
    }
    if let ConnectError::Rejected(rejection) = error
        && matches!(
            rejection.code,
            ErrorCode::NodeNotReady | ErrorCode::AuthStateStale
        )
    {
        return Some("`tanda cluster status` shows which nodes are missing");
    }
    None
}

/// How to fix a TLS handshake with the listener that `flag` names.
pub(crate) fn tls_remedy(problem: TlsProblem, flag: &str) -> Option<String> {
    Some(match problem {
        TlsProblem::NotTls => format!(
            "it does not speak TLS: pass the TLS listener's address with {flag}, or omit --tls \
             and the flags that imply it"
        ),
        TlsProblem::UnknownAuthority => "the broker's certificate is not signed by a trusted CA: \
            pass the CA certificate with --ca FILE"
            .to_owned(),
        TlsProblem::WrongName => format!(
            "the broker's certificate is for another name: use that name in {flag}, or pass it \
             with --server-name"
        ),
        TlsProblem::NotValidNow => {
            "renew the broker's certificate, or correct this machine's clock".to_owned()
        }
        TlsProblem::ClientCertificate => "the broker requires a client certificate from a CA that \
            it trusts: pass one with --cert FILE and --key FILE"
            .to_owned(),
        TlsProblem::Other | _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::io;

    use tanda_client::Rejection;

    use super::super::Failure;
    use super::*;

    fn text(has_key: bool, source: ConnectError) -> String {
        let addr = "127.0.0.1:1".to_owned();
        Failure::Connect {
            addr,
            has_key,
            source,
        }
        .to_string()
    }

    #[test]
    fn a_refused_connection_names_the_address_and_the_likely_reason() {
        let source = ConnectError::Io(io::ErrorKind::ConnectionRefused.into());
        let text = text(false, source);
        assert!(
            text.contains("127.0.0.1:1") && text.contains(IS_IT_RUNNING),
            "{text}"
        );
    }

    #[test]
    fn a_missing_key_and_a_wrong_one_are_told_apart() {
        let refused = || ConnectError::Rejected(Rejection::from_code(ErrorCode::Unauthorized));
        let without = text(false, refused());
        assert!(without.contains("it requires an API key"), "{without}");
        let with = text(true, refused());
        assert!(with.contains("has expired or was revoked"), "{with}");
        for text in [with, without] {
            assert!(text.contains("--api-key-file"), "{text}");
        }
    }

    #[test]
    fn a_non_fila_reply_suggests_tls() {
        let source = ConnectError::NotFila {
            reason: "a frame of 352 MB".to_owned(),
        };
        let text = text(false, source);
        assert!(text.contains("--tls"), "{text}");
    }
}
