//! Every variant and field of the error enums. Do not adapt this file to API changes.
#![expect(dead_code, reason = "the test is that these patterns compile")]

mod fila {
    use tanda_client::{
        ConnectError, InvalidThrottle, Rejection, RequestError, SubscriptionError, ThrottleProblem,
        TlsError, TlsProblem,
    };

    fn request_error(error: &RequestError) -> bool {
        matches!(
            error,
            RequestError::Rejected(Rejection {
                code: _,
                message: _,
                metadata: _
            }) | RequestError::ConnectionLost {
                outcome_unknown: _,
                reason: _
            } | RequestError::InvalidReply { reason: _ }
                | RequestError::Unencodable(_)
                | RequestError::InvalidThrottle(InvalidThrottle {
                    name: _,
                    problem: _
                })
        )
    }

    fn connect_error(error: &ConnectError) -> bool {
        matches!(
            error,
            ConnectError::Io(_)
                | ConnectError::TimedOut { timeout_ms: _ }
                | ConnectError::Rejected(_)
                | ConnectError::NotFila { reason: _ }
                | ConnectError::Unencodable(_)
        )
    }

    fn subscription_error(error: &SubscriptionError) -> bool {
        matches!(
            error,
            SubscriptionError::Rejected(_)
                | SubscriptionError::ConnectionLost { reason: _ }
                | SubscriptionError::InvalidDelivery { reason: _ }
                | SubscriptionError::BufferFull {
                    buffer_bytes_max: _
                }
        )
    }

    fn tls_error(error: &TlsError) -> bool {
        matches!(
            error,
            TlsError::NoSystemRoots(_)
                | TlsError::Ca(_)
                | TlsError::Identity(_)
                | TlsError::Key(_)
                | TlsError::ServerName(_)
        )
    }

    fn tls_problem(error: &TlsProblem) -> bool {
        matches!(
            error,
            TlsProblem::NotTls
                | TlsProblem::UnknownAuthority
                | TlsProblem::WrongName
                | TlsProblem::NotValidNow
                | TlsProblem::ClientCertificate
                | TlsProblem::Other
        )
    }

    fn throttle_problem(error: &ThrottleProblem) -> bool {
        matches!(
            error,
            ThrottleProblem::NoName
                | ThrottleProblem::NameRepeated
                | ThrottleProblem::NoLimit
                | ThrottleProblem::NoDeliveries
                | ThrottleProblem::NoWindow
                | ThrottleProblem::KeyPart { part: _ }
                | ThrottleProblem::NeverApplies {
                    limit: _,
                    because: _
                }
        )
    }
}

mod fire {
    use tanda_client::fire::{ConnectError, Refusal, RequestError, SubscriptionError};

    fn request_error(error: &RequestError) -> bool {
        matches!(
            error,
            RequestError::Refused(Refusal {
                code: _,
                message: _
            }) | RequestError::ConnectionLost {
                outcome_unknown: _,
                reason: _
            } | RequestError::InvalidReply { reason: _ }
                | RequestError::TooLarge(_)
                | RequestError::StaleDelivery
                | RequestError::AlreadySettled
                | RequestError::MandatoryUnconfirmed
                | RequestError::TooManyDeclared { max: _ }
        )
    }

    fn connect_error(error: &ConnectError) -> bool {
        matches!(
            error,
            ConnectError::Url(_)
                | ConnectError::Tls(_)
                | ConnectError::Io(_)
                | ConnectError::TimedOut { timeout_ms: _ }
                | ConnectError::Refused(_)
                | ConnectError::NotFireMq { reason: _ }
                | ConnectError::TooLarge(_)
        )
    }

    fn subscription_error(error: &SubscriptionError) -> bool {
        matches!(
            error,
            SubscriptionError::Cancelled(_)
                | SubscriptionError::NotRestored {
                    what: _,
                    refusal: _
                }
                | SubscriptionError::ConnectionLost { reason: _ }
                | SubscriptionError::TooManyDelivered
        )
    }
}

mod amaquet {
    use tanda_client::amaquet::{ConnectError, Refusal, RequestError, SubscriptionError};

    fn request_error(error: &RequestError) -> bool {
        matches!(
            error,
            RequestError::Refused(Refusal {
                code: _,
                message: _,
                retry_after_ms: _
            }) | RequestError::ConnectionLost {
                outcome_unknown: _,
                reason: _
            } | RequestError::InvalidReply { reason: _ }
                | RequestError::TooLarge {
                    payload_bytes: _,
                    payload_bytes_max: _
                }
        )
    }

    fn connect_error(error: &ConnectError) -> bool {
        matches!(
            error,
            ConnectError::Tls(_)
                | ConnectError::Io(_)
                | ConnectError::TimedOut { timeout_ms: _ }
                | ConnectError::KeyWanted
                | ConnectError::Refused(_)
                | ConnectError::NotAmaquet { reason: _ }
                | ConnectError::NotGenuine { reason: _ }
                | ConnectError::TooLarge(_)
        )
    }

    fn subscription_error(error: &SubscriptionError) -> bool {
        matches!(
            error,
            SubscriptionError::Ended(_)
                | SubscriptionError::Replaced
                | SubscriptionError::ConnectionLost { reason: _ }
                | SubscriptionError::InvalidEvent { reason: _ }
        )
    }
}
