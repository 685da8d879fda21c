//! `tanda throttle list`.

use serde_json::json;
use tanda_api::throttle::ThrottleList;

use crate::{
    args::verb::Object,
    connect::{Target, decode, segment},
    failure::Failure,
    output::{Listing, Selection, cells},
    resources::throttles::{limits, summaries},
    text::key_parts,
};

const PATH: &str = "/api/tanda/throttles";

pub(super) async fn run(selection: Selection, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost();
    let api = target.http()?;
    let mut listing = Listing::new(
        &["THROTTLE", "VHOST", "AT MOST", "FOR EACH"],
        &["DECLARED BY"],
    );
    let mut next = Some(PATH.to_owned());
    while let Some(path) = next {
        let mut page: ThrottleList = decode(&api.read_and_warn(&path).await?)?;
        page.throttles
            .retain(|it| vhost.is_none() || it.vhost.is_none() || it.vhost == vhost);
        for throttle in page.throttles {
            let (object, scope) = (
                json!(throttle),
                throttle.vhost.unwrap_or_else(|| "(all)".to_owned()),
            );
            let rows = summaries(&[throttle.throttle])
                .into_iter()
                .map(|(throttle, counts)| {
                    let texts = [
                        throttle.name.clone(),
                        scope.clone(),
                        limits(&throttle, &counts),
                        key_parts::shown(&throttle.key),
                    ];
                    cells(texts, [u64::from(throttle.declaring_subscribers)])
                });
            listing.add_rows(object, rows);
        }
        next = page
            .next_cursor
            .map(|it| format!("{PATH}?cursor={}", segment(&it)));
    }
    // An empty list must not hide a misspelled name.
    if let Some(name) = vhost.as_deref().filter(|_| listing.is_empty())
        && matches!(
            api.exists(&format!("/api/vhosts/{}", segment(name))).await,
            Ok(false)
        )
    {
        return Err(Object::new("vhost", name).missing());
    }
    listing.print(&selection, target.json)
}
