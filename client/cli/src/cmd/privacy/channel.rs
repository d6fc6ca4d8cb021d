//! `wmall channel`. A client has one configuration file per channel, `channels/NAME.toml`, next to
//! its main configuration file.

use wmall_chain::{Config, InitOptions};
use wmall_chain_api::GenesisFiles;
use wmall_chain_runtime::channels::channel_name;
use wmall_chain_runtime::council::Ready;
use wmall_client::{ChainConfig, ClientConfig};
use wmall_ledger::{encode, show_key};
use wmall_proto::identity::{Access, Scope};
use wmall_proto::{MetadataAddress, NodeName};
use wmall_rbft::Epoch;

use crate::cmd::chain::account::parse_key;
use crate::cmd::chain::council::{self, CouncilCommand};
use crate::cmd::chain::init::{self, ChainInitArgs};
use crate::cmd::chain::prelude::*;
use crate::cmd::files::create_directory;
use crate::cmd::nodes::join::write_config;

#[derive(Debug, Subcommand)]
pub(crate) enum ChannelCommand {
    /// Create a channel: its genesis, its buckets, and a directory for each validator.
    ///
    /// This needs an operator of the store, and makes all validators' keys on this machine. Members that keep their keys to
    /// themselves use `wmall chain genesis new --channel` instead.
    #[command(
        after_help = "wmall channel create tea --dir tea --validator a=10.0.0.1:7700 --validator b=10.0.0.2:7700 --validator c=10.0.0.3:7700 --validator d=10.0.0.4:7700"
    )]
    Create {
        /// Name of the channel.
        name: NodeName,
        #[command(flatten)]
        chain: ChainInitArgs,
    },
    /// Prepare the validator of a new member, and its request to the channel's council.
    #[command(
        after_help = "wmall channel join --genesis tea/genesis --dir tea-e --validator e=10.0.0.5:7700"
    )]
    Join {
        /// Directory with the channel's genesis.
        #[arg(long, value_name = "DIR")]
        genesis: PathBuf,
        /// Directory to create for the validator.
        #[arg(long)]
        dir: PathBuf,
        /// Name and address of the validator.
        #[arg(long, value_name = "NAME=HOST:PORT")]
        validator: MetadataAddress,
        /// The channel's current epoch, as a member's `wmall channel ls` shows it. [default: ask the channel]
        #[arg(long, value_name = "N")]
        epoch: Option<u64>,
    },
    /// Draft the council's decision that removes a member's validator. The archive's key then changes.
    #[command(after_help = "wmall channel leave tea $KEY --out leave.decision")]
    Leave {
        /// Name of the channel.
        name: NodeName,
        /// Public key of the validator, as `wmall channel ls` shows it.
        #[arg(value_parser = parse_key)]
        validator: Hex,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// List this client's channels, and their members.
    #[command(after_help = "wmall channel ls")]
    Ls,
}

/// A channel (a separate chain with its own members) for which this client has a configuration
/// file.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Channel {
    name: String,
    /// The file to pass to --config.
    config: PathBuf,
    chain: Option<Hex>,
    epoch: Option<u64>,
    members: Vec<Member>,
    /// Why the channel could not be read.
    error: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ChannelMember")]
struct Member {
    key: Hex,
    address: Option<String>,
}

fn channels_dir(context: &Context) -> Outcome<PathBuf> {
    Ok(context.client_config_path()?.with_file_name("channels"))
}

fn channel_config_path(context: &Context, name: &str) -> Outcome<PathBuf> {
    Ok(channels_dir(context)?.join(format!("{name}.toml")))
}

fn channel_setup_failure(error: &dyn std::error::Error) -> Failure {
    Failure::local("cannot set up the channel", error)
}

