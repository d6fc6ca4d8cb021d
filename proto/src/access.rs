//! Access control: which role may make which call. Any call that is not listed is denied.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rpc::kind::CallKind;

/// Role that a certificate grants to its principal.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// A metadata node.
    Metadata,
    /// A data node.
    Data,
    /// A validator of the ledger. The store treats it as a client.
    Validator,
    /// A user who reads and writes files.
    Client,
    /// An operator.
    Admin,
    /// An operator with read-only access to the cluster's state. Requires feature level 2.
    Viewer,
    /// An S3 and HTTP gateway, which acts for access keys. Requires feature level 5.
    Gateway,
}

impl Role {
    /// Returns true if the role may use the part of a shared resource that is reserved for nodes and
    /// operators.
    pub fn is_privileged(self) -> bool {
        matches!(self, Self::Metadata | Self::Data | Self::Admin)
    }

    /// The first six entries of [`Self::EVERY`]. Deprecated: it cannot grow, because an array's length is part of its
    /// type.
    pub const ALL: [Self; 6] = *Self::EVERY
        .first_chunk()
        .expect("there are at least six roles");

    /// All roles.
    pub const EVERY: &[Self] = &[
        Self::Metadata,
        Self::Data,
        Self::Validator,
        Self::Client,
        Self::Admin,
        Self::Viewer,
        Self::Gateway,
    ];

    /// Returns the role to record in the cluster map and the audit log in place of `self`. Clients
    /// of format 2 read both, and cannot decode roles that were added later.
    pub fn recorded_as(self) -> Self {
        if self == Self::Gateway {
            Self::Viewer
        } else {
            self
        }
    }

    /// Returns the role's name as it appears in a certificate's URI.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Metadata => "metadata",
            Self::Data => "data",
            Self::Validator => "validator",
            Self::Client => "client",
            Self::Admin => "admin",
            Self::Viewer => "viewer",
            Self::Gateway => "gateway",
        }
    }

    /// Returns true if a principal with this role may make `call`.
    pub fn may_call(self, call: CallKind) -> bool {
        use CallKind as C;
        let call = call_for_permission_check(call);
        match self {
            Self::Metadata => {
                is_needed_for_pool_moves(call)
                    || matches!(call, C::Raft | C::Status | C::Member | C::Renew | C::Issuer)
                    || matches!(call, C::Challenge | C::Snapshot | C::GetTopology)
            }
            Self::Data => matches!(
                call,
                C::Renew
                    | C::Register
                    | C::Heartbeat
                    | C::CloseTickets
                    | C::ListMissing
                    | C::CheckCommitted
                    | C::ReportBad
                    | C::ReportLoss
                    | C::CheckRange
                    | C::GrantKey
                    | C::GetTopology
                    | C::Put
                    | C::PutBatch
                    | C::ReadPiece
            ),
            Self::Validator | Self::Client => matches!(
                call,
                C::Renew
                    | C::GetTopology
                    | C::Read
                    | C::Status
                    | C::Commit
                    | C::Name
                    | C::Administer
                    | C::Put
                    | C::ReadPiece
                    | C::CheckPiece
                    | C::Attest
                    | C::WriteBatch
                    | C::Resolve
                    | C::PutBatch
                    | C::ReadBatch
                    | C::ClaimPiece
                    | C::ReadLeaf
            ),
            Self::Admin => matches!(
                call,
                C::Renew
                    | C::GetTopology
                    | C::Read
                    | C::Status
                    | C::Commit
                    | C::Name
                    | C::Administer
                    | C::JoinAddress
                    | C::ListPieces
                    | C::Member
                    | C::Snapshot
                    | C::ListSnapshots
                    | C::OpenDashboard
                    | C::Report
                    | C::ChangeSetting
                    | C::Put
                    | C::ReadPiece
                    | C::CheckPiece
                    | C::Attest
                    | C::WriteBatch
                    | C::Resolve
                    | C::PutBatch
                    | C::ReadBatch
                    | C::ClaimPiece
                    | C::ReadLeaf
            ),
            Self::Gateway => matches!(
                call,
                C::Renew
                    | C::GetTopology
                    | C::Status
                    | C::ActFor
                    | C::LookUpKey
                    | C::GatewayBeat
                    | C::Put
                    | C::ReadPiece
                    | C::CheckPiece
                    | C::PutBatch
                    | C::ReadBatch
                    | C::ReadLeaf
            ),
            Self::Viewer => {
                matches!(
                    call,
                    C::Renew | C::GetTopology | C::Read | C::Status | C::OpenDashboard
                )
            }
        }
    }
}

