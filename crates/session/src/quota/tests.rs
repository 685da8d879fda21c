use std::sync::Arc;

use tanda_model::{
    ApiKeyId, Millis, PublishError, PublishItem, PublishTarget, Quota, QuotaTable, Resource,
    Subject, Usage,
};

use super::{Admission, Ledger, Pace};

const KEY: Subject = Subject::Key(ApiKeyId(7));

fn vhost() -> Subject {
    Subject::Vhost("v".into())
}

fn user() -> Subject {
    Subject::User("u".into())
}

fn limit(ledger: &Ledger, limits: &[(Subject, Resource, i64)]) {
    let mut table = QuotaTable::new();
    for (subject, resource, value) in limits {
        let quota: &mut Quota = table.entry(subject.clone()).or_default();
        quota.0.insert(*resource, *value);
    }
    ledger.set_table(Arc::new(table));
}

fn connect(ledger: &Arc<Ledger>, principal: Subject) -> Result<Admission, String> {
    let mut admission = Admission::default();
    admission.attach(ledger);
    let admitted = admission.admit("v", Some(principal));
    admitted.map_err(|error| error.to_string())?;
    admission.refresh();
    Ok(admission)
}

fn usage(ledger: &Ledger, subject: &Subject, resource: Resource) -> (u64, u64) {
    let Usage { used, refusals } = ledger.usage(subject, resource, Millis(0)).unwrap();
    (used, refusals)
}

/// Publishes until the connection has to wait.
fn drain(admission: &mut Admission, now: u64) -> u64 {
    let sent = (0..100_000).take_while(|_| admission.pace(Millis(now)) == Pace::Now);
    sent.count() as u64
}

#[test]
fn a_connection_counts_for_all_its_subjects_or_for_none() {
    let ledger = Arc::default();
    let first = connect(&ledger, user()).unwrap();
    let limits = [
        (user(), Resource::Connections, 1),
        (vhost(), Resource::Connections, 2),
        (KEY, Resource::Connections, -1),
    ];
    limit(&ledger, &limits);
    assert_eq!(
        connect(&ledger, user()).unwrap_err(),
        "user connection limit (1) is reached for user 'u', with 1 open; close a connection or \
         raise max-connections"
    );
    assert_eq!(usage(&ledger, &vhost(), Resource::Connections), (1, 0));
    let second = connect(&ledger, KEY).unwrap();
    assert!(connect(&ledger, KEY).unwrap_err().contains("vhost 'v'"));
    drop((first, second));
    assert_eq!(usage(&ledger, &vhost(), Resource::Connections), (0, 1));
    assert_eq!(usage(&ledger, &user(), Resource::Connections), (0, 1));
}

#[test]
fn channels_move_with_their_connection_to_another_principal() {
    let ledger = Arc::default();
    let mut admission = connect(&ledger, user()).unwrap();
    let limits = [
        (vhost(), Resource::Connections, 1),
        (vhost(), Resource::Channels, 2),
        (KEY, Resource::Channels, 1),
    ];
    limit(&ledger, &limits);
    admission.open_channel().unwrap();
    admission.open_channel().unwrap();
    let full = tanda_model::QuotaExceeded {
        subject: vhost(),
        resource: Resource::Channels,
        limit: 2,
        used: 2,
    };
    assert_eq!(
        admission.open_channel().unwrap_err().to_string(),
        full.to_string()
    );
    assert_eq!(admission.admit("v", Some(KEY)).unwrap_err().subject, KEY);
    admission.close_channel();
    admission.admit("v", Some(KEY)).unwrap();
    let used = |subject| usage(&ledger, &subject, Resource::Channels).0;
    assert_eq!([vhost(), user(), KEY].map(used), [1, 0, 1]);
    admission.release();
    drop(admission);
    assert_eq!([vhost(), user(), KEY].map(used), [0, 0, 0]);
}

