//! The integration tests of the codecs, in one binary so that they link once.
#![expect(clippy::panic, reason = "a test stops at the first surprise")]

mod amaquet;
mod amqp;
#[cfg(test)]
mod base64;
mod fila;
mod firemq;
mod mapping;

fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}

fn unhex(text: &str) -> Vec<u8> {
    let bytes = data_encoding::HEXLOWER_PERMISSIVE.decode(text.as_bytes());
    bytes.unwrap_or_else(|_| panic!("{text} is not hex"))
}
