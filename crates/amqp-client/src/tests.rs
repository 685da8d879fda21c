use tanda_wire::amqp::{ShortStr, encode};

use super::*;

fn payload<'a>(method: &impl Arguments<'a>) -> Bytes {
    let mut bytes = Vec::new();
    encode::write_method(&mut bytes, 0, method);
    let read = |mut bytes: &[u8]| Frame::read(&mut bytes, &mut BytesMut::new());
    for len in 0..bytes.len() {
        assert_eq!(
            read(&bytes[..len]).unwrap_err().kind(),
            io::ErrorKind::UnexpectedEof
        );
    }
    read(&bytes).unwrap().payload
}

#[test]
fn each_stage_of_the_handshake_accepts_only_its_reply() {
    let close = payload(&connection::Close {
        reply_code: 403,
        reply_text: ShortStr::clip("refused"),
        ..connection::Close::default()
    });
    let (stray, mut output) = (payload(&channel::CloseOk {}), Vec::new());
    let mut handshake = Handshake::start(Login::GUEST, &mut output);
    let mut step = |reply: &[u8]| {
        handshake
            .on_method(reply, &mut output)
            .map_err(|it| it.to_string())
    };
    for (reply, name, is_open) in [
        (
            payload(&connection::Tune::default()),
            "connection.tune",
            false,
        ),
        (payload(&connection::OpenOk {}), "connection.open-ok", false),
        (payload(&channel::OpenOk {}), "channel.open-ok", true),
    ] {
        assert_eq!(
            step(&close),
            Err("the server closed with 403: refused".into())
        );
        assert_eq!(step(&stray), Err(format!("{name} is missing")));
        assert_eq!(step(&reply), Ok(is_open));
    }
}
