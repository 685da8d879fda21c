//! PEM files as people edit and concatenate them.

use std::io;

use crate::decode;

/// Prepares a PEM file for a strict parser, which would skip a section whose first line is indented
/// or starts with a BOM, as in concatenated files.
///
/// # Errors
/// The file is not text.
pub fn normalize_pem(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let text = decode(bytes).map_err(|error| {
        let problem = format!("{error}, or convert it to PEM if it is DER or PKCS #12");
        io::Error::new(io::ErrorKind::InvalidData, problem)
    })?;
    let text = text.replace("----------", "-----\n-----");
    let lines = text.split(['\r', '\n', '\u{feff}']).map(str::trim);
    let lines = lines.filter(|line| !line.is_empty());
    Ok(lines.flat_map(|line| line.bytes().chain(*b"\n")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concatenated_and_indented_pem_keeps_every_section() {
        let clean = "-----BEGIN A-----\nAA==\n-----END A-----\n";
        let saved = "  -----BEGIN A----- \r\n  AA==\r\n\r\n  -----END A-----";
        let text = format!("{saved}\u{feff}{}{clean}", clean.trim_end());
        assert_eq!(
            normalize_pem(text.as_bytes()).unwrap(),
            clean.repeat(3).as_bytes()
        );
    }

    #[test]
    fn der_is_refused_with_the_remedy() {
        let error = normalize_pem(b"\x30\x82\x01\x0a").unwrap_err().to_string();
        assert!(error.contains("convert it to PEM"), "{error}");
    }
}
