//! `wmall credential`: anonymous credentials. An issuer certifies a holder's attributes for one
//! week at a time, and the holder can then pay and vote under a pseudonym.

use wmall_chain_runtime::credentials::{
    Act, Allowance, Issuer, Purpose, PurposeId, PurposeTerms, WeeklyCertificate, end_of_week,
    week_of,
};
use wmall_client::CredentialFile;

use super::hidden::AssetPaymentArgs;
use wmall_runtime::OutFile;

use crate::cmd::chain::prelude::*;
use crate::cmd::chain::transaction::sign_and_send_provable_action;
use crate::cmd::files::{read_at_most, write_secret_with};

const MAX_CREDENTIAL_FILE_BYTES: u64 = 64 << 10;
const MAX_HOLDERS_PER_CERTIFICATION: usize = 64;

#[derive(Debug, clap::Args)]
pub(crate) struct CredentialPurposeArgs {
    /// The purpose's owner: an address, id or key file.
    #[arg(value_parser = parse_account)]
    owner: AccountArg,
    /// Name of the purpose.
    name: String,
}

#[derive(Debug, clap::Args)]
pub(crate) struct OpenPurposeArgs {
    /// Name of the new purpose.
    name: String,
    /// The issuer whose credentials count: an address, id or key file.
    #[arg(long, value_parser = parse_account, value_name = "ACCOUNT")]
    issuer: AccountArg,
    /// An attribute that holders must have, and disclose. All others stay hidden.
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_attribute)]
    require: Vec<(String, String)>,
    /// Make it a poll. Give this once for each option.
    #[arg(long = "option", value_name = "TEXT")]
    options: Vec<String>,
    /// Time until the purpose closes.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "7days")]
    ttl: Duration,
    /// Amount that each new pseudonym receives, such as 5.00.
    #[arg(long, value_name = "AMOUNT", requires = "budget")]
    allowance: Option<String>,
    /// Amount that you set aside for allowances. What is left comes back when the purpose closes.
    #[arg(long, value_name = "AMOUNT", requires = "allowance")]
    budget: Option<String>,
    /// Symbol or id of the allowance's asset.
    #[arg(long, default_value = "0")]
    asset: AssetArg,
    #[command(flatten)]
    execute: ExecuteArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CredentialCommand {
    /// Make your account an issuer. Its attributes cannot change later.
    #[command(after_help = "wmall credential issuer role level --key members.key")]
    Issuer {
        /// Names of 1 to 8 attributes.
        #[arg(required = true, value_name = "ATTRIBUTE")]
        attributes: Vec<String>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a holder, apply to an issuer, once.
    #[command(after_help = "wmall credential apply $ACCOUNT --key alice.key")]
    Apply {
        /// The issuer: an address, id or key file.
        #[arg(value_parser = parse_account)]
        issuer: AccountArg,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As an issuer, certify up to 64 holders for a week. Weeks start on Monday, in UTC.
    #[command(
        after_help = "wmall credential certify $ACCOUNT --set role=customer --set level=gold --key members.key"
    )]
    Certify {
        /// The holders: addresses, ids or key files.
        #[arg(required = true, value_parser = parse_account, value_name = "HOLDER")]
        holders: Vec<AccountArg>,
        /// The value of an attribute. Give one for each.
        #[arg(long, required = true, value_name = "NAME=VALUE", value_parser = parse_attribute)]
        set: Vec<(String, String)>,
        /// Certify the next week instead of the current one.
        #[arg(long)]
        next_week: bool,
        /// Certify the accounts themselves, for shops that verify their buyers. They need not apply, and get no pseudonym.
        #[arg(long)]
        plain: bool,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a holder, save your current credential in a file. Keep the file secret.
    #[command(after_help = "wmall credential fetch $ACCOUNT -O alice.credential --key alice.key")]
    Fetch {
        /// The issuer: an address, id or key file.
        #[arg(value_parser = parse_account)]
        issuer: AccountArg,
        /// File to write to.
        #[arg(short = 'O', long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        sign: SignArgs,
    },
    /// Open a purpose, such as a shop's offer or a poll, in which each holder has one pseudonym.
    #[command(
        after_help = "wmall credential open menu --issuer $ACCOUNT --require level=gold --option tea --option noodles --key shop.key"
    )]
    Open(OpenPurposeArgs),
    /// Take back what is left of the budget of one of your purposes. The purpose stays open.
    #[command(after_help = "wmall credential return-budget menu --key shop.key")]
    ReturnBudget {
        /// Name of the purpose.
        name: String,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Prove your attributes, and make a fresh key the session of your pseudonym until the week ends.
    #[command(
        after_help = "wmall credential enrol $ACCOUNT menu --credential alice.credential --key session.key"
    )]
    Enrol {
        #[command(flatten)]
        purpose: CredentialPurposeArgs,
        /// File that `fetch` has written.
        #[arg(long, value_name = "FILE")]
        credential: PathBuf,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a session, pay the purpose's owner under your pseudonym.
    #[command(
        after_help = "wmall credential pay $ACCOUNT lounge --amount 2.50 --asset POINT --key session.key"
    )]
    Pay {
        #[command(flatten)]
        purpose: CredentialPurposeArgs,
        #[command(flatten)]
        payment: AssetPaymentArgs,
    },
    /// As a session, cast your pseudonym's only vote.
    #[command(after_help = "wmall credential vote $ACCOUNT menu tea --key session.key")]
    Vote {
        #[command(flatten)]
        purpose: CredentialPurposeArgs,
        /// The option, as `show` lists it.
        option: String,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Show a purpose's terms and votes, verified by a proof.
    #[command(after_help = "wmall credential show $ACCOUNT menu")]
    Show(CredentialPurposeArgs),
}

