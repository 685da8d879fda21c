//! `tanda throttle bucket`.

use clap::Args;
use tanda_client::admin::BucketId;

use super::{Details, bucket_json, bucket_name, check_keyed_by_tenant, counts, next_capacity};
use crate::{
    connect::Target, failure::Failure, output::json_or_text, resources::throttles::limit,
    text::grouped,
};

#[derive(Args, Debug)]
#[command(
    after_help = "A bucket with no deliveries in its current windows is shown as empty, \
     even if it had some earlier."
)]
pub(crate) struct BucketArgs {
    /// Throttle name, as `tanda throttle list` shows it
    name: String,
    /// Values of the throttle's key, one per part; none for a throttle without a key
    #[arg(value_name = "VALUE")]
    values: Vec<String>,
    /// Show the bucket shared by jobs that lack the key
    #[arg(long, conflicts_with = "values")]
    shared: bool,
    /// The tenant, for a throttle with one bucket for each tenant
    #[arg(long, conflicts_with_all = ["values", "shared"])]
    tenant: Option<String>,
}

pub(super) async fn run(mut args: BucketArgs, mut target: Target) -> Result<(), Failure> {
    let throttle = args.name;
    if let Some(tenant) = args.tenant {
        check_keyed_by_tenant(&throttle, target.clone()).await?;
        args.values = vec![tenant];
    }
    let admin = target.admin().await?;
    let failed = |error| Failure::request(format!("read throttle {throttle:?}"), &error);
    let summary = admin
        .throttle_stats(&throttle, 0)
        .await
        .map_err(failed)?
        .summary;
    let parts = summary.key.parts.len();
    if !args.shared && args.values.len() != parts {
        return Err(Failure::Usage(format!(
            "throttle {throttle:?} is keyed by {}, so a bucket is identified by {parts} \
             values, not {}",
            match parts {
                0 => "nothing".to_owned(),
                _ => crate::text::key_parts::shown(&summary.key),
            },
            args.values.len(),
        )));
    }
    let id = if args.shared {
        BucketId::Shared
    } else {
        BucketId::Values(args.values)
    };
    let bucket = admin
        .throttle_bucket(&throttle, &id)
        .await
        .map_err(failed)?;
    let details = Details::read(&throttle, &mut target).await;
    json_or_text(target.json, &bucket_json(&bucket, &details), |out| {
        out.field("bucket", bucket_name(&bucket.id))?;
        if let Some(usage) = details.override_usage(&bucket.id) {
            out.field("override", usage)?;
        } else {
            for (limit_of, count) in summary.limits.iter().zip(counts(&bucket, &summary)) {
                out.field(&format!("at most {}", limit(limit_of)), count)?;
            }
        }
        out.field("throttled", grouped(bucket.waiting))?;
        out.field("capacity", next_capacity(&bucket))
    })
}