#[test]
fn paused_and_retrying_publishers_share_one_rate_without_starving() {
    for rate in [3, 100, 5_000] {
        let ledger = Arc::<Ledger>::default();
        limit(&ledger, &[(vhost(), Resource::PublishRate, rate)]);
        let [mut a, mut b] = [0; 2].map(|_| connect(&ledger, user()).unwrap());
        let (rate, mut sent) = (rate.cast_unsigned(), [0; 3]);
        for now in 0..10_000 {
            sent[0] += drain(&mut a, now);
            sent[1] += drain(&mut b, now);
            sent[2] += ledger.take(&[vhost()], Millis(now), 1_000).count;
            // A full bucket, its refill, and one batch that overdraws it.
            let allowed = rate + rate * now / 1000 + rate;
            assert!(sent.iter().sum::<u64>() <= allowed, "{sent:?} at {now}");
        }
        assert!(sent.iter().sum::<u64>() >= rate * 10, "{sent:?}");
        assert!(sent.iter().all(|it| *it >= rate), "{sent:?} of {rate}");
    }
}

#[test]
fn a_batch_gets_what_the_strictest_rate_leaves() {
    let ledger = Arc::<Ledger>::default();
    let limits = [
        (vhost(), Resource::PublishRate, 100),
        (KEY, Resource::PublishRate, 10),
    ];
    limit(&ledger, &limits);
    let mut by_key = connect(&ledger, KEY).unwrap();
    let mut items = [PublishItem::default(); 25];
    // A message that is refused anyway uses none of the rate.
    items[0].target = PublishTarget::Refused(PublishError::Forbidden);
    let refusal = by_key.limit(Millis(0), &mut items).unwrap().unwrap();
    let admitted = items.map(|it| it.target == PublishTarget::Route);
    assert_eq!(admitted, core::array::from_fn(|at| (1..=10).contains(&at)));
    assert_eq!(refusal.retry_after_ms, 100);
    assert_eq!(
        refusal.error.to_string(),
        "publish rate limit of API key 'k7' (10 per second) is reached, with 10 in the last \
         second; publish more slowly or raise max-publish-rate"
    );
    assert!(by_key.limit(Millis(99), &mut items[1..2]).is_err());
    assert_eq!(by_key.limit(Millis(100), &mut items[1..2]), Ok(None));
    // The virtual host has 99 left. A batch within the rate is admitted or refused as a whole.
    let take = |now, wanted| ledger.take(&[vhost()], Millis(now), wanted).count;
    assert_eq!(
        [take(100, 90), take(100, 90), take(900, 1), take(920, 1)],
        [90, 90, 0, 1]
    );
}

#[test]
fn a_changed_rate_applies_to_a_paused_publisher() {
    let ledger = Arc::<Ledger>::default();
    limit(&ledger, &[(user(), Resource::PublishRate, 1)]);
    let mut admission = connect(&ledger, user()).unwrap();
    assert_eq!(drain(&mut admission, 0), 1);
    assert_eq!(admission.pace(Millis(0)), Pace::Wait(Millis(250)));
    limit(&ledger, &[(user(), Resource::PublishRate, 0)]);
    admission.refresh();
    assert!(matches!(admission.pace(Millis(1)), Pace::Never(_)));
    limit(&ledger, &[(user(), Resource::PublishRate, i64::MAX)]);
    admission.refresh();
    assert_eq!(drain(&mut admission, u64::MAX), 100_000);
    limit(&ledger, &[]);
    admission.refresh();
    assert!(!admission.is_paced());
}

#[test]
fn a_virtual_host_leaves_connections_to_the_others() {
    let ledger = Arc::new(Ledger::default());
    ledger.set_connections_max(20);
    let fill = || -> Vec<_> { (0..30).flat_map(|_| connect(&ledger, user())).collect() };
    ledger.set_vhost_count(1);
    assert_eq!(fill().len(), 20);
    ledger.set_vhost_count(2);
    let open = fill();
    assert_eq!(open.len(), 17);
    let refusal = connect(&ledger, KEY).err().unwrap();
    assert!(
        refusal.contains("share of the connection limit of 20"),
        "{refusal}"
    );
    let mut other = Admission::default();
    other.attach(&ledger);
    assert_eq!(other.admit("other", None), Ok(()));
}
