//! Test fixtures: a CA in a temporary directory, identities issued at arbitrary times, and members that
//! return a fixed response.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use tempfile::TempDir;
use wmall_proto::ids::ClusterId;
use wmall_proto::rpc::{MetadataRequest, Request, Response};
use wmall_proto::{MetadataAddress, NodeName, Role, RpcError};

use crate::authority::create_authority;
use crate::endpoint::Endpoint;
use crate::identity::Identity;
use crate::issuer::{Issuer, Subject};
use crate::serve::{Handler, Incoming};

pub(crate) const HOUR: Duration = Duration::from_secs(3600);
pub(crate) const DAY: Duration = Duration::from_secs(86_400);
/// Validity period of test certificates.
pub(crate) const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(30 * 86_400);

/// A request without parameters.
pub(crate) const STATUS_REQUEST: Request = Request::Metadata(MetadataRequest::Status);

pub(crate) struct TestCluster {
    root: TempDir,
}

impl TestCluster {
    pub(crate) fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        create_authority(&root.path().join("ca"), ClusterId([7; 16])).unwrap();
        Self { root }
    }

    pub(crate) fn issuer(&self) -> Issuer {
        Issuer::load(&self.root.path().join("ca")).unwrap()
    }

    /// Returns the path of a subdirectory, without creating it.
    pub(crate) fn directory(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Issues an identity at time `now` and returns its directory.
    pub(crate) fn issue(&self, role: Role, name: &str, now: SystemTime) -> PathBuf {
        let directory = self.directory(name);
        self.issuer()
            .issue_at(&directory, &certificate_subject(role, name), now)
            .unwrap();
        directory
    }

    /// Issues an identity at the current time and loads it.
    pub(crate) fn identity(&self, role: Role, name: &str) -> Identity {
        Identity::load(&self.issue(role, name, SystemTime::now())).unwrap()
    }
}

pub(crate) fn certificate_subject(role: Role, name: &str) -> Subject {
    Subject {
        role,
        node: NodeName::new(name).unwrap(),
        lifetime: CERTIFICATE_LIFETIME,
        map_version: 0,
    }
}

pub(crate) fn loopback() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

/// A handler that returns the same response to every call and counts the calls.
pub(crate) struct FixedResponder {
    response: Result<Response, RpcError>,
    call_count: AtomicUsize,
}

impl FixedResponder {
    pub(crate) fn new(response: Result<Response, RpcError>) -> Arc<Self> {
        Arc::new(Self {
            response,
            call_count: AtomicUsize::new(0),
        })
    }

    pub(crate) fn call_count(&self) -> usize {
        self.call_count.load(Ordering::SeqCst)
    }
}

impl Handler for FixedResponder {
    async fn handle(&self, call: Incoming) {
        self.call_count.fetch_add(1, Ordering::SeqCst);
        call.replier.send(self.response.clone()).await;
    }
}

/// Serves calls until the test's runtime shuts down.
pub(crate) fn serve<H: Handler>(identity: &Identity, handler: Arc<H>) -> MetadataAddress {
    let endpoint = Endpoint::server(loopback(), identity).unwrap();
    let address = endpoint.address().unwrap().into();
    wmall_tasks::spawn(async move { endpoint.serve(handler).await });
    MetadataAddress {
        name: identity.peer().node.clone(),
        address,
    }
}