/// Writes this client's configuration file for a channel, unless the file exists, and prints how to
/// use it.
fn save_channel_config(
    context: &Context,
    name: &str,
    genesis: &Path,
    validators: &[MetadataAddress],
) -> Outcome {
    let file = channel_config_path(context, name)?;
    let main_config = context.client_config()?;
    if !file.exists() {
        let [identity_dir, genesis] = [&main_config.identity_dir, genesis]
            .map(|path| std::path::absolute(path).map_err(|e| channel_setup_failure(&e)));
        let validators = validators
            .iter()
            .map(|validator| init::rpc_address(&validator.address).into())
            .collect();
        let chain = Some(ChainConfig {
            validators,
            genesis: genesis?,
            access: None,
        });

        create_directory(&channels_dir(context)?)?;
        write_config(
            &file,
            ClientConfig {
                identity_dir: identity_dir?,
                chain,
                ..main_config
            }
            .to_text(),
        )?;
    }

    line(&format!(
        "use the channel with `wmall --config {}`",
        file.display()
    ))
}

/// Fails if this client already has a different channel with this name.
fn check_channel_name_available(context: &Context, name: &str, genesis: &GenesisFiles) -> Outcome {
    let file = channel_config_path(context, name)?;
    if file.exists()
        && Some(
            context
                .with_config(file.clone())
                .chain_client()?
                .genesis()
                .id(),
        ) != genesis.load().ok().map(|new| new.id())
    {
        return Err(Failure::usage(format!(
            "{} is that of another channel named {name}",
            file.display()
        ))
        .hint("choose another name, or move that file"));
    }
    Ok(())
}

/// Sets up a new channel member's validator in `dir`. Also writes the file `ready`, the validator's
/// signed request to join the validator set, which the channel's council needs to add it.
async fn join_channel(
    context: &Context,
    genesis: &Path,
    dir: &Path,
    validator: &MetadataAddress,
    epoch: Option<u64>,
) -> Outcome {
    let files = GenesisFiles::new(genesis);
    let id = files.load().map_err(|e| channel_setup_failure(&e))?.id();
    let sections = files.sections().map_err(|e| channel_setup_failure(&e))?;
    let name = channel_name(&sections).and_then(|name| NodeName::new(name).ok());
    let name = name.ok_or_else(|| {
        Failure::usage(format!(
            "{} is not the genesis of a channel",
            genesis.display()
        ))
    })?;
    let name = name.as_str();

    let copy = GenesisFiles::new(&dir.join("genesis"));
    let user = init::store_user_name(Some(name), &validator.name)?;
    check_channel_name_available(context, name, &files)?;
    let file = dir.join("validator.toml");
    if copy.exists() && copy.load().map_err(|e| channel_setup_failure(&e))?.id() != id
        || file.exists() && !copy.exists()
    {
        return Err(
            Failure::usage(format!("{} belongs to another validator", dir.display()))
                .hint("use another directory"),
        );
    }

    let fetch_epoch = async {
        Ok::<_, Failure>(
            context
                .with_config(channel_config_path(context, name)?)
                .chain_client()?
                .validators()
                .await?
                .epoch,
        )
    };
    let epoch = match epoch {
        Some(epoch) => epoch,
        None => fetch_epoch.await.map_err(|_| {
            Failure::usage("the channel's epoch is unknown")
                .hint("pass --epoch; a member's `wmall channel ls` shows it")
        })?,
    };

    let scope = |bucket: Result<_, _>| {
        Ok::<_, Failure>(Scope {
            bucket: Some(bucket.map_err(|e| channel_setup_failure(&e))?),
            access: Access::Write,
        })
    };
    let scopes = [
        scope(wmall_archive::long_bucket(&id))?,
        scope(wmall_archive::short_bucket(&id))?,
    ];

    create_directory(dir)?;
    let equipped = init::provision_validator(
        &context.connect().await?,
        &context.client_config()?,
        dir,
        validator,
        &files,
        Some(name),
        &scopes,
    )
    .await;
    equipped.map_err(|failure| match failure.code() {
        "denied" => failure.hint(format!(
            "have an operator run `wmall node token create --role validator --name {user} --scope {} --scope {}`; put \
             the token in WMALL_TOKEN, run `wmall user init --dir {}`, and then this command again",
            scopes[0],
            scopes[1],
            dir.display()
        )),
        _ => failure,
    })?;

    if !file.exists() {
        write_config(&file, init::validator_config(validator).to_text())?;
    }
    let config = Config::load(&file)?;
    if !config.raw.key.exists() {
        wmall_chain::init(&config, InitOptions::default())
            .map_err(|e| channel_setup_failure(&e))?;
    }

    let key = crate::cmd::chain::protected_key::open_signing_key(&config.raw.key)?;
    let request = dir.join("ready");
    let ready = key.with_signer(|signer| {
        let address = validator.address.to_string();
        Ready::sign(&id, Epoch(epoch), address, (key.public(), signer))
    })?;
    replace_file_atomically(&request, &encode(&ready))?;

    line(&format!(
        "start validator {} with `wmall --config {} validator run`\nthe channel's council adds it with `wmall chain council seats --add {}`",
        show_key(&key.public()),
        file.display(),
        request.display()
    ))?;
    save_channel_config(
        context,
        name,
        &dir.join("genesis"),
        std::slice::from_ref(validator),
    )
}

