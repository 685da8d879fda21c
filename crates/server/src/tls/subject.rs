//! Derives user names from a client certificate's subject.

use rustls::pki_types::CertificateDer;
use tanda_runtime::config::CertificateName;
use webpki::EndEntityCert;
use x509_cert::{
    attr::AttributeTypeAndValue,
    der::{
        Tag, Tagged,
        asn1::{Any, AnyRef, BmpString},
    },
};

/// Longest user name, in bytes.
const NAME_BYTES_MAX: usize = 255;

const COMMON_NAME: &str = "2.5.4.3";

/// Attribute labels by OID that all spellings share. An attribute without a label is written as
/// its OID.
const LABELS: &[(&str, &str)] = &[
    (COMMON_NAME, "CN"),
    ("2.5.4.4", "SN"),
    ("2.5.4.5", "SERIALNUMBER"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("1.2.840.113549.1.9.1", "EMAILADDRESS"),
];
const STREET: &[(&str, &str)] = &[("2.5.4.9", "STREET")];
const SHORT_LABELS: &[(&str, &str)] = &[("2.5.4.12", "T"), ("2.5.4.42", "GN")];
const RABBITMQ_LABELS: &[(&str, &str)] = &[
    ("2.5.4.12", "TITLE"),
    ("2.5.4.42", "GIVENNAME"),
    ("2.5.4.43", "INITIALS"),
    ("2.5.4.44", "GENERATIONQUALIFIER"),
    ("2.5.4.65", "PSEUDONYM"),
];

/// The short spelling is first, so that adding a user under another spelling does not take a
/// certificate away from an existing user.
const SPELLINGS: [Spelling; 3] = [
    Spelling {
        labels: &[LABELS, STREET, SHORT_LABELS],
        hex_escapes: false,
    },
    Spelling {
        labels: &[LABELS, STREET, RABBITMQ_LABELS],
        hex_escapes: true,
    },
    // RabbitMQ lists `STREET` under a key that is not the attribute's OID, so it writes the OID.
    Spelling {
        labels: &[LABELS, RABBITMQ_LABELS],
        hex_escapes: true,
    },
];

/// The valid user names of a certificate's holder, in order of precedence.
pub(crate) fn user_names(certificate: &CertificateDer<'_>, which: CertificateName) -> Vec<String> {
    let certificate = EndEntityCert::try_from(certificate).ok();
    let subject = certificate.and_then(|it| Subject::decode(it.subject()));
    subject.map_or_else(Vec::new, |subject| subject.user_names(which))
}

/// Relative distinguished names, in the certificate's order.
#[derive(Debug)]
struct Subject(Vec<Vec<Attribute>>);

#[derive(Debug)]
struct Attribute {
    oid: String,
    value: String,
}

impl Subject {
    /// Decodes the contents of the subject's sequence. `None` when a value is not text.
    fn decode(contents: &[u8]) -> Option<Self> {
        // The library's `Name` sorts each set, which would change the spelling of an unsorted one.
        let sequence = |contents| AnyRef::new(Tag::Sequence, contents).ok();
        let sets: Vec<AnyRef<'_>> = sequence(contents)?.decode_as().ok()?;
        let sets = sets.into_iter().map(|set| {
            let set = Some(set).filter(|set| set.tag() == Tag::Set)?;
            let pairs: Vec<AttributeTypeAndValue> = sequence(set.value())?.decode_as().ok()?;
            let attributes = pairs.iter().map(|pair| {
                Some(Attribute {
                    oid: pair.oid.to_string(),
                    value: text_of(&pair.value)?,
                })
            });
            attributes.collect()
        });
        sets.collect::<Option<_>>().map(Self)
    }

    fn user_names(&self, which: CertificateName) -> Vec<String> {
        let mut names: Vec<String> = match which {
            CertificateName::CommonName => self.common_name().into_iter().collect(),
            CertificateName::DistinguishedName => {
                SPELLINGS.iter().map(|it| it.spell(self)).collect()
            }
        };
        names.dedup();
        names.retain(|name| {
            (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.chars().any(char::is_control)
        });
        names
    }

    /// `None` also when there are several, since the user would be ambiguous.
    fn common_name(&self) -> Option<String> {
        let mut names = self.0.iter().flatten().filter(|it| it.oid == COMMON_NAME);
        let name = names.next()?;
        names.next().is_none().then(|| name.value.clone())
    }
}

fn text_of(value: &Any) -> Option<String> {
    let tag = value.tag();
    if [Tag::Utf8String, Tag::PrintableString, Tag::Ia5String].contains(&tag) {
        // Not checked against the type's alphabet: issuers put `_` and `*` in printable strings.
        return String::from_utf8(value.value().to_vec()).ok();
    }
    if tag == Tag::TeletexString {
        // Latin-1, as OpenSSL and RabbitMQ read it.
        return Some(value.value().iter().copied().map(char::from).collect());
    }
    let text: BmpString = value.decode_as().ok()?;
    Some(text.to_string())
}

/// One way to write a distinguished name (RFC 4514, section 2).
struct Spelling {
    labels: &'static [&'static [(&'static str, &'static str)]],
    /// Control characters, `~` and non-ASCII characters are written as `\XX` per byte of UTF-8.
    hex_escapes: bool,
}

impl Spelling {
    fn spell(&self, subject: &Subject) -> String {
        let sets = subject.0.iter().rev().map(|set| {
            let attributes: Vec<_> = set.iter().map(|it| self.attribute(it)).collect();
            attributes.join("+")
        });
        sets.collect::<Vec<_>>().join(",")
    }

    fn attribute(&self, Attribute { oid, value }: &Attribute) -> String {
        let mut labels = self.labels.iter().copied().flatten();
        let label = labels.find(|(known, _)| known == oid);
        let mut text = format!("{}=", label.map_or(oid.as_str(), |(_, label)| label));
        for (at, c) in value.char_indices() {
            let is_edge = c == ' ' && (at == 0 || at + 1 == value.len()) || c == '#' && at == 0;
            if is_edge || "\"+,;<>\\".contains(c) {
                text.extend(['\\', c]);
            } else if self.hex_escapes && !(' '..'~').contains(&c) {
                text.extend(c.to_string().bytes().map(|byte| format!("\\{byte:02X}")));
            } else {
                text.push(c);
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, DnValue, KeyPair};

    use super::*;
    use CertificateName::{CommonName, DistinguishedName};

    /// The names of a certificate whose attributes are given by the last arc of `2.5.4.N`.
    fn names(pairs: &[(u64, DnValue)], which: CertificateName) -> Vec<String> {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name = rcgen::DistinguishedName::new();
        for (arc, value) in pairs {
            let kind = DnType::from_oid(&[2, 5, 4, *arc]);
            params.distinguished_name.push(kind, value.clone());
        }
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        user_names(certificate.der(), which)
    }

    /// A set of common names with these string types and values.
    fn common_names(values: &[(u8, &[u8])]) -> Vec<u8> {
        let tlv = |tag, value: &[u8]| [&[tag, value.len().try_into().unwrap()], value].concat();
        let pair = |(tag, value): &(u8, &[u8])| {
            tlv(0x30, &[tlv(6, &[0x55, 4, 3]), tlv(*tag, value)].concat())
        };
        tlv(0x31, &values.iter().flat_map(pair).collect::<Vec<_>>())
    }

    #[test]
    fn a_certificate_has_one_common_name_and_a_distinguished_name() {
        let pairs = [
            (6, "ES".into()),
            (10, "Huerta, S.L.".into()),
            (3, "anna".into()),
        ];
        assert_eq!(names(&pairs, CommonName), ["anna"]);
        let whole = names(&pairs, DistinguishedName);
        assert_eq!(whole, [r"CN=anna,O=Huerta\, S.L.,C=ES"]);
        assert!(names(&pairs[..2], CommonName).is_empty());
        assert!(names(&[(3, "x".repeat(256).into())], CommonName).is_empty());
        assert!(names(&[(3, "a\nb".into())], CommonName).is_empty());
    }

    #[test]
    fn a_distinguished_name_has_the_short_spelling_and_rabbitmqs() {
        let pairs = [12, 42, 43, 44, 65, 9, 17].map(|arc| (arc, "x".into()));
        let rabbitmq = "PSEUDONYM=x,GENERATIONQUALIFIER=x,INITIALS=x,GIVENNAME=x,TITLE=x";
        let expected = [
            "2.5.4.17=x,STREET=x,2.5.4.65=x,2.5.4.44=x,2.5.4.43=x,GN=x,T=x".to_owned(),
            format!("2.5.4.17=x,STREET=x,{rabbitmq}"),
            format!("2.5.4.17=x,2.5.4.9=x,{rabbitmq}"),
        ];
        assert_eq!(names(&pairs, DistinguishedName), expected);
        let escaped = names(&[(3, "#Jörg~ ".into())], DistinguishedName);
        assert_eq!(escaped, [r"CN=\#Jörg~\ ", r"CN=\#J\C3\B6rg\7E\ "]);
    }

    #[test]
    fn every_string_type_is_decoded() {
        for (tag, bytes, text) in [
            (0x13, &b"a_*"[..], "a_*"),
            (0x14, b"J\xf6", "Jö"),
            (0x1e, b"\0J\0\xf6", "Jö"),
        ] {
            let subject = Subject::decode(&common_names(&[(tag, bytes)])).unwrap();
            assert_eq!(subject.user_names(CommonName), [text]);
        }
    }

    #[test]
    fn two_common_names_name_no_user() {
        let subject = Subject::decode(&common_names(&[(0x0c, b" b#"), (0x0c, b"a")])).unwrap();
        assert!(subject.user_names(CommonName).is_empty());
        assert_eq!(subject.user_names(DistinguishedName), [r"CN=\ b#+CN=a"]);
    }

    #[test]
    fn a_damaged_subject_names_no_user() {
        let whole = common_names(&[(0x0c, b"abc")]);
        assert!(Subject::decode(&whole).is_some());
        for len in 1..whole.len() {
            assert!(Subject::decode(&whole[..len]).is_none(), "{len}");
        }
        assert!(Subject::decode(&common_names(&[(0x04, b"ab")])).is_none());
    }
}
