use std::sync::Mutex;
use std::time::SystemTime;

use wmall_proto::MetadataAddress;
use wmall_proto::Role;
use wmall_proto::rpc::Request;

use super::*;
use crate::serve::{Handler, Incoming};
use crate::testing::{
    CERTIFICATE_LIFETIME, DAY, FixedResponder, HOUR, TestCluster, loopback, serve,
};

/// A renewal handler that issues certificates using an adjustable clock.
struct RenewHandler {
    issuer: Issuer,
    clock: Mutex<SystemTime>,
}

impl Handler for RenewHandler {
    async fn handle(&self, call: Incoming) {
        let Incoming {
            peer,
            request,
            replier,
            ..
        } = call;
        let Request::Metadata(MetadataRequest::Renew { csr }) = request else {
            return;
        };

        let subject = Subject {
            role: peer.role,
            node: peer.node,
            lifetime: CERTIFICATE_LIFETIME,
            map_version: 0,
        };
        let now = *self.clock.lock().unwrap();
        replier
            .send(
                self.issuer
                    .issue_for_request_at(&csr, &subject, now)
                    .map(Response::Renewed),
            )
            .await;
    }
}

/// A data node that renews its certificate through one metadata node.
struct RenewalFixture {
    member: Arc<RenewHandler>,
    renewal: Renewal,
}

impl RenewalFixture {
    fn new(cluster: &TestCluster, refusing: &[MetadataAddress]) -> Self {
        let folder = cluster.issue(Role::Data, "data-1", SystemTime::now() - 21 * DAY);
        let member = Arc::new(RenewHandler {
            issuer: cluster.issuer(),
            clock: Mutex::new(SystemTime::now()),
        });

        let issuing = serve(
            &cluster.identity(Role::Metadata, "metadata-9"),
            member.clone(),
        );
        let mut addresses = refusing.to_vec();
        addresses.push(issuing);

        let endpoint = Endpoint::client(&Identity::load(&folder).unwrap()).unwrap();
        let members = Arc::new(Members::new(endpoint, &addresses));
        Self {
            member,
            renewal: Renewal {
                folder,
                by: RenewBy::Members(members),
            },
        }
    }

    /// Sets the metadata node's clock, then renews.
    async fn renew_at(&self, clock: SystemTime) -> Result<Identity, RpcError> {
        *self.member.clock.lock().unwrap() = clock;
        self.renewal.renew().await
    }

    /// Returns the time of issue of the certificate that would be loaded at time `now`.
    fn loaded_issue_time(&self, now: SystemTime) -> u64 {
        Identity::load_at_time(&self.renewal.folder, to_unix_ms(now))
            .unwrap()
            .peer()
            .issued_ms
    }
}

