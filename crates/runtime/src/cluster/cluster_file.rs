//! The file that names a data directory's cluster (`docs/development/formats/data-directory.md`).
//! It outlasts damage to the log, so that the node can return to that cluster.

use std::{fmt, fs, io, path::Path};

use tanda_model::ClusterView;

use crate::storage::data_dir::{DataDirError, replace_file};

const NAME: &str = "cluster";
const HEADER: &str = "tanda cluster member, version 1";

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterFile {
    pub(super) cluster_id: u128,
    /// The addresses of the other members.
    pub peers: Vec<String>,
}

impl ClusterFile {
    pub(super) fn of(view: &ClusterView) -> Self {
        let others = view.nodes.iter().filter(|it| Some(it.id) != view.own_id);
        Self {
            cluster_id: view.cluster_id,
            peers: others.map(|it| it.info.address.clone()).collect(),
        }
    }

    /// `None` if the directory has never served a cluster.
    ///
    /// # Errors
    /// If the file is unreadable or damaged.
    pub fn read(data_dir: &Path) -> Result<Option<Self>, DataDirError> {
        let path = data_dir.join(NAME);
        let parsed = match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => Err(error.to_string()),
            Ok(text) => Self::parse(&text).ok_or_else(|| "it is damaged".to_owned()),
        };
        parsed.map(Some).map_err(|problem| DataDirError::Identity {
            path,
            problem: format!("{problem}; delete the file, which the node writes again"),
        })
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        lines.next().filter(|it| *it == HEADER)?;
        let id = lines.next()?.strip_prefix("cluster ")?;
        let peers = lines.map(|line| line.strip_prefix("peer ").map(str::to_owned));
        Some(Self {
            cluster_id: u128::from_str_radix(id, 16).ok()?,
            peers: peers.collect::<Option<_>>()?,
        })
    }

    pub(super) fn write(&self, data_dir: &Path) -> io::Result<()> {
        replace_file(data_dir, NAME, &self.to_string())
    }
}

impl fmt::Display for ClusterFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}\ncluster {:032x}", self.cluster_id)?;
        self.peers
            .iter()
            .try_for_each(|it| writeln!(f, "peer {it}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable_and_anything_else_is_damage() {
        let text = "tanda cluster member, version 1\ncluster 000000000000000000000000000000ff\n\
                    peer a:1\npeer [::1]:2\n";
        let parsed = ClusterFile::parse(text).unwrap();
        assert_eq!((parsed.cluster_id, parsed.peers.len()), (255, 2));
        assert_eq!(parsed.to_string(), text);
        assert_eq!(
            ClusterFile::parse(&text.replace('\n', "\r\n")),
            Some(parsed)
        );
        for (from, to) in [
            ("1\ncl", "2\ncl"),
            ("ff", "fg"),
            ("peer a", "pear a"),
            (text, ""),
        ] {
            assert_eq!(ClusterFile::parse(&text.replace(from, to)), None, "{to}");
        }
    }
}
