//! The patterns by which dead letters are grouped.

use tanda_model::error_pattern;

#[test]
fn ids_of_any_length_are_masked_but_names_and_codes_stay() {
    for (error, pattern) in [
        ("account a1 is closed", "account * is closed"),
        ("account a11 is closed", "account * is closed"),
        ("no user7 in INV42", "no * in *"),
        ("a11 not found", "* not found"),
        ("error: a11 not found", "error: * not found"),
        ("bad sha256 from S3 for u9", "bad sha256 from S3 for *"),
        ("S3Error on k8s", "S3Error on k8s"),
        ("error E101, sqlstate 42P01", "error E101, sqlstate 42P01"),
    ] {
        assert_eq!(error_pattern(error), pattern);
        assert_eq!(error_pattern(pattern), pattern);
    }
}
