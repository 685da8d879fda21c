//! The file from which engine time continues after a restart
//! (`docs/development/formats/data-directory.md`).

use std::{io, path::Path};

use tanda_model::Millis;
use tanda_node::{Boot, ClockAnchor, MachineTime};

use crate::storage::data_dir::{DataDirError, replace_file};

pub(crate) const NAME: &str = "clock";
const HEADER: &str = "tanda clock, version 1";

/// `None` if the directory is new, or of an earlier release.
///
/// # Errors
/// If the file cannot be read.
pub fn read(data_dir: &Path) -> Result<Option<ClockAnchor>, DataDirError> {
    let path = data_dir.join(NAME);
    let parsed = match tanda_text::read_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => Err(error.to_string()),
        Ok(text) => parse(&text).ok_or_else(|| "it is damaged".to_owned()),
    };
    parsed.map(Some).map_err(|problem| DataDirError::Identity {
        path,
        problem: format!(
            "{problem}; delete the file to continue from the system clock, which can end delays \
             and TTLs early if that clock was ever wrong"
        ),
    })
}

pub(crate) fn write(data_dir: &Path, anchor: &ClockAnchor) -> io::Result<()> {
    replace_file(data_dir, NAME, &text_of(anchor))
}

fn text_of(ClockAnchor { engine, machine }: &ClockAnchor) -> String {
    let (boot, uptime_ms) = machine.boot.map_or((0, 0), |it| (it.id, it.uptime_ms));
    let text = format!(
        "{HEADER}\nengine {}\nwall {}\nboot {boot:032x}\nuptime {uptime_ms}\n",
        engine.0, machine.wall.0
    );
    format!("{text}checksum {:08x}\n", crc32c::crc32c(text.as_bytes()))
}

fn parse(text: &str) -> Option<ClockAnchor> {
    let mut values = text
        .strip_prefix(HEADER)?
        .split_whitespace()
        .skip(1)
        .step_by(2);
    let engine = Millis(values.next()?.parse().ok()?);
    let wall = Millis(values.next()?.parse().ok()?);
    let id = u128::from_str_radix(values.next()?, 16).ok()?;
    let uptime_ms = values.next()?.parse().ok()?;
    let boot = (id != 0).then_some(Boot { id, uptime_ms });
    let anchor = ClockAnchor {
        engine,
        machine: MachineTime { wall, boot },
    };
    let is_intact = text_of(&anchor)
        .split_whitespace()
        .eq(text.split_whitespace());
    is_intact.then_some(anchor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_read_back_and_any_damage_is_noticed() {
        for boot in [
            None,
            Some(Boot {
                id: 7,
                uptime_ms: 9,
            }),
        ] {
            let machine = MachineTime {
                wall: Millis(1_700_086_400_000),
                boot,
            };
            let anchor = ClockAnchor {
                engine: Millis(1_700_000_000_000),
                machine,
            };
            let text = text_of(&anchor);
            assert_eq!(parse(&text), Some(anchor));
            assert_eq!(parse(&text.replace('\n', "\r\n")), Some(anchor));
            for at in 0..text.len() - 1 {
                let mut damaged = text.clone().into_bytes();
                damaged[at] ^= 4;
                assert_eq!(parse(str::from_utf8(&damaged).unwrap()), None, "{at}");
                assert_eq!(parse(&text[..at]), None, "{at}");
            }
        }
    }
}
