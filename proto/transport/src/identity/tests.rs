use std::time::{SystemTime, UNIX_EPOCH};

use super::*;
use crate::certificate::PREVIOUS_CERT_FILE;
use crate::issuer::write_chain;
use crate::testing::{CERTIFICATE_LIFETIME, DAY, HOUR, TestCluster};

const SKEW_MS: u64 = 3_600_000;

fn to_unix_ms(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

/// Returns a certificate that was issued at hour 100 and is valid for 30 hours.
fn sample_peer() -> Peer {
    let hours = |n: u64| n * SKEW_MS;
    Peer {
        cluster: ClusterId([7; 16]),
        role: Role::Data,
        node: NodeName::new("data-1").unwrap(),
        map_version: 0,
        issued_ms: hours(100),
        begins_ms: hours(99),
        expires_ms: hours(130),
    }
}

#[test]
fn renewal_is_due_at_two_thirds_or_if_not_yet_valid() {
    let peer = sample_peer();
    let hours = |n: u64| n * SKEW_MS;

    assert_eq!(peer.due_in(hours(99)), 21 * HOUR);
    assert_eq!(peer.due_in(hours(100)), 20 * HOUR);
    assert_eq!(peer.due_in(hours(120) - 1), Duration::from_millis(1));
    assert!(peer.is_due(hours(120)) && peer.is_due(hours(131)));

    // Not valid yet by the local clock.
    assert!(peer.is_due(hours(99) - 1) && peer.is_due(0));
    let valid =
        [hours(99) - 1, hours(99), hours(130) - 1, hours(130)].map(|now| peer.is_valid(now));
    assert_eq!(valid, [false, true, true, false]);

    // A late time of issue in the serial number does not postpone the renewal.
    let late = Peer {
        issued_ms: hours(1000),
        ..peer
    };
    assert_eq!(late.due_in(hours(100)), 20 * HOUR);
}

#[test]
fn validity_starts_before_time_of_issue() {
    let cluster = TestCluster::new();
    let now = SystemTime::now();
    let identity = Identity::load(&cluster.issue(Role::Data, "data-1", now)).unwrap();

    let seconds = |n: u64| n / 1000 * 1000;
    let Peer {
        issued_ms,
        begins_ms,
        expires_ms,
        ..
    } = *identity.peer();
    assert_eq!(issued_ms, to_unix_ms(now));
    assert_eq!(begins_ms, seconds(to_unix_ms(now - HOUR)));
    assert_eq!(expires_ms, seconds(to_unix_ms(now + CERTIFICATE_LIFETIME)));

    // Clocks may differ by an hour.
    assert!(!identity.peer().is_ahead(to_unix_ms(now - HOUR)));
    assert!(identity.peer().is_ahead(to_unix_ms(now - HOUR) - 1000));
}

/// Creates an identity directory whose current and previous certificates share a key and were issued at
/// `newest` and `former`.
fn issue_current_and_previous(
    cluster: &TestCluster,
    newest: SystemTime,
    former: SystemTime,
) -> std::path::PathBuf {
    let directory = cluster.issue(Role::Data, "data-1", newest);
    let key = Identity::load(&directory).unwrap().key_pair().unwrap();
    let csr = crate::join::certificate_request(&key).unwrap();
    let subject = crate::testing::certificate_subject(Role::Data, "data-1");
    let issued = cluster
        .issuer()
        .issue_for_request_at(&csr, &subject, former)
        .unwrap();
    write_chain(
        &directory,
        PREVIOUS_CERT_FILE,
        &[&issued.certificate, &issued.issuer],
    )
    .unwrap();
    directory
}

#[test]
fn load_falls_back_to_previous_certificate() {
    let cluster = TestCluster::new();
    let now = SystemTime::now();
    let directory = issue_current_and_previous(&cluster, now, now - 20 * DAY);
    let issued = |at: SystemTime| {
        Identity::load_at_time(&directory, to_unix_ms(at))
            .unwrap()
            .peer()
            .issued_ms
    };

    // Load the identity at five times: before the newest certificate is valid, while both
    // certificates are valid, after the previous one has expired, after both have expired, and
    // before either is valid.
    assert_eq!(issued(now - 2 * HOUR), to_unix_ms(now - 20 * DAY));
    assert_eq!(issued(now), to_unix_ms(now));
    assert_eq!(issued(now + 11 * DAY), to_unix_ms(now));
    assert_eq!(issued(now + 31 * DAY), to_unix_ms(now));
    assert_eq!(issued(now - 21 * DAY), to_unix_ms(now));
}

#[test]
fn previous_certificate_of_other_key_is_ignored() {
    let cluster = TestCluster::new();
    let now = SystemTime::now();
    let directory = issue_current_and_previous(&cluster, now, now - 20 * DAY);
    let other_cluster = TestCluster::new();
    let other = issue_current_and_previous(&other_cluster, now, now - 20 * DAY);
    std::fs::copy(
        other.join(PREVIOUS_CERT_FILE),
        directory.join(PREVIOUS_CERT_FILE),
    )
    .unwrap();

    let early = to_unix_ms(now - 2 * HOUR);
    assert_eq!(
        Identity::load_at_time(&directory, early)
            .unwrap()
            .peer()
            .issued_ms,
        to_unix_ms(now)
    );

    // Issuing a new identity into the directory removes the previous certificate.
    cluster.issue(Role::Data, "data-1", now);
    assert!(!directory.join(PREVIOUS_CERT_FILE).exists());
}
