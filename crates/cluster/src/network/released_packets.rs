//! Packets that a release has sent must keep their meaning, because postcard's encoding names
//! neither fields nor variants. `tests/fixtures/README.md` describes the recording.

use std::collections::BTreeSet;

use bytes::Bytes;
use data_encoding::BASE64;
use serde::{Serialize, de::DeserializeOwned};
use tanda_forward::{ForwarderMessage, GatewayMessage};

use crate::BackupPacket;
use crate::network::packet::{Body, Envelope, Transfer, split};

#[test]
fn packets_of_the_previous_release_keep_their_kind_and_their_bytes() {
    let fixture = include_str!("../../tests/fixtures/packets-0.1.6.tsv");
    assert!(fixture.lines().count() > 300);
    for line in fixture.lines() {
        let (kind, packet) = line.split_once('\t').unwrap();
        let json = round_trip(packet).unwrap_or_else(|error| panic!("{kind}: {error}"));
        assert_eq!(kind_of(&json), kind, "{json}");
    }
}

/// Reduces a recording to the smallest packets that cover every pair of adjacent variant or field
/// names.
#[test]
#[ignore = "writes a fixture; see tests/fixtures/README.md"]
#[expect(clippy::disallowed_methods, reason = "the recording is a file")]
fn select_packets() {
    let path = std::env::var("TANDA_RECORDING").expect("set TANDA_RECORDING to the recording");
    let recording = std::fs::read_to_string(&path).unwrap();
    let mut packets: Vec<_> = recording.lines().collect();
    packets.sort_by_key(|it| it.len());
    let (mut seen, mut lines) = (BTreeSet::new(), BTreeSet::new());
    for packet in packets {
        let json = round_trip(packet).unwrap_or_else(|error| panic!("{packet}: {error}"));
        let known = seen.len();
        for value in json.lines() {
            let variants: Vec<_> = names(value).filter(is_variant).collect();
            seen.extend(variants.first().map(ToString::to_string));
            for names in [variants, names(value).collect()] {
                seen.extend(names.windows(2).map(|it| it.join(" ")));
            }
        }
        if seen.len() > known {
            lines.insert(format!("{}\t{packet}\n", kind_of(&json)));
        }
    }
    std::fs::write(format!("{path}.tsv"), String::from_iter(lines)).unwrap();
}

type Checked<T> = Result<T, Box<dyn std::error::Error>>;

/// Checks that a packet and the messages in it encode to the same bytes, and returns each as a line
/// of JSON.
fn round_trip(base64: &str) -> Checked<String> {
    let bytes = Bytes::from(BASE64.decode(base64.as_bytes())?);
    if let Some(packet) = BackupPacket::decode(&bytes) {
        assert_eq!(packet.encode("".into()).bytes, bytes);
        return Ok(serde_json::to_string(&packet)?);
    }
    let (envelope, records) = Envelope::decode(&bytes).ok_or("the envelope does not decode")?;
    let mut json = values::<Envelope>(&bytes[..bytes.len() - records.len()])?;
    let mut lens = Vec::new();
    if let Body::Upstream(packet) = &envelope.body {
        json += &values::<ForwarderMessage>(&fragment(packet)?)?;
    } else if let Body::Downstream(_, packet) = &envelope.body {
        json += &values::<GatewayMessage>(&fragment(packet)?)?;
    } else if let Body::Transfer(Transfer::Part { head, .. }) = &envelope.body {
        lens.clone_from(&head.lens);
    } else if let Body::LinkProbe = &envelope.body {
        lens.push(records.len().try_into()?);
    } else if let Body::Raft(message) = &envelope.body
        && let tanda_consensus::Body::Append { entries, .. } = &message.body
    {
        lens.extend(entries.iter().map(|it| it.len));
    }
    split(records, lens.into_iter()).ok_or("the envelope does not describe the bytes after it")?;
    Ok(json)
}

fn values<T: Serialize + DeserializeOwned>(mut bytes: &[u8]) -> Checked<String> {
    let mut lines = String::new();
    while !bytes.is_empty() {
        let (value, rest) = postcard::take_from_bytes::<T>(bytes)?;
        // JSON ends at a map whose keys are structs, but the names before it identify the message.
        let mut json = Vec::new();
        drop(serde_json::to_writer(&mut json, &value));
        let json = String::from_utf8(json)?;
        if postcard::to_vec(&value)? != bytes[..bytes.len() - rest.len()] {
            return Err(format!("{json} encodes to other bytes").into());
        }
        lines.extend([&json, "\n"]);
        bytes = rest;
    }
    Ok(lines)
}

/// The encoded messages in a packet of a forwarding session, whose fields are private.
fn fragment(packet: &impl Serialize) -> Checked<Vec<u8>> {
    let bytes = serde_json::to_value(packet)?
        .pointer("/body/Data/payload/Fragment/bytes")
        .cloned();
    Ok(bytes
        .map(serde_json::from_value)
        .transpose()?
        .unwrap_or_default())
}

/// The enum variants in the order of their first appearance.
fn kind_of(json: &str) -> String {
    // The release has a `bool` in place of these variants of a definition's `Format`.
    let mut seen = BTreeSet::from(["V4", "V5"]);
    let variants = names(json).filter(|it| is_variant(it) && seen.insert(*it));
    variants.collect::<Vec<_>>().join(" ")
}

/// The names of the fields and variants.
fn names(json: &str) -> impl Iterator<Item = &str> {
    let pieces = json.split('"').zip(json.split('"').skip(1));
    pieces
        .filter(|(name, next)| next.starts_with(':') || is_variant(name))
        .map(|it| it.0)
}

fn is_variant(name: &&str) -> bool {
    name.starts_with(char::is_uppercase) && name.chars().all(char::is_alphanumeric)
}
