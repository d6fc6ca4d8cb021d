//! `wmall chain init`: creates a chain that is archived in the configured cluster, with one command on one
//! machine. Members that each keep their own keys use `chain genesis` instead.
//!
//! The genesis is staged and renamed into place once it is complete, and never changes after that. If a later
//! call to the cluster fails, running the command again resumes from there.

use std::collections::BTreeSet;
use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};

use wmall_chain::{RawConfig, RpcConfig};
use wmall_chain_api::{ArchiveEntry, ArchiveRuleEntry, ChainFile, CouncilEntry, GenesisFiles};
use wmall_chain_runtime::channels::channel_name;
use wmall_client::{ChainConfig, Client, ClientConfig};
use wmall_proto::identity::Scope;
use wmall_proto::{Address, MetadataAddress, NodeName, Role};
use wmall_setup::{create_archive_buckets, write_validator};
use wmall_transport::Identity;

use super::account::parse_key;
use super::genesis::ProtocolArg;
use crate::cmd::files::create_directory;
use crate::cmd::nodes::cluster_init::secondary_port;
use crate::cmd::nodes::join;
use crate::cmd::prelude::*;

/// Arguments of `chain init`.
#[derive(Debug, Args)]
pub(crate) struct ChainInitArgs {
    /// Directory to write the chain's files to. It may be the directory of `cluster init`.
    #[arg(long)]
    pub(crate) dir: PathBuf,
    /// Name of a validator, and the address at which the other validators reach it. Repeat for each
    /// validator; at least 4 are required.
    #[arg(long = "validator", required = true, value_name = "NAME=HOST:PORT")]
    pub(crate) validators: Vec<MetadataAddress>,
    /// Public key of a member of the council, which governs the validator set and the parameters. Repeatable.
    /// [default: a new key, saved as council.key in --dir]
    #[arg(long = "council", value_parser = parse_key, value_name = "KEY")]
    pub(crate) council: Vec<Hex>,
    #[command(flatten)]
    protocol: ProtocolArg,
}

/// Smallest number of validators that tolerates one faulty validator.
const MIN_VALIDATORS: usize = 4;
/// Validity of the validators' join tokens. It is short because they are used immediately.
const JOIN_TOKEN_TTL: Duration = Duration::from_secs(600);

fn chain_creation_failure(error: impl Error + 'static) -> Failure {
    Failure::local("cannot create the chain", &error)
}

pub(crate) async fn init(context: &Context, args: ChainInitArgs, channel: Option<&str>) -> Outcome {
    let ChainInitArgs {
        dir,
        validators,
        council,
        protocol,
    } = args;

    if validators.len() < MIN_VALIDATORS {
        return Err(Failure::usage(format!(
            "{} validators were given, but a chain needs at least {MIN_VALIDATORS}",
            validators.len()
        )));
    }
    validators
        .iter()
        .try_for_each(|validator| store_user_name(channel, &validator.name).map(drop))?;

    let names: BTreeSet<_> = validators.iter().map(|v| &v.name).collect();
    let addresses: BTreeSet<_> = validators.iter().map(|v| &v.address).collect();
    if names.len().min(addresses.len()) < validators.len() {
        return Err(Failure::usage(
            "two validators have the same name or address",
        ));
    }

    let config = context.client_config()?;
    let store = context.connect().await?;
    let files = GenesisFiles::new(&dir.join("genesis"));
    if !files.exists() {
        create_genesis(&dir, &validators, council, channel, protocol)?;
    }
    let genesis = files.load().map_err(chain_creation_failure)?;

    let is_in_genesis = |v: &MetadataAddress| {
        let address = v.address.to_string();
        validator_dir(&dir, &v.name).exists()
            && genesis
                .validators
                .iter()
                .any(|known| known.address == address)
    };
    if channel_name(&files.sections().map_err(chain_creation_failure)?) != channel {
        return Err(Failure::usage(format!(
            "{} already contains the genesis of another chain",
            dir.display()
        ))
        .hint("use another directory"));
    }
    if genesis.validators.len() != validators.len() || !validators.iter().all(is_in_genesis) {
        let reason = format!(
            "{} already contains the genesis of a chain with different validators",
            dir.display()
        );
        return Err(Failure::usage(reason)
            .hint("pass the same validators as before, or use another directory"));
    }

    let scopes = create_archive_buckets(&store, &genesis.id()).await?;
    for validator in &validators {
        let folder = validator_dir(&dir, &validator.name);
        provision_validator(
            &store, &config, &folder, validator, &files, channel, &scopes,
        )
        .await?;
    }
    store.close().await;

    let folder = dir.display();
    line(&format!(
        "{folder}/nodes/NAME     key, identity and configuration of each validator: copy to its machine, \
         and start it there:\n{:width$}wmall --config validator.toml validator run\n{folder}/council.key    \
         signs changes to validators and parameters, unless --council was given: keep it off the \
         nodes\n{folder}/genesis        the chain's genesis, with which anyone can verify its blocks",
        "",
        width = folder.to_string().len() + 16
    ))
}

/// Returns the loopback address on which a validator serves RPC to local clients.
pub(crate) fn rpc_address(address: &Address) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, secondary_port(address.port())).into()
}

