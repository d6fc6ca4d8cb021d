//! A consortium's settings for a devnet: TLS and tokens on the validators, and one directory per party.

use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use wmall_chain_api::{KeyFile, Token, TokenRole};
use wmall_client::{ChainAccess, ClientConfig};
use wmall_ledger::AccountId;
use wmall_proto::identity::{Access, Scope, User};

use crate::error::{DevnetError, io_error_at, node_error};
use crate::layout::{Layout, NodeKind, NodePlan, write_config_file};

fn write_owner_only_file(path: &Path, text: &str) -> Result<(), DevnetError> {
    let file = fs::File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(io_error_at(path))
}

fn add_token(root: &Path, name: &str, role: TokenRole, file: &Path) -> Result<(), DevnetError> {
    write_owner_only_file(
        file,
        &format!(
            "{}\n",
            Token::add_with_role(&root.join("rpc/tokens"), name, role).map_err(node_error)?
        ),
    )
}

/// Writes the validators' TLS certificate and the operators' RPC tokens. `Layout::is_production`
/// recognises a production devnet by the presence of these tokens.
pub(crate) fn write_rpc_credentials(root: &Path, nodes: &[NodePlan]) -> Result<(), DevnetError> {
    let directory = root.join("rpc");
    wmall_setup::require_paths_unused([directory.clone(), root.join("parties")])?;
    fs::create_dir_all(&directory).map_err(io_error_at(&directory))?;

    let host = |node: &NodePlan| {
        if let NodeKind::Validator { rpc } = node.kind {
            Some(rpc.ip().to_string())
        } else {
            None
        }
    };
    let certified =
        rcgen::generate_simple_self_signed(Vec::from_iter(nodes.iter().filter_map(host)))
            .map_err(node_error)?;
    write_owner_only_file(&directory.join("rpc.pem"), &certified.cert.pem())?;
    write_owner_only_file(
        &directory.join("rpc.key"),
        &certified.signing_key.serialize_pem(),
    )?;

    add_token(
        root,
        "node-operator",
        TokenRole::Operator,
        &directory.join("operator.token"),
    )?;
    add_token(
        root,
        "monitoring",
        TokenRole::Auditor,
        &directory.join("auditor.token"),
    )
}

/// Makes the account that runs the council a party.
pub(crate) fn add_operator(layout: &Layout) -> Result<(), DevnetError> {
    let key = KeyFile::load(&layout.key("operator")).map_err(node_error)?;
    add_party(layout, "operator", key.account(), true).map(drop)
}

/// Creates a party's directory, with a token that is limited to the party's account, and returns
/// the path of its `client.toml`. A staff token can also read the data of the account's merchants,
/// or of the council and the arbiters.
///
/// # Errors
///
/// Fails if the devnet is not a production devnet, or the name is invalid or taken.
pub fn add_party(
    layout: &Layout,
    name: &str,
    account: AccountId,
    is_staff: bool,
) -> Result<PathBuf, DevnetError> {
    if !layout.is_production() {
        return Err(DevnetError::Plan(
            "only a devnet from `devnet up --production` has parties".into(),
        ));
    }
    wmall_proto::NodeName::new(name).map_err(|why| DevnetError::Plan(why.to_string()))?;

    let directory = layout.party(name);
    wmall_setup::require_paths_unused([directory.join("rpc.token")])?;
    fs::create_dir_all(&directory).map_err(io_error_at(&directory))?;

    let role = if is_staff {
        TokenRole::Staff(account)
    } else {
        TokenRole::Holder(account)
    };
    add_token(layout.root(), name, role, &directory.join("rpc.token"))?;

    let channels = (1..)
        .map(|number| layout.channel(&format!("channel-{number}")))
        .take_while(|file| file.exists());
    for source in [layout.client()].into_iter().chain(channels) {
        let ClientConfig {
            metadata,
            mut chain,
            ..
        } = ClientConfig::load(&source.canonicalize().map_err(io_error_at(&source))?)
            .map_err(node_error)?;
        if let Some(chain) = &mut chain {
            chain.access = Some(ChainAccess {
                authorities: "../../rpc/rpc.pem".into(),
                token: "rpc.token".into(),
            });
        }

        let config = ClientConfig {
            chain,
            ..ClientConfig::new("../../identities/client".into(), metadata)
        };
        write_config_file(
            &directory.join(source.file_name().unwrap_or_default()),
            config.to_text(),
        )?;
    }

    Ok(directory.join("client.toml"))
}

/// Creates a party's key. On a production devnet, also creates the party's directory.
///
/// # Errors
///
/// Fails if the name is invalid or taken.
pub fn new_party(layout: &Layout, name: &str, is_staff: bool) -> Result<KeyFile, DevnetError> {
    let key = KeyFile::generate().map_err(node_error)?;
    if layout.is_production() {
        add_party(layout, name, key.account(), is_staff)?;
    }
    key.save(&layout.key(name))
        .map_err(node_error)
        .map(|()| key)
}

/// Grants read and write access to the store identity that the parties share. That identity cannot
/// administer the cluster.
pub(crate) async fn grant_parties_store_access(
    store: &wmall_client::Client,
) -> Result<(), DevnetError> {
    let scopes = vec![Scope {
        bucket: None,
        access: Access::Write,
    }];
    Ok(store
        .set_scopes(User {
            name: "client".parse().map_err(node_error)?,
            scopes,
        })
        .await?)
}
