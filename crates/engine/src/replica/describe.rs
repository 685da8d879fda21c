//! The replicated state in a snapshot as sorted lines of text, so that tests can compare nodes.

use std::collections::BTreeMap;

use tanda_model::manage::policy::PolicyEntry;
use tanda_model::parameter::definition::Definition;
use tanda_model::settings::QueueSettings;
use tanda_model::settings::Setting;
use tanda_model::{DeliveryDurability, Lsn, Millis, ReplayError};

use crate::record::atomic::HEADER;
use crate::record::dedup_key::KeyImage;
use crate::record::image::{Image, ImageContent};
use crate::record::page::PagedLane;
use crate::record::parameter::ParameterRecord;
use crate::record::queue::QueueRecord;
use crate::record::reader::{Header, Reader};
use crate::record::{DEAD_LETTER_MARKER_MAX, Kind};
use crate::state::parameters::Parameters;
use crate::state::queue::dedup::window_end;

/// Describes a snapshot whose pages have been [expanded](crate::expand_state). Two nodes that
/// applied the same log give the same lines, since these leave out:
///
/// - log addresses, and throttles, of which the log holds only bounds;
/// - ledgers, which also count transient and refused messages;
/// - body lengths that only a policy needs, which paging drops once it is removed;
/// - what has ended by `now` without a record: delays and deduplication windows;
/// - what the leader applies without logging it: leases that end with their connection, the
///   deliveries of fast queues, and the positions and ids that transient messages and exchanges
///   used up.
///
/// # Errors
/// A record is invalid.
pub fn describe_snapshot(records: &[Vec<u8>], now: Millis) -> Result<Vec<String>, ReplayError> {
    let (mut configs, mut parameters) = (BTreeMap::new(), Parameters::default());
    for record in records {
        let reader = &mut Reader::new(record);
        let header = Header::decode(reader)?;
        if header.kind == Kind::Parameter {
            parameters.apply(ParameterRecord::decode(reader)?);
        }
        if header.kind == Kind::Queue {
            let queue = QueueRecord::decode(header.queue, reader)?;
            let both = [
                (queue.dead_letters, queue.definition.of_dead_letter_queue()),
                (queue.id, queue.definition),
            ];
            configs
                .extend(both.map(|(id, it)| (id, it.resolve(&tanda_model::Defaults::default()))));
        }
    }
    let policy_window_ms = shortest_dedup_window_ms(&parameters);
    let (mut lines, mut weights) = (Vec::new(), BTreeMap::new());
    for record in records {
        let reader = &mut Reader::new(record);
        let Header { kind, queue, .. } = Header::decode(reader)?;
        let body = record.get(HEADER..).unwrap_or_default();
        match (kind, configs.get(&queue)) {
            (Kind::Image, Some(config)) => {
                for _ in 0..reader.u32()? {
                    let image = Image::decode(reader)?;
                    weights.insert((queue, image.key, image.priority), image.key_weight);
                    lines.push(format!("{queue} {:?}", logged_part(&image, config, now)));
                }
            }
            (Kind::Weights, _) => {
                for _ in 0..reader.u32()? {
                    let lane = PagedLane::decode(reader)?;
                    let known = weights.entry((queue, lane.key, lane.priority));
                    known.and_modify(|weight| *weight = lane.weight);
                }
            }
            (Kind::Remembered, Some(config)) => {
                let window_ms = config.dedup_window_ms.min(policy_window_ms);
                for _ in 0..reader.u32()? {
                    let key = KeyImage::decode(reader)?;
                    if (key.left).is_none_or(|left| window_end(left, window_ms) > now) {
                        lines.push(format!("{queue} {key:?}"));
                    }
                }
            }
            (Kind::Report, _) => {
                let reports = super::reports::describe(reader)?;
                lines.extend(reports.map(|(text, _)| format!("{queue} {text}")));
            }
            (Kind::Queue, _) => {
                let mut record = QueueRecord::decode(queue, reader)?;
                (record.next_position, record.dead_letters_next_position) = (0, 0);
                lines.push(format!("{record:?}"));
            }
            (Kind::Throttle | Kind::Ledger, _) => {}
            (Kind::Vhost, _) if body.first() == Some(&VHOST_COUNTERS) => {}
            _ => lines.push(format!("{kind:?} {queue} {body:?}")),
        }
    }
    for ((queue, key, priority), weight) in weights {
        lines.push(format!(
            "{queue} key {key:?} at priority {priority} weighs {weight}"
        ));
    }
    lines.sort_unstable();
    lines.dedup();
    Ok(lines)
}

fn shortest_dedup_window_ms(parameters: &Parameters) -> u64 {
    let window_ms = |(_, it): (_, PolicyEntry)| {
        let definition = Definition::parse(&it.policy.definition, it.kind).ok()?;
        let window = definition.values.get(Setting::DedupWindow)?;
        window.as_integer()?.try_into().ok()
    };
    let windows = parameters.policies().filter_map(window_ms);
    windows.min().unwrap_or(u64::MAX)
}

/// The first byte of the `Vhost` record that holds the next ids.
const VHOST_COUNTERS: u8 = 3;

fn logged_part<'a>(image: &Image<'a>, config: &QueueSettings, now: Millis) -> Image<'a> {
    let logs_deliveries =
        config.durability == DeliveryDurability::Committed || config.reclaim_grace_ms == 0;
    Image {
        content: ImageContent::At {
            at: Lsn::ZERO,
            len: image.content.len(),
        },
        key_weight: 0,
        body_len: image.body_len.filter(|_| config.max_bytes.is_some()),
        deliveries: if logs_deliveries { image.deliveries } else { 0 },
        due: image
            .due
            .filter(|due| *due > now || *due <= DEAD_LETTER_MARKER_MAX),
        lease: image.lease.filter(|it| it.end != Millis::NEVER),
        ..*image
    }
}