fn to_unix_ms(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .unwrap()
        .as_millis() as u64
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renewal_tries_next_member_after_any_error() {
    let cluster = TestCluster::new();
    let refuses = |name: &str, code: ErrorCode| {
        let responder = FixedResponder::new(Err(RpcError::new(code, "mine")));
        serve(&cluster.identity(Role::Metadata, name), responder)
    };
    let refusing = [
        refuses("metadata-1", ErrorCode::Denied),
        refuses("metadata-2", ErrorCode::BadRequest),
    ];
    let fixture = RenewalFixture::new(&cluster, &refusing);

    let now = SystemTime::now();
    assert_eq!(
        fixture.renew_at(now).await.unwrap().peer().issued_ms,
        to_unix_ms(now)
    );
    assert_eq!(fixture.loaded_issue_time(now), to_unix_ms(now));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn future_certificate_is_used_once_valid() {
    let cluster = TestCluster::new();
    let fixture = RenewalFixture::new(&cluster, &[]);
    let now = SystemTime::now();
    let before = fixture.loaded_issue_time(now);

    let ahead = now + 40 * DAY;
    let error = fixture.renew_at(ahead).await.unwrap_err();
    assert!(
        error
            .reason
            .starts_with("the new certificate is not valid for another "),
        "{error}"
    );

    // The current certificate stays in use until the new one becomes valid.
    assert_eq!(fixture.loaded_issue_time(now), before);
    assert_eq!(fixture.loaded_issue_time(ahead), to_unix_ms(ahead));

    // The issuer's clock is corrected.
    assert_eq!(
        fixture.renew_at(now).await.unwrap().peer().issued_ms,
        to_unix_ms(now)
    );
    assert_eq!(fixture.loaded_issue_time(now), to_unix_ms(now));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pending_certificate_is_not_replaced_by_a_later_one() {
    let cluster = TestCluster::new();
    let fixture = RenewalFixture::new(&cluster, &[]);
    let now = SystemTime::now();
    let before = fixture.loaded_issue_time(now);

    // To a node whose clock is three hours slow, the issuer appears ahead at every attempt.
    let first = now + 3 * HOUR;
    fixture.renew_at(first).await.unwrap_err();
    fixture.renew_at(first + HOUR).await.unwrap_err();
    assert_eq!(fixture.loaded_issue_time(now), before);
    assert_eq!(fixture.loaded_issue_time(now + 3 * HOUR), to_unix_ms(first));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_certificate_is_not_stored() {
    let cluster = TestCluster::new();
    let fixture = RenewalFixture::new(&cluster, &[]);
    let now = SystemTime::now();
    let before = fixture.loaded_issue_time(now);

    let error = fixture.renew_at(now - 31 * DAY).await.unwrap_err();
    assert_eq!(
        error.reason,
        "the new certificate has already expired according to the local clock"
    );
    assert_eq!(fixture.loaded_issue_time(now), before);
    assert_eq!(fixture.loaded_issue_time(now - 21 * DAY), before);
}

/// Runs the renewal for a metadata node's identity in `folder` until it switches to another certificate.
async fn run_until_renewed(cluster: &TestCluster, folder: PathBuf) -> Peer {
    // Start with the newest certificate, like a process that was already running when the clock changed.
    let endpoint = Endpoint::server(
        loopback(),
        &Identity::load_with_certificate(&folder, CERT_FILE).unwrap(),
    )
    .unwrap();

    let (sender, mut renewals) = tokio::sync::mpsc::unbounded_channel();
    let renewal = Renewal {
        folder,
        by: RenewBy::Issuer(Arc::new(cluster.issuer()), CERTIFICATE_LIFETIME),
    };
    let on_renewed = move |identity: &Identity| {
        let _ = sender.send(identity.peer().clone());
    };

    let running = tokio::spawn(renewal.run(endpoint.clone(), on_renewed));
    let renewed = renewals.recv().await.unwrap();
    running.abort();
    assert_eq!(endpoint.peer(), renewed);
    renewed
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn future_certificate_is_renewed_immediately() {
    let cluster = TestCluster::new();
    let ahead = SystemTime::now() + 40 * DAY;
    let directory = cluster.issue(Role::Metadata, "metadata-1", ahead);

    let shown = run_until_renewed(&cluster, directory.clone()).await;
    assert!(
        shown.is_valid(now_ms()) && !shown.is_due(now_ms()),
        "{shown:?}"
    );
    assert_eq!(Identity::load(&directory).unwrap().peer(), &shown);

    // A certificate that is not valid yet is not kept as the fallback.
    assert!(!directory.join(PREVIOUS_CERT_FILE).exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clock_rollback_restores_previous_certificate() {
    let cluster = TestCluster::new();
    let now = SystemTime::now();
    let directory = cluster.issue(Role::Metadata, "metadata-1", now - DAY);
    let former = Identity::load(&directory).unwrap();

    // Simulate a renewal that took place while the clock was ahead.
    let csr = certificate_request(&former.key_pair().unwrap()).unwrap();
    let subject = crate::testing::certificate_subject(Role::Metadata, "metadata-1");
    let issued = cluster
        .issuer()
        .issue_for_request_at(&csr, &subject, now + 40 * DAY)
        .unwrap();
    std::fs::rename(
        directory.join(CERT_FILE),
        directory.join(PREVIOUS_CERT_FILE),
    )
    .unwrap();
    write_chain(
        &directory,
        CERT_FILE,
        &[&issued.certificate, &issued.issuer],
    )
    .unwrap();

    assert_eq!(&run_until_renewed(&cluster, directory).await, former.peer());
}
