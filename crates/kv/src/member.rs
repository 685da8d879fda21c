//! Members of sets and rankings. A text is stored as it is. Any other value starts with a byte that
//! no text has, and the ID of its type.

use data_encoding::BASE64;

use crate::datum::{Datum, DatumForm};
use crate::typed::DataType;

const TAGGED: u8 = 0xff;

/// The stored form of a member.
pub(crate) type Member = Box<[u8]>;

pub(crate) fn of_datum(datum: &Datum) -> Member {
    match datum.form {
        DatumForm::Text => (*datum.bytes).into(),
        DatumForm::Json | DatumForm::Bytes => {
            let tag = [TAGGED, datum.data_type().id()];
            [&tag, &*datum.bytes].concat().into()
        }
    }
}

pub(crate) fn to_datum(member: &[u8]) -> Datum {
    let (data_type, bytes) = split(member).unwrap_or((DataType::Utf8String, member));
    Datum::typed(data_type, bytes)
}

/// A member for the commands that know only text: the JSON or base64 of another value.
pub(crate) fn to_text(member: &[u8]) -> Box<str> {
    match split(member) {
        Some((DataType::BinaryString, bytes)) => BASE64.encode(bytes).into(),
        Some((_, json)) => String::from_utf8_lossy(json).into(),
        None => String::from_utf8_lossy(member).into(),
    }
}

pub(crate) fn is_valid(member: &[u8]) -> bool {
    split(member).is_some() || core::str::from_utf8(member).is_ok()
}

fn split(member: &[u8]) -> Option<(DataType, &[u8])> {
    let [TAGGED, id, bytes @ ..] = member else {
        return None;
    };
    let data_type = DataType::from_id(*id).filter(|it| it.is_value())?;
    Some((data_type, bytes))
}