fn validator_dir(dir: &Path, validator: &NodeName) -> PathBuf {
    dir.join("nodes").join(validator.as_str())
}

/// Creates the keys, then the validators' directories, and finally the genesis.
fn create_genesis(
    dir: &Path,
    validators: &[MetadataAddress],
    council: Vec<Hex>,
    channel: Option<&str>,
    protocol: ProtocolArg,
) -> Outcome {
    if let Some(existing) = validators
        .iter()
        .map(|v| validator_dir(dir, &v.name))
        .find(|path| path.exists())
    {
        return Err(Failure::usage(format!("{} already exists", existing.display())).hint(
            "it may hold a key: move it aside if it is left over from an interrupted `chain init`; otherwise choose another \
                 validator name",
        ));
    }

    let final_dir = dir.join("genesis");
    let staged = dir.join("genesis.new");
    if staged.exists() {
        std::fs::remove_dir_all(&staged).map_err(chain_creation_failure)?;
    }

    let files = GenesisFiles::new(&staged);
    let archive = ArchiveEntry::Store(ArchiveRuleEntry::default());
    let council = CouncilEntry::by_majority(council_keys(dir, council)?);
    let chain = ChainFile {
        version: protocol.genesis_version(),
        ..ChainFile::new(wmall_runtime::clock::now_ms(), council, archive)
    };
    files
        .create_with(&chain, &super::genesis::default_genesis_sections(channel))
        .map_err(chain_creation_failure)?;

    validators
        .iter()
        .try_for_each(|validator| create_validator_dir(dir, &files, validator))?;
    files.load().map_err(chain_creation_failure)?;
    std::fs::rename(staged, final_dir).map_err(chain_creation_failure)
}

/// Returns the given council keys or, if there are none, the key in `council.key`, which is generated if it
/// is missing.
fn council_keys(dir: &Path, named: Vec<Hex>) -> Outcome<Vec<Hex>> {
    if !named.is_empty() {
        return Ok(named);
    }

    create_directory(dir)?;
    let path = dir.join("council.key");
    if path.exists() {
        return Ok(vec![Hex(
            super::protected_key::open_public_key(&path)?.public()
        )]);
    }

    let key = KeyFile::generate().map_err(chain_creation_failure)?;
    key.save(&path).map_err(chain_creation_failure)?;
    Ok(vec![Hex(key.public())])
}

fn create_validator_dir(
    dir: &Path,
    genesis: &GenesisFiles,
    validator: &MetadataAddress,
) -> Outcome {
    let node_dir = validator_dir(dir, &validator.name);
    create_directory(&node_dir)?;
    Ok(write_validator(
        &node_dir.join("validator.toml"),
        &validator_config(validator),
        genesis,
        &validator.address,
    )?)
}

pub(crate) fn validator_config(MetadataAddress { name, address }: &MetadataAddress) -> RawConfig {
    let rpc = RpcConfig {
        listen: rpc_address(address),
        access: None,
        index_blocks: 0,
        allowed_origins: Vec::new(),
    };
    RawConfig {
        archive: Some("client.toml".into()),
        rpc: Some(rpc),
        ..RawConfig::new(name.clone(), address.to_bind())
    }
}

/// Gives a validator's directory the genesis, a `client.toml`, and an identity in the store.
pub(crate) async fn provision_validator(
    store: &Client,
    operator_config: &ClientConfig,
    node_dir: &Path,
    MetadataAddress { name, address }: &MetadataAddress,
    genesis: &GenesisFiles,
    channel: Option<&str>,
    scopes: &[Scope],
) -> Outcome {
    let copy = node_dir.join("genesis");
    if !GenesisFiles::new(&copy).exists() {
        genesis.copy_to(&copy).map_err(chain_creation_failure)?;
    }

    let chain = Some(ChainConfig {
        validators: vec![rpc_address(address).into()],
        genesis: "genesis".into(),
        access: None,
    });
    let config = ClientConfig {
        chain,
        ..ClientConfig::new("identity".into(), operator_config.metadata.clone())
    };
    join::write_config(&node_dir.join("client.toml"), config.to_text())?;

    register_store_user(store, node_dir, &store_user_name(channel, name)?, scopes).await
}

/// Returns a validator's user name in the store. For a channel, the name is prefixed with the
/// channel's name. Validators with the same name on different chains thus become different users,
/// and do not share bucket permissions.
pub(crate) fn store_user_name(channel: Option<&str>, name: &NodeName) -> Outcome<NodeName> {
    channel.map_or(Ok(name.clone()), |channel| {
        NodeName::new(format!("{channel}-{name}")).map_err(Failure::usage)
    })
}

/// Registers a validator as a user of the store with the given scopes, unless it already has an identity.
async fn register_store_user(
    store: &Client,
    node_dir: &Path,
    name: &NodeName,
    scopes: &[Scope],
) -> Outcome {
    let identity = node_dir.join("identity");
    if Identity::exists(&identity) {
        return Ok(());
    }

    let role = Role::Validator;
    let name_of_token = Some(name.clone());
    let token = store
        .create_token(role, name_of_token, scopes.to_vec(), JOIN_TOKEN_TTL, false)
        .await?;
    wmall_transport::join(&identity, &token, name).await?;
    Ok(())
}
