//! Where this member is reached, as its configuration says, against what the members have agreed on: once a
//! start, it has the leader put that right. So a member moves by a changed file and a restart, and so do all
//! of them at once while everything is off.
//!
//! An address that an operator gives a running member (`wmall meta member set-address`) stands until then.

use std::time::{Duration, Instant};

use wmall_proto::MetadataAddress;
use wmall_proto::rpc::{MemberCommand, MetadataRequest, Response};
use wmall_transport::{Endpoint, Target};

use crate::config::Config;
use crate::members::Members;

/// Between looks, and between tries.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a try may take.
const TRY: Duration = Duration::from_secs(15);

/// Returns once the members know this one where it is. One that is not among them yet waits until it is.
///
/// The leader judges: this member's own log may end before a change of its address.
pub(crate) async fn announce(config: Config, members: Members, endpoint: Endpoint) {
    let own = MetadataAddress { name: config.raw.name.clone(), address: config.address.clone() };
    // Where this member leads, the others name it at the address that they know.
    endpoint.also_at(&[Target::metadata(&own.name, &own.address)]);
    let mut is_compared = false;
    loop {
        let agreed = members.agreed();
        // A new member's log names none yet.
        if !is_compared && agreed.iter().any(|member| member.name == own.name) {
            compare(&config, &agreed);
            is_compared = true;
        }
        let leads = {
            let metrics = members.raft.metrics();
            let metrics = metrics.borrow();
            metrics.current_leader.map(|leader| leader == metrics.id)
        };
        if let Some(leads) = leads
            && let Some(known) = agreed.iter().find(|member| member.name == own.name)
        {
            if *known != own {
                tracing::info!(from = %known.address, to = %own.address, "this member's address has changed; updating the membership");
            }
            let command = MemberCommand::SetAddress(own.clone());
            let told = match leads {
                true => members.change(command).await,
                false => forward_change(&endpoint, &agreed, command).await,
            };
            match told {
                Ok(_) => break,
                Err(error) => {
                    tracing::warn!(%error, "cannot announce this member's address; retrying");
                }
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn forward_change(
    endpoint: &Endpoint,
    agreed: &[MetadataAddress],
    command: MemberCommand,
) -> Result<Response, wmall_proto::RpcError> {
    let members = wmall_transport::Members::new(endpoint.clone(), agreed);
    members.call_until(&MetadataRequest::Member(command).into(), Instant::now() + TRY).await
}

/// Warns where the file and this member's log disagree on others. Either they have moved and will say so, or
/// the file misleads its readers.
fn compare(config: &Config, agreed: &[MetadataAddress]) {
    for configured in config.raw.members.iter().filter(|m| m.name != config.raw.name) {
        match agreed.iter().find(|member| member.name == configured.name) {
            Some(known) if known.address != configured.address => tracing::warn!(
                member = %known.name,
                configured = %configured.address,
                agreed = %known.address,
                "a member's address in the configuration (`members`) differs from the Raft membership"
            ),
            Some(_) => {}
            None => tracing::warn!(
                name = %configured.name,
                "`members` in the configuration lists a node that is no longer a member"
            ),
        }
    }
    for known in agreed.iter().filter(|known| config.raw.members.iter().all(|m| m.name != known.name)) {
        tracing::warn!(member = %known, "`members` in the configuration is missing a current member");
    }
}