/// A purpose: a context, such as an offer or a poll, in which each credential holder has one
/// pseudonym. Includes the names of the attributes that the credentials' issuer certifies.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownPurpose {
    #[serde(flatten)]
    purpose: Purpose,
    attributes: Vec<String>,
}

impl CredentialPurposeArgs {
    fn into_purpose_id(self) -> Outcome<PurposeId> {
        Ok(PurposeId {
            owner: account_id_of(self.owner)?,
            name: self.name,
        })
    }
}

fn parse_attribute(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=')
        .map(|(name, value)| (name.trim().into(), value.trim().into()))
        .ok_or("expected NAME=VALUE")
}

/// Returns the given values in the order of the issuer's attributes. Rejects unknown and duplicate
/// names.
fn attribute_values(issuer: &Issuer, given: &[(String, String)]) -> Outcome<Vec<Option<String>>> {
    let value = |name: &String| {
        given
            .iter()
            .find(|(given_name, _)| given_name == name)
            .map(|(_, value)| value.clone())
    };
    let values = Vec::from_iter(issuer.attributes.iter().map(value));

    if values.iter().flatten().count() != given.len() {
        return Err(
            Failure::usage("an attribute is unknown, or was given twice")
                .hint(format!("the issuer has {:?}", issuer.attributes)),
        );
    }
    Ok(values)
}

async fn build_certify_holders_action(
    chain: &ChainClient,
    key: wmall_chain_api::KeyFile,
    holders: Vec<AccountArg>,
    set: &[(String, String)],
    week: u64,
    is_plain: bool,
) -> Outcome<Body> {
    if holders.len() > MAX_HOLDERS_PER_CERTIFICATION {
        return Err(Failure::usage(format!(
            "one command certifies at most {MAX_HOLDERS_PER_CERTIFICATION} holders"
        )));
    }

    let names_person = set
        .iter()
        .any(|(name, _)| name == wmall_chain_runtime::gov::PERSON_ATTRIBUTE);
    if names_person && holders.len() > 1 {
        eprintln!("warning: these holders count as one person, and so share one vote");
    }

    let mut certificates = Vec::new();
    let issuer = chain.issuer(&key.account()).await?;
    let values: Option<Vec<String>> = attribute_values(&issuer, set)?.into_iter().collect();
    let values = values
        .ok_or_else(|| Failure::usage(format!("give --set for each of {:?}", issuer.attributes)))?;

    for holder in holders {
        let holder = account_id_of(holder)?;
        certificates.push(match is_plain {
            true => WeeklyCertificate {
                holder,
                week,
                values: values.clone(),
                signature: Vec::new(),
            },
            false => {
                chain
                    .certificate(&key, holder, (week, values.clone()))
                    .await?
            }
        });
    }

    Ok(Act::Certify { certificates }.body())
}