/// Returns whether `call` is among the calls that the metadata leader makes to move objects between
/// pools.
fn is_needed_for_pool_moves(call: CallKind) -> bool {
    use CallKind as C;
    matches!(
        call,
        C::Read
            | C::Commit
            | C::WriteBatch
            | C::Resolve
            | C::Put
            | C::PutBatch
            | C::ReadPiece
            | C::ReadBatch
    )
}

/// Returns the call whose permission applies to `call`. A call that extends another call shares its
/// permission.
fn call_for_permission_check(call: CallKind) -> CallKind {
    match call {
        CallKind::Gateways | CallKind::Network => CallKind::Status,
        CallKind::Probe => CallKind::Challenge,
        CallKind::Store | CallKind::StoreVersion => CallKind::Commit,
        CallKind::ReportTraffic => CallKind::GatewayBeat,
        call => call,
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Role {
    type Err = ();
    fn from_str(text: &str) -> Result<Self, ()> {
        Self::EVERY
            .iter()
            .copied()
            .find(|r| r.as_str() == text)
            .ok_or(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The roles that may make each call, by initial letter (`w` for viewer). Every call needs an entry.
    const EXPECTED_ROLES_BY_CALL: [(CallKind, &str); 46] = [
        (CallKind::Raft, "m"),
        (CallKind::GetTopology, "mdvcawg"),
        (CallKind::Read, "mvcaw"),
        (CallKind::Status, "mvcawg"),
        (CallKind::Commit, "mvca"),
        (CallKind::Name, "vca"),
        (CallKind::Administer, "vca"),
        (CallKind::Member, "ma"),
        (CallKind::Snapshot, "ma"),
        (CallKind::Renew, "mdvcawg"),
        (CallKind::Issuer, "m"),
        (CallKind::JoinAddress, "a"),
        (CallKind::ListSnapshots, "a"),
        (CallKind::Register, "d"),
        (CallKind::Heartbeat, "d"),
        (CallKind::CloseTickets, "d"),
        (CallKind::ListMissing, "d"),
        (CallKind::CheckCommitted, "d"),
        (CallKind::ReportBad, "d"),
        (CallKind::ReportLoss, "d"),
        (CallKind::CheckRange, "d"),
        (CallKind::OpenDashboard, "aw"),
        (CallKind::Report, "a"),
        (CallKind::ChangeSetting, "a"),
        (CallKind::Challenge, "m"),
        (CallKind::ListPieces, "a"),
        (CallKind::Attest, "vca"),
        (CallKind::Put, "mdvcag"),
        (CallKind::ReadPiece, "mdvcag"),
        (CallKind::CheckPiece, "vcag"),
        (CallKind::WriteBatch, "mvca"),
        (CallKind::Resolve, "mvca"),
        (CallKind::PutBatch, "mdvcag"),
        (CallKind::ReadBatch, "mvcag"),
        (CallKind::ClaimPiece, "vca"),
        (CallKind::ActFor, "g"),
        (CallKind::LookUpKey, "g"),
        (CallKind::Store, "mvca"),
        (CallKind::GatewayBeat, "g"),
        (CallKind::Gateways, "mvcawg"),
        (CallKind::ReadLeaf, "vcag"),
        (CallKind::GrantKey, "d"),
        (CallKind::Network, "mvcawg"),
        (CallKind::Probe, "m"),
        (CallKind::StoreVersion, "mvca"),
        (CallKind::ReportTraffic, "g"),
    ];

    #[test]
    fn permissions_match_the_table() {
        for &kind in CallKind::EVERY {
            let (_, expected) = EXPECTED_ROLES_BY_CALL
                .iter()
                .find(|(k, _)| *k == kind)
                .expect("a row for every call");

            let letter = |role: &Role| match role {
                Role::Viewer => 'w',
                role => role.as_str().as_bytes()[0] as char,
            };
            let found: String = Role::EVERY
                .iter()
                .filter(|r| r.may_call(kind))
                .map(letter)
                .collect();
            assert_eq!(found, *expected, "{}", kind.as_str());
        }
    }
}
