//! The data directory of a stopped broker.

use std::{env, path::PathBuf};

use clap::Args;
use serde_json::{Value, json};
use tanda_runtime::recovery::repair::{AbsentQueue, Inspection, RepairError};

use crate::{
    connect::{credentials::UnusedKeyArgs, is_in_image},
    failure::Failure,
    image::{config_files, volume},
};

const DATA_DIR_ENV: &str = "TANDA_DATA_DIR";
const DATA_DIR_DEFAULT: &str = "tanda-data";

#[derive(Args, Debug)]
pub(crate) struct DataDirArgs {
    /// The data directory [env: TANDA_DATA_DIR] [default: tanda-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    _key: UnusedKeyArgs,
}

impl DataDirArgs {
    pub(crate) fn path(&self) -> Result<PathBuf, Failure> {
        let set = || env::var_os(DATA_DIR_ENV).filter(|it| !it.is_empty());
        let path = self.data_dir.clone().or_else(|| set().map(PathBuf::from));
        match path {
            Some(path) => Ok(path),
            None if is_in_image() => {
                let environment = config_files::environment().map_err(|(path, error)| {
                    Failure::io(format!("read {}", path.display()), error)
                })?;
                volume::data_dir(&environment, &mut Vec::new()).map_err(Failure::Refused)
            }
            None => Ok(PathBuf::from(DATA_DIR_DEFAULT)),
        }
    }

    pub(crate) fn open(&self) -> Result<Inspection, Failure> {
        Inspection::open(&self.path()?).map_err(|error| failure(&error))
    }
}

pub(crate) fn failure(error: &RepairError) -> Failure {
    Failure::Refused(error.to_string())
}

/// Names a queue whose messages are missing.
pub(crate) fn absent_text(queue: &AbsentQueue) -> String {
    let AbsentQueue { vhost, name, group } = queue;
    format!("queue {name} in virtual host {vhost} (group {group})")
}

pub(crate) fn absent_json(queues: &[AbsentQueue]) -> Value {
    let describe =
        |it: &AbsentQueue| json!({ "vhost": it.vhost, "name": it.name, "group": it.group.0 });
    queues.iter().map(describe).collect()
}
