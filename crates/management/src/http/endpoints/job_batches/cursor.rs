//! The cursor of a list of batches, which must fit a URL whatever the length of a fairness key.

use data_encoding::BASE64URL_NOPAD;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};
use tanda_model::manage::job_batches::{
    JobBatchName, ListJobBatches, NAME_BYTES_MAX, PAGE_JOB_BATCHES_MAX,
};

use super::target::Target;
use crate::http::protocol::{Problem, bad_query};

const PREFIX_BYTES_MAX: usize = 1024;

/// The last batch that a page has examined.
#[derive(Serialize, Deserialize)]
pub(super) struct Cursor {
    /// Only a prefix if there is a `digest`.
    fairness_key: String,
    name: String,
    /// Of the whole key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    digest: Option<String>,
}

impl Cursor {
    pub(super) fn encode(last: JobBatchName) -> String {
        let mut key = last.fairness_key;
        let digest = (key.len() > PREFIX_BYTES_MAX).then(|| digest(&key));
        key.truncate(key.floor_char_boundary(PREFIX_BYTES_MAX));
        let cursor = Self {
            fairness_key: key,
            name: last.name,
            digest,
        };
        BASE64URL_NOPAD.encode(json!(cursor).to_string().as_bytes())
    }

    pub(super) fn decode(text: &str) -> Result<Self, Problem> {
        let bytes = BASE64URL_NOPAD.decode(text.as_bytes()).ok();
        let last = bytes.and_then(|it| serde_json::from_slice(&it).ok());
        last.ok_or_else(|| bad_query(format!("cursor is {text:?}, not the next_cursor of a page")))
    }

    /// The batch after which `list` continues. If a long key has no batch left, the list continues
    /// at the key's prefix, and so may repeat batches but skips none.
    pub(super) async fn resolve(
        self,
        target: &Target<'_>,
        list: &ListJobBatches,
    ) -> Result<JobBatchName, Problem> {
        let prefix = self.fairness_key;
        let key = match &self.digest {
            Some(wanted) => find_key(target, list, &prefix, wanted).await?,
            None => Some(prefix.clone()),
        };
        Ok(JobBatchName {
            name: key.as_ref().map_or_else(String::new, |_| self.name),
            fairness_key: key.unwrap_or(prefix),
        })
    }
}

/// Searches the keys that start with `prefix` for the one with the digest `wanted`.
async fn find_key(
    target: &Target<'_>,
    list: &ListJobBatches,
    prefix: &str,
    wanted: &str,
) -> Result<Option<String>, Problem> {
    if let Some(key) = &list.fairness_key {
        return Ok((digest(key) == wanted).then(|| key.clone()));
    }
    let mut passed = prefix.to_owned();
    loop {
        let request = ListJobBatches {
            vhost: list.vhost,
            queue: list.queue.clone(),
            fairness_key: None,
            state: None,
            after: Some(JobBatchName {
                fairness_key: passed,
                // This sorts after every name, which skips the key's other batches.
                name: char::MAX.to_string().repeat(NAME_BYTES_MAX),
            }),
            limit: PAGE_JOB_BATCHES_MAX,
        };
        let batches = target.ask(request).await?.batches.into_iter();
        let keys = batches.map(|it| it.fairness_key);
        let mut keys: Vec<_> = keys.take_while(|it| it.starts_with(prefix)).collect();
        keys.dedup();
        if let Some(key) = keys.iter().find(|it| digest(it) == wanted) {
            return Ok(Some(key.clone()));
        }
        let Some(last) = keys.pop() else {
            return Ok(None);
        };
        passed = last;
    }
}

fn digest(key: &str) -> String {
    BASE64URL_NOPAD.encode(&Sha256::digest(key))
}