async fn open_credential_purpose(
    context: &Context,
    chain: &ChainClient,
    args: OpenPurposeArgs,
) -> Outcome {
    let OpenPurposeArgs {
        name,
        issuer,
        require,
        options,
        ttl,
        allowance,
        budget,
        asset,
        execute: args,
    } = args;

    let issuer = account_id_of(issuer)?;
    let allowance = match allowance.zip(budget) {
        Some((units, budget)) => {
            let info = asset.fetch_info(chain).await?;
            let [units, budget] =
                [units, budget].map(|amount| parse_amount(&amount, info.asset.decimals));
            Some(Allowance {
                asset: info.id,
                units: units?,
                budget: budget?,
            })
        }
        None => None,
    };

    let until_ms = now_ms().saturating_add(u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
    let terms = PurposeTerms {
        issuer,
        requires: attribute_values(&chain.issuer(&issuer).await?, &require)?,
        until_ms,
        options,
        allowance,
    };

    sign_and_send_transaction(context, chain, Act::Open { name, terms }.body(), &args).await
}

async fn fetch_credential(
    context: &Context,
    chain: &ChainClient,
    issuer: AccountId,
    key: &Path,
    out: &Path,
) -> Outcome {
    let file = chain.credential(&load_key_file(key)?, issuer).await?;
    save_credential(out, &file)?;

    for certificate in file.certificates() {
        context.print_notice(format!(
            "saved {:?}, valid until {}",
            certificate.values,
            format_timestamp(end_of_week(certificate.week))
        ));
    }
    Ok(())
}

async fn enrol_pseudonym(
    context: &Context,
    chain: &ChainClient,
    purpose: PurposeId,
    file: &Path,
    args: &ExecuteArgs,
) -> Outcome {
    let credential = CredentialFile::read(&read_at_most(file, MAX_CREDENTIAL_FILE_BYTES)?)
        .ok_or_else(|| {
            Failure::usage(format!("{} is not a valid credential", file.display()))
                .hint("save it again with `wmall credential fetch`")
        })?;

    let payers = args.sender_and_fee_payer_accounts()?;
    if credential
        .certificates()
        .iter()
        .any(|certificate| payers.contains(&certificate.holder))
    {
        return Err(Failure::usage("your known account would send or pay for this, which links it to the pseudonym")
            .hint("use a fresh key from `wmall chain key new`; the purpose's owner can pay with --fee-payer and --draft"));
    }

    sign_and_send_provable_action(
        context,
        chain,
        chain.enrolment(&credential, purpose).await?,
        args,
    )
    .await
}

async fn show_purpose(context: &Context, chain: &ChainClient, id: &PurposeId) -> Outcome {
    let purpose = chain.purpose(id).await?;
    let attributes = chain.issuer(&purpose.terms.issuer).await?.attributes;

    let terms = &purpose.terms;
    let mut lines = vec![
        format!("issuer     {}", terms.issuer.address()),
        format!("closes     {}", format_timestamp(terms.until_ms)),
    ];
    let required = attributes
        .iter()
        .zip(&terms.requires)
        .filter_map(|(name, value)| Some((name, value.as_ref()?)));
    lines.extend(
        required.map(|(name, value)| sanitize_for_terminal(&format!("requires   {name}={value}"))),
    );

    if let Some(Allowance {
        asset,
        units,
        budget,
    }) = terms.allowance
    {
        let labels = AssetLabels::fetch(chain, [asset]).await;
        lines.push(format!(
            "allowance  {}, with {} left",
            labels.format_amount(asset, units),
            labels.format_amount(asset, budget)
        ));
    }

    lines.push(format!("enrolled   {}", purpose.enrolled));
    lines.extend(
        terms
            .options
            .iter()
            .zip(&purpose.votes)
            .map(|(option, votes)| {
                sanitize_for_terminal(&format!("votes      {votes} for {option}"))
            }),
    );

    context.format.print(
        &ShownPurpose {
            purpose,
            attributes,
        },
        |_| lines.join("\n"),
    )
}

/// Saves a credential. The only key that it may overwrite is the credential that it renews.
fn save_credential(file: &Path, credential: &CredentialFile) -> Outcome {
    let old = file.is_file().then(|| read_at_most(file, 1 << 20));
    let old = old.and_then(|bytes| CredentialFile::read(&bytes.ok()?));

    let create = if old.is_some_and(|old| credential.renews(&old)) {
        OutFile::create_over_key
    } else {
        OutFile::create
    };
    write_secret_with(create, file, &credential.to_bytes())
}

/// Returns the chain client for a command. The commands `enrol`, `vote` and `pay` are signed with a
/// pseudonym's session key. For these, the client proves to validators that it holds that key, so
/// it needs only a visitor's access token.
fn chain_client_for_command(
    context: &Context,
    command: &CredentialCommand,
) -> Outcome<ChainClient> {
    let chain = context.chain_client()?;
    let session = match command {
        CredentialCommand::Enrol { execute, .. }
        | CredentialCommand::Vote { execute, .. }
        | CredentialCommand::Pay {
            payment: AssetPaymentArgs { execute, .. },
            ..
        } => execute.load_signing_key().ok(),
        _ => None,
    };

    // A missing key is not an error, because a command that only drafts an unsigned transaction
    // needs no key file.
    Ok(match session {
        Some(key) => chain.with_session(&key),
        None => chain,
    })
}

pub(crate) async fn run(context: &Context, command: CredentialCommand) -> Outcome {
    let chain = &chain_client_for_command(context, &command)?;
    let (body, args) = match command {
        CredentialCommand::Issuer {
            attributes,
            execute,
        } => (
            chain.found_issuer(&execute.load_signing_key()?, attributes)?,
            execute,
        ),
        CredentialCommand::Apply { issuer, execute } => (
            chain.application(&execute.load_signing_key()?, account_id_of(issuer)?)?,
            execute,
        ),
        CredentialCommand::Certify {
            holders,
            set,
            next_week,
            plain,
            execute,
        } => (
            build_certify_holders_action(
                chain,
                execute.load_signing_key()?,
                holders,
                &set,
                week_of(now_ms()) + u64::from(next_week),
                plain,
            )
            .await?,
            execute,
        ),
        CredentialCommand::Pay {
            purpose,
            payment:
                AssetPaymentArgs {
                    amount,
                    asset,
                    reference,
                    execute,
                },
        } => {
            let (asset, units) = amount.resolve_asset_and_units(chain, &asset).await?;
            (
                Act::Pay {
                    purpose: purpose.into_purpose_id()?,
                    asset,
                    units,
                    reference: reference.unwrap_or_default(),
                }
                .body(),
                execute,
            )
        }
        CredentialCommand::Vote {
            purpose,
            option,
            execute,
        } => {
            let purpose = purpose.into_purpose_id()?;
            let options = chain.purpose(&purpose).await?.terms.options;
            let index = options.iter().position(|known| *known == option);
            let index = index.ok_or_else(|| {
                Failure::usage(format!("there is no option {option:?}"))
                    .hint(format!("the options are {options:?}"))
            })?;

            (
                Act::Vote {
                    purpose,
                    option: index as u8,
                }
                .body(),
                execute,
            )
        }
        CredentialCommand::Fetch { issuer, out, sign } => {
            return fetch_credential(context, chain, account_id_of(issuer)?, &sign.key, &out).await;
        }
        CredentialCommand::ReturnBudget { name, execute } => {
            (Act::ReturnBudget { name }.body(), execute)
        }
        CredentialCommand::Open(args) => {
            return open_credential_purpose(context, chain, args).await;
        }
        CredentialCommand::Enrol {
            purpose,
            credential,
            execute,
        } => {
            return enrol_pseudonym(
                context,
                chain,
                purpose.into_purpose_id()?,
                &credential,
                &execute,
            )
            .await;
        }
        CredentialCommand::Show(purpose) => {
            return show_purpose(context, chain, &purpose.into_purpose_id()?).await;
        }
    };

    sign_and_send_transaction(context, chain, body, &args).await
}
