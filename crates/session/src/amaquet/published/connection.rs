//! Where the frames and HELLO differ from those of Tanda's dialect.

use data_encoding::{BASE64_NOPAD, HEXLOWER};
use sha2::{Digest, Sha256};
use tanda_wire::amaquet::envelope::Failure;
use tanda_wire::amaquet::frame::{HEADER_BYTES, MAGIC};
use tanda_wire::amaquet::{
    self, ErrorCode, Frame, FrameError, Header, Json, Kind, PROTOCOL_VERSION, Sender, Split,
};

use crate::amaquet::link::Link;
use crate::amaquet::outbound::CallOrigin;
use crate::login::Authentication;

const CAPABILITIES: [&str; 6] = ["cancel", "batch", "cas", "scan", "chunked_blob", "pubsub"];

/// Splits off a frame whatever its kind, flags and reserved field are. Any kind but a request is
/// reported as a response.
pub(in crate::amaquet) fn split_frame(
    input: &[u8],
    payload_bytes_max: u32,
) -> Result<Split<'_>, FrameError> {
    let split = |bytes| amaquet::split_frame(bytes, Sender::Client, payload_bytes_max);
    let Some((head, rest)) = input.split_first_chunk::<HEADER_BYTES>() else {
        // Only the magic and the version can be wrong.
        return split(input.get(..=MAGIC.len()).unwrap_or(input));
    };
    let mut head = *head;
    let is_request = core::mem::replace(&mut head[5], Kind::Request.to_wire()) == 1;
    (head[6], head[7], head[10], head[11]) = (0, 0, 0, 0);
    let header = match amaquet::split_frame(&head, Sender::Client, payload_bytes_max)? {
        Split::Frame(frame) => Some(frame.header),
        Split::Incomplete { header, .. } => header,
    };
    let kind = if is_request {
        Kind::Request
    } else {
        Kind::Response
    };
    let header = header.map(|it| Header { kind, ..it });
    let payload_bytes = header.map_or(0, |it| it.payload_bytes as usize);
    Ok(match header.zip(rest.get(..payload_bytes)) {
        Some((header, payload)) => Split::Frame(Frame { header, payload }),
        None => Split::Incomplete {
            header,
            need_bytes: payload_bytes.saturating_sub(rest.len()),
        },
    })
}

/// Handles HELLO. An unreadable payload counts as an empty one.
pub(in crate::amaquet) fn on_hello(
    link: &mut Link,
    asked: CallOrigin,
    payload: &[u8],
) -> Result<(), Failure> {
    let object = Json::parse_with_any_numbers(payload).ok();
    let field = |name: &str| {
        let fields = object?.as_object()?;
        fields.filter(|it| it.0 == name).last().map(|it| it.1)
    };
    let bound = |name| field(name).and_then(Json::as_i64).filter(|it| *it != 0);
    let (min, max) = (
        bound("min_protocol").unwrap_or(1),
        bound("max_protocol").unwrap_or(1),
    );
    if !(min..=max).contains(&PROTOCOL_VERSION.into()) {
        let text = format!(
            "min_protocol {min} and max_protocol {max} exclude this server's protocol \
             {PROTOCOL_VERSION}"
        );
        return Err(Failure::new(ErrorCode::BadRequest, text));
    }
    let nonce = field("nonce")
        .and_then(Json::as_str)
        .filter(|it| !it.is_empty());
    let config = &*link.config;
    let key = config.node.public_key();
    link.outbound.result(asked, |out| {
        out.object(|out| {
            out.key("name").str("Amaquet");
            out.key("version").str(config.facts.version());
            out.key("protocol").u64(PROTOCOL_VERSION.into());
            out.key("selected_protocol").u64(PROTOCOL_VERSION.into());
            (out.key("capabilities")).array(|out| CAPABILITIES.iter().for_each(|it| out.str(it)));
            (out.key("auth_required")).bool(config.authentication == Authentication::On);
            out.key("server").str("tanda");
            out.key("node_id").str(config.node.node_id());
            out.key("max_payload").u64(config.limits.max_payload.into());
            out.key("identity_public_key")
                .str(&BASE64_NOPAD.encode(&key));
            let fingerprint = format!("ed25519:{}", HEXLOWER.encode(&Sha256::digest(key)));
            out.key("identity_fingerprint").str(&fingerprint);
            if let Some(nonce) = nonce {
                let signature = config.node.sign(nonce.as_bytes());
                out.key("nonce_signature")
                    .str(&BASE64_NOPAD.encode(&signature));
            }
        });
    });
    Ok(())
}
