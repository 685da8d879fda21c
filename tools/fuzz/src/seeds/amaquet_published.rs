//! A conversation for each data type of the published dialect.

use tanda_model::typed::DataType;

use super::{Seed, byte_of, seed, short};
use crate::amaquet_published::Step;

pub(super) fn all() -> impl Iterator<Item = Seed> {
    (0..).zip(DataType::ALL).map(|(index, data_type)| {
        let step = |step, rest: &[u8]| [&[byte_of(&Step::ALL, &step), 0], rest].concat();
        // One of the first values fits each type that SET writes.
        let values = 0..if data_type.is_value() { 8 } else { 1 };
        let mut out: Vec<_> = values.map(|it| step(Step::Put, &[index, it, 0])).collect();
        let subscribe = short(br#"{"key":"a","channel":"c"}"#);
        out.push(step(Step::Frame, &[&[4], &subscribe[..]].concat()));
        for (operation, _) in (0..).zip(data_type.operation_names()) {
            out.extend([
                step(Step::Batch, &[0, 0, operation, 0]),
                step(Step::Operate, &[operation, 1, 7]),
                step(Step::Reconnect, &[operation, 0]),
                step(Step::Family, &[index + operation]),
            ]);
        }
        out.extend([step(Step::Snapshot, &[]), step(Step::Wait, &[1])]);
        out.push(step(Step::Restart, &[]));
        out.extend((index..index + 4).map(|it| step(Step::Command, &[it, 0])));
        seed("amaquet_published", data_type.name(), out.concat())
    })
}
