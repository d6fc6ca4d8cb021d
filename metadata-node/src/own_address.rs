//! Announces this member's configured address once per start, so that the leader updates the Raft membership
//! if it differs.
//!
//! To move a member, edit its configuration and restart it. This also works for all members at once while the
//! cluster is stopped. An address set on a running member with `wmall meta member set-address` lasts until
//! that member's next start.

use std::time::{Duration, Instant};

use wmall_proto::rpc::{MemberCommand, MetadataRequest, Response};
use wmall_proto::{ErrorCode, MetadataAddress};
use wmall_transport::{Endpoint, Target};

use crate::config::Config;
use crate::members::MembershipManager;

/// Delay between checks and between attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a node waits for a leader before it asks the other members. No leader contacts a node that was replaced.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs until the Raft membership has this member's configured address. A node that is not a member yet waits
/// until it is added.
///
/// The request always goes to the leader, because the local log may end before the latest change of address.
pub(crate) async fn announce_configured_address(
    config: Config,
    members: MembershipManager,
    endpoint: Endpoint,
) {
    let own = MetadataAddress {
        name: config.raw.name.clone(),
        address: config.address.clone(),
    };
    // If this member is the leader, the others redirect to its old address, so try the new one as well.
    endpoint.also_at(&[Target::metadata(&own.name, &own.address)]);

    let started = Instant::now();
    let mut is_compared = false;
    loop {
        let agreed = members.addresses();
        // A new member's log contains no membership yet.
        if !is_compared && agreed.iter().any(|member| member.name == own.name) {
            warn_if_config_differs(&config, &agreed);
            is_compared = true;
        }

        let leads = {
            let metrics = members.raft.metrics();
            let metrics = metrics.borrow();
            metrics.current_leader.map(|leader| leader == metrics.id)
        };
        if (leads.is_some() || started.elapsed() > LEADER_TIMEOUT)
            && let Some(known) = agreed.iter().find(|member| member.name == own.name)
        {
            if *known != own {
                tracing::info!(
                    name: "this_member_has_moved",
                    from = %known.address, to = %own.address,
                    "this member's address has changed; updating the membership"
                );
            }

            let command = MemberCommand::SetAddress(own.clone());
            let result = match leads {
                Some(true) => members.apply_membership_command(command).await,
                _ => send_membership_change_to_leader(&endpoint, &agreed, command).await,
            };
            match result {
                Ok(_) => break,
                Err(error) if error.code == ErrorCode::PreconditionFailed => {
                    tracing::error!(%error, "this node is no longer a member; stop it");
                    break;
                }
                Err(error) if leads.is_none() && error.code.is_transient() => {}
                Err(error) => {
                    tracing::warn!(
                        name: "the_members_do_not_know_yet_where_this_one_is_trying_again",
                        %error,
                        "cannot announce this member's address; retrying"
                    );
                }
            }
        }

        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Sends a membership change to the leader, which is one of the members in `agreed`.
async fn send_membership_change_to_leader(
    endpoint: &Endpoint,
    agreed: &[MetadataAddress],
    command: MemberCommand,
) -> Result<Response, wmall_proto::RpcError> {
    let members = wmall_transport::Members::new(endpoint.clone(), agreed);
    members
        .call_until(
            &MetadataRequest::Member(command).into(),
            Instant::now() + ATTEMPT_TIMEOUT,
        )
        .await
}

/// Warns about differences between the configured `members` and the membership in the local log. Either
/// another member has moved and has yet to announce it, or the configuration is out of date.
fn warn_if_config_differs(config: &Config, agreed: &[MetadataAddress]) {
    for configured in config
        .raw
        .members
        .iter()
        .filter(|m| m.name != config.raw.name)
    {
        match agreed.iter().find(|member| member.name == configured.name) {
            Some(known) if known.address != configured.address => tracing::warn!(
                name: "members_in_the_configuration_has_another_address_than_the_members_have_agreed_on",
                member = %known.name,
                configured = %configured.address,
                agreed = %known.address,
                "a member's address in the configuration (`members`) differs from the Raft membership"
            ),
            Some(_) => {}
            None => tracing::warn!(
                name: "members_in_the_configuration_names_a_node_that_is_no_member_any_more",
                name = %configured.name,
                "`members` in the configuration lists a node that is no longer a member"
            ),
        }
    }

    // A node that has joined lists only itself.
    for known in agreed
        .iter()
        .filter(|known| !config.raw.join && config.raw.members.iter().all(|m| m.name != known.name))
    {
        tracing::warn!(
            name: "members_in_the_configuration_lacks_a_member",
            member = %known,
            "`members` in the configuration is missing a current member"
        );
    }
}
