//! Converts a message in JSON to a publish request.

use serde_json::{Map, Value};
use tanda_model::{Millis, PublishBatch, VhostId};
use tanda_session::{
    Permits,
    amqp::{MessageRefused, SingleMessage},
};
use tanda_wire::amqp::{Properties, PropertyValues, ShortStr, Table};

use crate::arguments;

/// A consumer receives the properties in one frame, and most clients accept 128 KiB.
const PROPERTIES_BYTES_MAX: usize = 64 << 10;

pub(super) struct Message {
    pub(super) exchange: String,
    pub(super) routing_key: String,
    pub(super) properties: Map<String, Value>,
    pub(super) payload: Vec<u8>,
}

impl Message {
    pub(super) fn into_batch(
        self,
        vhost: VhostId,
        permits: Permits<'_>,
        wall_now: Millis,
    ) -> Result<PublishBatch, MessageRefused> {
        use MessageRefused::Invalid;
        let properties = encode_properties(self.properties).map_err(Invalid)?;
        let properties = Properties::decode(&properties);
        let message = SingleMessage {
            exchange: short("the exchange's name", &self.exchange).map_err(Invalid)?,
            routing_key: short("routing_key", &self.routing_key).map_err(Invalid)?,
            properties: properties.map_err(|error| Invalid(error.to_string()))?,
            body: &self.payload,
        };
        message.into_batch(vhost, permits, wall_now)
    }
}

fn encode_properties(mut all: Map<String, Value>) -> Result<Vec<u8>, String> {
    all.retain(|_, value| !value.is_null());
    let headers = match all.remove("headers") {
        None => None,
        Some(Value::Array(items)) if items.is_empty() => None,
        Some(Value::Object(headers)) => Some(arguments::encode(&headers)?),
        Some(_) => return Err("the property headers must be an object".to_owned()),
    };
    // AMQP's expiration is a number written as a string.
    if let Some(ms) = all.get_mut("expiration").filter(|it| it.is_number()) {
        *ms = ms.to_string().into();
    }
    let mut values = PropertyValues {
        headers: headers.as_deref().and_then(|it| Table::new(it).ok()),
        ..PropertyValues::default()
    };
    for (name, value) in &all {
        set_property(&mut values, name, value)?;
    }
    let mut out = Vec::new();
    values.encode(&mut out);
    if out.len() > PROPERTIES_BYTES_MAX {
        let len = out.len();
        return Err(format!(
            "the properties and headers have {len} bytes, and {PROPERTIES_BYTES_MAX} are allowed"
        ));
    }
    Ok(out)
}

fn set_property<'a>(
    values: &mut PropertyValues<'a>,
    name: &str,
    value: &'a Value,
) -> Result<(), String> {
    let wrong = |expected| format!("the property {name} must be {expected}");
    let text = || short(name, value.as_str().ok_or_else(|| wrong("a string"))?).map(Some);
    let number = value.as_u64().or_else(|| value.as_str()?.parse().ok());
    let octet = || {
        let octet = number.and_then(|it| u8::try_from(it).ok());
        octet.ok_or_else(|| wrong("an integer from 0 to 255"))
    };
    match name {
        "content_type" => values.content_type = text()?,
        "content_encoding" => values.content_encoding = text()?,
        "delivery_mode" => values.delivery_mode = Some(octet()?),
        "priority" => values.priority = Some(octet()?),
        "correlation_id" => values.correlation_id = text()?,
        "reply_to" => values.reply_to = text()?,
        "expiration" => values.expiration = text()?,
        "message_id" => values.message_id = text()?,
        "timestamp" => values.timestamp = Some(number.ok_or_else(|| wrong("in Unix seconds"))?),
        "type" => values.message_type = text()?,
        "user_id" => values.user_id = text()?,
        "app_id" => values.app_id = text()?,
        "cluster_id" => values.cluster_id = text()?,
        _ => {
            return Err(format!(
                "{name:?} is not an AMQP property: put your own fields in properties.headers"
            ));
        }
    }
    Ok(())
}

fn short<'a>(name: &str, text: &'a str) -> Result<ShortStr<'a>, String> {
    let too_long = || format!("{name} has {} bytes, and 255 are allowed", text.len());
    ShortStr::try_from(text).ok().ok_or_else(too_long)
}
