//! Reads real certificates. They were made with `openssl ca -selfsign -enddate DATE`.

use quorate_connector::expiry;

const EXPIRED: &[u8] = include_bytes!("certificates/expired.der");
const VALID: &[u8] = include_bytes!("certificates/valid.der");
const FOREVER: &[u8] = include_bytes!("certificates/forever.der");

#[test]
fn an_expired_certificate_has_its_date() {
    // 2020-01-02 00:00:00 UTC
    assert_eq!(expiry(EXPIRED), Some(1_577_923_200));
}

#[test]
fn a_valid_certificate_has_its_date() {
    // 2060-03-04 05:06:07 UTC. From 2050 on, certificates write dates in another format.
    assert_eq!(expiry(VALID), Some(2_845_602_367));
}

#[test]
fn a_certificate_that_never_expires_ends_with_the_year_9999() {
    assert_eq!(expiry(FOREVER), Some(253_402_300_799));
}

#[test]
fn a_damaged_certificate_has_no_date() {
    assert_eq!(expiry(&VALID[..VALID.len() - 1]), None);
    assert_eq!(expiry(&[]), None);
}
