//! Read-only checks for problems that would prevent a metadata node from starting.

use wmall_client_light::Network;
use wmall_proto::Role;
use wmall_runtime::listeners;
use wmall_runtime::tls::Tls;
use wmall_transport::{Identity, Issuer};

use crate::born::MemberIdentity;
use crate::config::Config;
use crate::run_error::RunError;

/// Checks the files and addresses that the configuration names. Returns whether the node is initialised.
///
/// The node may be running, so locks and ports that are in use are not treated as errors.
pub fn check(config: &Config) -> Result<bool, Box<dyn std::error::Error>> {
    let raw = &config.raw;
    check_identity(config, &Identity::load(&raw.identity_dir)?)?;
    Issuer::load(&raw.identity_dir)?;

    listeners::check([
        ("listen", Some(raw.listen)),
        ("join_listen", raw.join_listen),
    ])?;
    listeners::check([
        ("ops.listen", raw.ops.as_ref().map(|ops| ops.listen)),
        (
            "dashboard.listen",
            raw.dashboard.as_ref().map(|dashboard| dashboard.listen),
        ),
    ])?;

    raw.ops.iter().try_for_each(|ops| ops.check_files())?;
    if let Some(dashboard) = &raw.dashboard {
        dashboard.tls.clone().map(Tls::new).transpose()?;
        dashboard
            .chain
            .as_ref()
            .map(|chain| Network::open(chain, Default::default()))
            .transpose()?;
    }

    Ok(load_member_identity(config)?.is_some())
}

/// Loads the identity record of the data directory, which must belong to the configured member.
pub(crate) fn load_member_identity(config: &Config) -> Result<Option<MemberIdentity>, RunError> {
    match MemberIdentity::load(&config.raw.data_dir)? {
        Some(born) if born.id != config.id => Err(RunError::WrongMember {
            found: born.id,
            expected: config.id,
        }),
        born => Ok(born),
    }
}

/// Rejects a certificate that was issued to another node.
pub(crate) fn check_identity(config: &Config, identity: &Identity) -> Result<(), RunError> {
    let peer = identity.peer();
    if peer.role != Role::Metadata || peer.node != config.raw.name {
        let found = format!("{} {}", peer.role, peer.node);
        let expected = config.raw.name.to_string();
        return Err(RunError::WrongIdentity { found, expected });
    }
    Ok(identity.check_key()?)
}