/// Queries the channel that `config` describes. A failure is recorded in the result, so that the
/// other channels are still listed.
async fn read_channel(context: &Context, config: PathBuf) -> Channel {
    let name = config
        .file_stem()
        .unwrap_or_default()
        .to_string_lossy()
        .into();
    let mut shown = Channel {
        name,
        config: config.clone(),
        chain: None,
        epoch: None,
        members: Vec::new(),
        error: None,
    };

    let read = async {
        let chain = context.with_config(config).chain_client()?;
        shown.chain = Some(chain.genesis().id().0.into());
        let validators = chain.validators().await?;
        shown.epoch = Some(validators.epoch);
        shown.members = validators
            .seats
            .into_iter()
            .map(|seat| Member {
                key: seat.key,
                address: seat.address,
            })
            .collect();
        Ok::<_, Failure>(())
    };
    shown.error = read.await.err().map(|failure| failure.reason().into());
    shown
}

async fn list_channels(context: &Context) -> Outcome {
    let entries = std::fs::read_dir(channels_dir(context)?)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let mut files = Vec::from_iter(entries.filter(|path| {
        path.extension()
            .is_some_and(|extension| extension == "toml")
    }));
    files.sort();

    let channels =
        futures_util::future::join_all(files.into_iter().map(|file| read_channel(context, file)))
            .await;

    let rows = |channel: &Channel| {
        let row = |member: String, address: String| {
            vec![
                channel.name.clone(),
                channel.epoch.map_or("-".into(), |epoch| epoch.to_string()),
                member,
                address,
            ]
        };
        let members = channel.members.iter().map(|member| {
            row(
                show_key(&member.key.0),
                member.address.clone().unwrap_or_default(),
            )
        });
        Vec::from_iter(members.chain(channel.error.clone().map(|error| row("-".into(), error))))
    };

    context.format.print(&channels, |channels| {
        format_table(
            &["channel", "epoch", "validator", "address"],
            channels.iter().flat_map(rows),
        )
    })
}

pub(crate) async fn run(context: &Context, command: ChannelCommand) -> Outcome {
    match command {
        ChannelCommand::Create { name, chain } => {
            let genesis = chain.dir.join("genesis");
            let validators = chain.validators.clone();
            check_channel_name_available(context, name.as_str(), &GenesisFiles::new(&genesis))?;
            init::init(context, chain, Some(name.as_str())).await?;
            save_channel_config(context, name.as_str(), &genesis, &validators)
        }
        ChannelCommand::Join {
            genesis,
            dir,
            validator,
            epoch,
        } => join_channel(context, &genesis, &dir, &validator, epoch).await,
        ChannelCommand::Leave {
            name,
            validator,
            out,
        } => {
            let file = channel_config_path(context, name.as_str())?;
            if !file.exists() {
                return Err(Failure::with_error_code(
                    "not_found",
                    format!("this client has no channel {name}"),
                )
                .hint("`wmall channel ls` lists them"));
            }

            let channel = context.with_config(file.clone());
            let seats = CouncilCommand::Seats {
                add: Vec::new(),
                remove: vec![validator],
                force: false,
                out,
            };
            council::run(&channel, &channel.chain_client()?, seats).await?;

            context.print_notice(format!(
                "sign and submit it with `--config {}`; then revoke the member's store identity, RPC tokens and entries in `followers.allow`",
                file.display()
            ));
            Ok(())
        }
        ChannelCommand::Ls => list_channels(context).await,
    }
}
