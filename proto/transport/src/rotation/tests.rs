use std::sync::Arc;
use std::time::{Duration, SystemTime};

use wmall_proto::rpc::{MetadataRequest, Request, Response};
use wmall_proto::{MetadataAddress, Role};

use super::*;
use crate::endpoint::Endpoint;
use crate::identity::Identity;
use crate::members::Members;
use crate::renewal::{RenewBy, Renewal};
use crate::serve::{Handler, Incoming};
use crate::target::Target;
use crate::testing::{
    CERTIFICATE_LIFETIME, FixedResponder, TestCluster, certificate_subject, loopback, serve,
};

const TIMEOUT: Duration = Duration::from_secs(20);
const OVERLAP: TrustStage = TrustStage {
    generation: 2,
    is_settled: false,
};

/// Issues certificates with the issuers in a directory.
struct IssuingHandler(PathBuf);

impl Handler for IssuingHandler {
    async fn handle(&self, call: Incoming) {
        let subject = certificate_subject(call.peer.role, call.peer.node.as_str());
        let response = match call.request {
            Request::Metadata(MetadataRequest::Reissue(csr)) => {
                let issued = Authority::load(&self.0).unwrap().issue(&csr, &subject);
                issued.map(Response::Reissued)
            }
            _ => Ok(Response::Done),
        };
        call.replier.send(response).await;
    }
}

/// A process that serves calls and renews its certificate.
struct Process {
    directory: PathBuf,
    endpoint: Endpoint,
}

impl Process {
    fn start(directory: PathBuf, by: impl FnOnce(&Endpoint) -> RenewBy) -> Self {
        let endpoint = Endpoint::server(loopback(), &Identity::load(&directory).unwrap()).unwrap();
        let renewal = Renewal {
            folder: directory.clone(),
            by: by(&endpoint),
        };
        wmall_tasks::spawn(renewal.run(endpoint.clone(), |_| {}));

        let handler = Arc::new(IssuingHandler(directory.clone()));
        let serving = endpoint.clone();
        wmall_tasks::spawn(async move { serving.serve(handler).await });
        Self {
            directory,
            endpoint,
        }
    }

    fn metadata_node(cluster: &TestCluster) -> Self {
        let directory = metadata_directory(cluster, "metadata-1");
        Self::start(directory, |_| {
            RenewBy::Issuer(Arc::new(cluster.issuer()), CERTIFICATE_LIFETIME)
        })
    }

    fn data_node(cluster: &TestCluster, member: &Self) -> Self {
        let directory = cluster.issue(Role::Data, "data-1", SystemTime::now());
        Self::start(directory, |endpoint| {
            RenewBy::Members(Arc::new(Members::new(
                endpoint.clone(),
                &[member.address()],
            )))
        })
    }

    fn address(&self) -> MetadataAddress {
        MetadataAddress {
            name: self.endpoint.peer().node,
            address: self.endpoint.address().unwrap().into(),
        }
    }

    fn target(&self) -> Target {
        let MetadataAddress { name, address } = self.address();
        Target {
            role: self.endpoint.peer().role,
            node: name,
            address,
        }
    }

