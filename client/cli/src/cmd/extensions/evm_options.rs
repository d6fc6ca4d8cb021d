//! The options and keys that the `wmall evm` commands share.

use wmall_chain_runtime::evm::{EvmAddress, Mandate, Signatory, Vault};
use wmall_evm::{EvmKey, Node, Wallet, overview, vault_of};

use crate::cmd::equity::units::parse_wmall;
use crate::cmd::files::read_at_most;
use crate::cmd::prelude::*;

#[derive(Debug, Args)]
pub(crate) struct EvmNodeArgs {
    /// JSON-RPC URL of an EVM node that you trust.
    #[arg(
        long,
        value_name = "URL",
        env = "WMALL_EVM_RPC",
        hide_env_values = true
    )]
    pub(super) rpc: Option<String>,
    /// Allow plain HTTP to a node that is not on loopback.
    #[arg(long)]
    pub(super) allow_plain_http: bool,
}

impl EvmNodeArgs {
    pub(super) fn optional_node(&self) -> Outcome<Option<Node>> {
        self.rpc
            .as_ref()
            .map(|url| Node::new(url, self.allow_plain_http).map_err(Failure::usage))
            .transpose()
    }

    pub(super) fn required_node(&self) -> Outcome<Node> {
        self.optional_node()?.ok_or_else(|| {
            Failure::usage("this needs an EVM node")
                .hint("give its URL with --rpc or WMALL_EVM_RPC")
        })
    }
}

#[derive(Debug, Args)]
pub(crate) struct WalletArgs {
    #[command(flatten)]
    node: EvmNodeArgs,
    /// File with the EVM key that signs and pays for gas, from `evm key`.
    #[arg(long, value_name = "FILE", env = "WMALL_EVM_KEY")]
    evm_key: PathBuf,
    #[command(flatten)]
    fees: FeeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct FeeArgs {
    /// The highest price of gas.
    #[arg(long, value_name = "GWEI", default_value_t = Wallet::MAX_FEE_GWEI)]
    max_fee_gwei: u64,
    /// The highest part of that price that goes to a block's producer.
    #[arg(long, value_name = "GWEI", default_value_t = Wallet::MAX_TIP_GWEI)]
    max_tip_gwei: u64,
}

impl FeeArgs {
    pub(super) fn wallet(&self, context: &Context, node: Node, key: &Path) -> Outcome<Wallet> {
        let mut wallet = Wallet::new(node, EvmKey::load(key)?);
        wallet.max_fee_gwei = self.max_fee_gwei;
        wallet.max_tip_gwei = self.max_tip_gwei;
        wallet.timeout = context.timeout.unwrap_or(wallet.timeout);
        Ok(wallet)
    }
}

impl WalletArgs {
    pub(super) fn load_evm_wallet(&self, context: &Context) -> Outcome<Wallet> {
        self.fees
            .wallet(context, self.node.required_node()?, &self.evm_key)
    }
}

/// Returns the vault of a payment gateway. Without a gateway, there must be exactly one vault.
pub(super) async fn chosen_vault(
    chain: &ChainClient,
    gateway: Option<AccountId>,
) -> Outcome<Vault> {
    let gateway = match (gateway, &overview(chain).await?.vaults[..]) {
        (Some(gateway), _) | (None, &[Vault { gateway, .. }]) => gateway,
        (None, all) => {
            let why = format!("{} gateways have a stablecoin vault", all.len());
            return Err(
                Failure::usage(why).hint("choose one from `wmall evm status` with --gateway")
            );
        }
    };

    Ok(vault_of(chain, &gateway).await?)
}

#[derive(Debug, Args)]
pub(crate) struct BridgeCommitteeArgs {
    /// The 4 to 21 signers, each as `evm signer init` has printed it.
    #[arg(value_name = "ACCOUNT:0xADDRESS", required = true, value_parser = parse_signer)]
    signers: Vec<Signatory>,
    /// The WMALL that can move in each direction per UTC day.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_wmall)]
    daily_limit: u64,
    /// The smallest transfer: at least a 10,000th of the daily limit.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_wmall)]
    minimum: u64,
}

fn parse_signer(text: &str) -> Result<Signatory, String> {
    let (account, address) = text
        .split_once(':')
        .ok_or("a signer is its account, a colon, and its EVM address")?;
    Ok(Signatory {
        account: account
            .parse::<AccountId>()
            .map_err(|why| why.to_string())?,
        address: address.parse()?,
    })
}

pub(super) fn parse_hash(text: &str) -> Result<Hex, &'static str> {
    text.trim()
        .to_ascii_lowercase()
        .trim_start_matches("0x")
        .parse()
        .map_err(|_| "an id is 64 hexadecimal digits")
}

impl BridgeCommitteeArgs {
    pub(super) fn into_mandate(mut self, number: u64) -> Mandate {
        self.signers.sort_by_key(|signer| signer.address);
        Mandate {
            number,
            signers: self.signers,
            daily_limit: self.daily_limit,
            minimum: self.minimum,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Create an EVM key, and print its address.
    #[command(after_help = "wmall evm key new alice.evm")]
    New {
        /// File to create.
        file: PathBuf,
    },
    /// Read a wallet's secret key, as 64 hexadecimal digits, from stdin.
    #[command(after_help = "wmall evm key import alice.evm")]
    Import {
        /// File to create.
        file: PathBuf,
    },
    /// Print the address of an EVM key.
    #[command(after_help = "wmall evm key show alice.evm")]
    Show {
        /// The key file.
        file: PathBuf,
    },
}

/// The address of an EVM key and, for a daemon, its account on the ledger.
#[derive(Serialize, JsonSchema)]
pub(crate) struct EvmIdentity {
    pub(super) address: EvmAddress,
    pub(super) account: Option<String>,
}

impl EvmIdentity {
    pub(super) fn print(&self, context: &Context) -> Outcome {
        context.format.print(self, |Self { address, account }| {
            account.as_ref().map_or(address.to_string(), |account| {
                format!("{account}:{address}")
            })
        })
    }
}

pub(super) fn run_key_command(context: &Context, command: KeyCommand) -> Outcome {
    let file = match command {
        KeyCommand::New { file } => EvmKey::generate()?.save(&file).map(|()| file)?,
        KeyCommand::Import { file } => {
            let text = match std::io::IsTerminal::is_terminal(&std::io::stdin()) {
                true => rpassword::prompt_password("secret key: ").ok(),
                false => wmall_runtime::text::decode(&read_at_most(Path::new("-"), 1024)?),
            };
            text.unwrap_or_default()
                .parse::<EvmKey>()?
                .save(&file)
                .map(|()| file)?
        }
        KeyCommand::Show { file } => file,
    };

    EvmIdentity {
        address: EvmKey::load(&file)?.address(),
        account: None,
    }
    .print(context)
}
