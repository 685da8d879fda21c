//! The server's response to the handshake.

use tanda_wire::fila::control::HandshakeOk;
use tanda_wire::fila::{ErrorCode, Opcode, PROTOCOL_VERSION};

use super::ProtocolError;
use crate::error::Rejection;

/// Decodes the first frame of a connection, which accepts or refuses it.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no other opcode is valid during the handshake"
)]
pub(super) fn decode_response(
    opcode: Opcode,
    body: &[u8],
) -> Result<Result<HandshakeOk, Rejection>, ProtocolError> {
    let decode = |error| ProtocolError::Decode { opcode, error };
    match opcode {
        Opcode::HandshakeOk => {
            let ok = HandshakeOk::decode(body).map_err(decode)?;
            let negotiated = ok.negotiated_version;
            if negotiated != PROTOCOL_VERSION {
                return Err(ProtocolError::Version { negotiated });
            }
            Ok(Ok(ok))
        }
        Opcode::Error => Ok(Err(Rejection::decode(body).map_err(decode)?)),
        // The server is stopping, so a later attempt may succeed.
        Opcode::Disconnect => Ok(Err(Rejection::from_code(ErrorCode::NodeNotReady))),
        opcode => Err(ProtocolError::BeforeHandshake { opcode }),
    }
}
