//! The serde attributes that compatibility depends on.

use serde_json::{from_value, json};
use tanda_api::{
    Field,
    health::{Health, Status},
    user::PutUser,
};

#[test]
fn a_response_of_another_version_is_read() {
    let health: Health = from_value(json!({"status": "draining", "new": 1})).unwrap();
    assert_eq!(health.status.to_string(), "draining");
    assert_eq!(Status::StorageFull.to_string(), "storage_full");
}

#[test]
fn a_request_distinguishes_null_from_absent() {
    let user: PutUser = from_value(json!({"password": null, "tags": ["a", 1]})).unwrap();
    assert!(matches!(user.password, Field::Invalid(_)));
    assert!(matches!(user.tags, Field::Invalid(_)));
    assert!(user.password_hash.is_absent());
    assert_eq!(json!(PutUser::default()), json!({}));
}
