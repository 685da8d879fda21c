//! The options of a job that travel in headers.

use clap::{Args, builder::NonEmptyStringValueParser};
use tanda_api::settings::JobSettings;

use crate::{
    connect::{Target, decode, queue_path},
    failure::Failure,
    text::parse_ms,
};

#[derive(Args, Debug)]
pub(super) struct OptionArgs {
    /// From 0 to 255; a higher priority goes first. The queue needs a priority-header
    #[arg(long, value_name = "N")]
    priority: Option<u8>,
    /// Expire the job this long after it was sent. The queue needs a ttl-header
    #[arg(long, value_name = "DURATION", value_parser = parse_ms)]
    ttl: Option<u64>,
    /// The payload's MIME type, such as application/json
    #[arg(long, value_name = "TYPE", value_parser = NonEmptyStringValueParser::new())]
    content_type: Option<String>,
}

impl OptionArgs {
    /// # Errors
    /// The queue would ignore an option.
    pub(super) async fn headers(
        &self,
        queue: &str,
        target: &Target,
    ) -> Result<Vec<(String, String)>, Failure> {
        let content_type = self.content_type.clone();
        let mut headers = Vec::from_iter(content_type.map(|it| ("content-type".to_owned(), it)));
        if self.priority.is_none() && self.ttl.is_none() {
            return Ok(headers);
        }
        let settings = read_settings(queue, target.clone()).await?;
        let refuse = |flag: &str, reason: &str, header: &str| {
            Failure::Refused(format!(
                "queue {queue:?} would ignore --{flag}, because {reason}; set one with `tanda \
                 queue update QUEUE --{flag}-header {header}`"
            ))
        };
        if let Some(priority) = self.priority {
            let reason = "its max-priority is 0 or it has no priority-header";
            let name = settings.priority_header;
            let name = name.ok_or_else(|| refuse("priority", reason, "tanda-priority"))?;
            headers.push((name, priority.to_string()));
        }
        if let Some(ms) = self.ttl {
            let reason = "it has no ttl-header";
            let name = settings.ttl_header;
            let name = name.ok_or_else(|| refuse("ttl", reason, "tanda-ttl-ms"))?;
            headers.push((name, ms.to_string()));
        }
        Ok(headers)
    }
}

async fn read_settings(queue: &str, mut target: Target) -> Result<JobSettings, Failure> {
    let path = queue_path(target.take_vhost().as_deref(), queue) + "/job-settings";
    decode(&target.http()?.read(&path).await?)
}