    /// Keeps calling `member`, as a node's heartbeats do, until this process has reached `stage`.
    async fn follow(&self, member: &Self, stage: TrustStage) {
        let following = async {
            while self.endpoint.trust_stage_and_end().0 != stage {
                is_served(&self.endpoint, &member.target()).await;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, following).await.unwrap();
        assert_eq!(
            Identity::load(&self.directory).unwrap().trust_stage(),
            stage
        );
    }
}

async fn is_served(from: &Endpoint, to: &Target) -> bool {
    let request = MetadataRequest::GetTopology { known: 0 }.into();
    from.call(to, &request, TIMEOUT).await.is_ok()
}

fn metadata_directory(cluster: &TestCluster, name: &str) -> PathBuf {
    let directory = cluster.issue(Role::Metadata, name, SystemTime::now());
    operator_authority(cluster).copy_to(&directory).unwrap();
    directory
}

fn operator_authority(cluster: &TestCluster) -> Authority {
    Authority::load(&cluster.directory("ca")).unwrap()
}

#[tokio::test]
async fn old_ca_works_during_the_overlap_and_not_after_it() {
    let cluster = TestCluster::new();
    let member = Process::metadata_node(&cluster);
    let data = Process::data_node(&cluster, &member);
    let old = Endpoint::client(&cluster.identity(Role::Admin, "old")).unwrap();
    let impostor = serve(
        &cluster.identity(Role::Metadata, "impostor"),
        FixedResponder::new(Ok(Response::Done)),
    );
    let impostor = Target::metadata(&impostor.name, &impostor.address);
    assert!(is_served(&data.endpoint, &member.target()).await);

    // The member hears of the new CA before it gets it, as when the operator's command is interrupted.
    let before = member.endpoint.peer();
    member.endpoint.announce_trust_stage(OVERLAP);
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(member.endpoint.peer(), before);

    let next = operator_authority(&cluster).begin_overlap().unwrap();
    assert_eq!(Authority::introduce(&member.directory, &next), Ok(OVERLAP));
    member.endpoint.announce_trust_stage(OVERLAP);
    data.follow(&member, OVERLAP).await;
    assert!(is_served(&old, &member.target()).await);
    assert!(is_served(&old, &data.target()).await);
    assert!(is_served(&data.endpoint, &impostor).await);

    // The connections of the calls above are still open.
    member.endpoint.announce_trust_stage(OVERLAP.settled());
    data.follow(&member, OVERLAP.settled()).await;
    assert!(!is_served(&old, &member.target()).await);
    assert!(!is_served(&old, &data.target()).await);
    assert!(!is_served(&data.endpoint, &impostor).await);
    assert!(is_served(&member.endpoint, &data.target()).await);
}

#[test]
fn only_the_holder_of_the_ca_key_can_introduce_a_ca() {
    let cluster = TestCluster::new();
    let member = metadata_directory(&cluster, "metadata-1");
    let loot = cluster.directory("loot");
    let id = ClusterId([7; 16]);
    let rejection = |next: &NextCa| {
        Authority::introduce(&member, &next.to_pem())
            .unwrap_err()
            .code
    };

    let (certificate, key) = cluster.issuer().to_pem();
    let stolen =
        rcgen::Issuer::from_ca_cert_pem(&certificate, KeyPair::from_pem(&key).unwrap()).unwrap();
    let mut forged = NextCa::create(&loot, id, 2, Some(&stolen)).unwrap();
    assert_eq!(rejection(&forged), ErrorCode::PreconditionFailed);

    let genuine = operator_authority(&cluster).begin_overlap().unwrap();
    forged.endorsement = NextCa::parse(&loot, genuine.as_bytes())
        .unwrap()
        .endorsement;
    assert_eq!(rejection(&forged), ErrorCode::PreconditionFailed);
    forged.endorsement = None;
    assert_eq!(rejection(&forged), ErrorCode::PreconditionFailed);
    assert_eq!(Authority::load(&member).unwrap().stage(), TrustStage::FIRST);

    for _ in 0..2 {
        assert_eq!(Authority::introduce(&member, &genuine), Ok(OVERLAP));
    }
    let (_, ca) = load_ca(&cluster.directory("ca")).unwrap();
    let rival = NextCa::create(&loot, id, 2, Some(&ca)).unwrap();
    assert_eq!(rejection(&rival), ErrorCode::PreconditionFailed);
}

#[test]
fn interrupted_steps_resume_with_the_same_ca() {
    let cluster = TestCluster::new();
    let directory = cluster.directory("ca");
    operator_authority(&cluster).begin_overlap().unwrap();
    let [_, newest] = operator_authority(&cluster).fingerprints();

    let mut resumed = operator_authority(&cluster);
    resumed.begin_overlap().unwrap();
    assert_eq!(resumed.fingerprints()[1], newest);

    // The process dies after the first write that ends the overlap.
    let ca = certificate_to_pem(&resumed.newest().ca);
    fs::write(directory.join(CA_FILE), ca).unwrap();
    let mut finished = operator_authority(&cluster);
    assert_eq!(finished.fingerprints(), [newest; 2]);
    assert_eq!(finished.stage(), OVERLAP.settled());

    // This needs the new CA's key.
    finished.begin_overlap().unwrap();
    assert_eq!(finished.stage().generation, 3);
}
