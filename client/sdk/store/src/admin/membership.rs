//! Adds, moves and removes metadata nodes.

use std::time::Duration;

use wmall_proto::rpc::{MemberCommand, MetadataRequest};
use wmall_proto::{Address, ErrorCode, MetadataAddress, NodeName};

use crate::error::ClientError;
use crate::store::Client;

/// Timeout for a change of the metadata membership. A new member has to catch up within it.
const MEMBERSHIP_CHANGE_TIMEOUT: Duration = Duration::from_secs(100);

impl Client {
    /// Adds a metadata node that is running, empty and configured with `join = true`. Returns once it is a
    /// voter.
    ///
    /// # Errors
    ///
    /// `AlreadyExists` if the id, name or address is in use, `OutOfBounds` if there are too many
    /// members, `Timeout` if the node makes no progress for 90 seconds. `PreconditionFailed` if new
    /// writes arrive too fast for the node to catch up.
    pub async fn add_member(
        &self,
        id: u64,
        name: NodeName,
        address: Address,
    ) -> Result<(), ClientError> {
        const MAX_RETRIES: usize = 5;
        const ELECTION_WAIT: Duration = Duration::from_secs(5);

        let command = MemberCommand::Add { id, name, address };
        for _ in 0..MAX_RETRIES {
            let started = std::time::Instant::now();
            match self.change_membership(command.clone()).await {
                // A call may outlast its timeout while the new member keeps making progress. If the
                // leader then changes, the call has no time left to retry with the new leader by
                // itself, so wait for the election and retry here.
                Err(why)
                    if started.elapsed() > MEMBERSHIP_CHANGE_TIMEOUT
                        && why.code().is_transient()
                        && why.code() != ErrorCode::Timeout =>
                {
                    tokio::time::sleep(ELECTION_WAIT).await
                }
                result => return result,
            }
        }

        self.change_membership(command).await
    }

    /// Changes the address at which the cluster reaches a metadata node.
    ///
    /// # Errors
    ///
    /// `NotFound` for an unknown member, `AlreadyExists` if another member has the address.
    pub async fn set_member_address(&self, member: MetadataAddress) -> Result<(), ClientError> {
        self.change_membership(MemberCommand::SetAddress(member))
            .await
    }

    /// Removes a metadata node from the cluster. Its id must never be reused.
    ///
    /// # Errors
    ///
    /// `NotFound` for an unknown id, `OutOfBounds` for the last member.
    pub async fn remove_member(&self, id: u64) -> Result<(), ClientError> {
        self.change_membership(MemberCommand::Remove { id }).await
    }

    async fn change_membership(&self, command: MemberCommand) -> Result<(), ClientError> {
        self.inner
            .members
            .open(
                &MetadataRequest::Member(command).into(),
                MEMBERSHIP_CHANGE_TIMEOUT,
            )
            .await?;
        Ok(())
    }
}
