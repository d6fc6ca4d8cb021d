//! `wmall message`: sends and reads encrypted messages through the mailbox service.

use wmall_chain_api::AddressSecret;
use wmall_mail::{Letter, Letters, MAX_TEXT, Mailbox, Relation, ServiceUrl, Thread};

use crate::cmd::chain::prelude::*;
use crate::cmd::files::read_at_most;
use crate::cmd::loyalty::merchant::{MerchantArg, resolve_merchant_account};

#[derive(Debug, Args)]
pub(crate) struct MailboxArgs {
    /// URL of an explorer that runs the mailbox service.
    #[arg(id = "mailbox", long, value_name = "URL", env = "WMALL_MAILBOX")]
    pub(crate) url: Option<ServiceUrl>,
}

impl MailboxArgs {
    pub(crate) fn require_url(&self) -> Outcome<&ServiceUrl> {
        self.url.as_ref().ok_or_else(|| {
            Failure::usage("this needs the explorer's URL")
                .hint("pass --mailbox, or set WMALL_MAILBOX")
        })
    }
}

#[derive(Debug, Args)]
pub(crate) struct MailboxOwnerArgs {
    #[command(flatten)]
    mailbox: MailboxArgs,
    #[command(flatten)]
    sign: SignArgs,
}

#[derive(Debug, Args)]
pub(crate) struct StaffArgs {
    /// As staff, use the threads of this shop's orders: the symbol of its points, or its address.
    #[arg(long, env = "WMALL_MERCHANT")]
    merchant: Option<MerchantArg>,
    /// File from `wmall mall secret`, with which staff read those threads. Repeat it for earlier secrets.
    #[arg(long, value_name = "FILE", env = "WMALL_ADDRESS_SECRET")]
    address_secret: Vec<PathBuf>,
}

impl StaffArgs {
    /// Returns the account whose mailbox to use: normally `--merchant`, or else the account of
    /// `key`.
    ///
    /// If an address secret and an order are given without `--merchant`, the order decides: its
    /// buyer gets their own mailbox, and anyone else gets the shop's.
    async fn mailbox_owner(
        &self,
        chain: &ChainClient,
        key: &KeyFile,
        order: Option<u64>,
    ) -> Outcome<AccountId> {
        if let Some(id) =
            order.filter(|_| self.merchant.is_none() && !self.address_secret.is_empty())
        {
            let order = chain.mall_order(id).await?.order;
            return Ok(if order.buyer == key.account() {
                order.buyer
            } else {
                order.merchant
            });
        }

        resolve_merchant_account(chain, self.merchant.as_ref(), Some(key)).await
    }
}

#[derive(Debug, Args)]
pub(crate) struct CorrespondentArgs {
    /// An address, or the symbol of a merchant's points.
    account: MerchantArg,
    #[command(flatten)]
    owner: MailboxOwnerArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MessageCommand {
    /// Turn messages on, by publishing your reader key.
    #[command(after_help = "wmall message register --key alice.key")]
    Register(ExecuteArgs),
    /// Send a message. If the recipient could not otherwise reply, you also follow it.
    #[command(after_help = "wmall message send --order 7 --file question.txt --key alice.key")]
    Send {
        /// The text, of at most 4,096 bytes.
        #[arg(required_unless_present = "file")]
        text: Option<String>,
        /// Read the text from this file, or `-` for stdin, which keeps it out of the shell's history.
        #[arg(long, conflicts_with = "text")]
        file: Option<PathBuf>,
        /// The recipient: an address, or the symbol of a merchant's points.
        #[arg(long, value_name = "ACCOUNT", required_unless_present = "order")]
        to: Option<MerchantArg>,
        /// Write to the other party of this order, in its thread.
        #[arg(long, conflicts_with = "to")]
        order: Option<u64>,
        #[command(flatten)]
        owner: MailboxOwnerArgs,
    },
    /// Read your messages, newest first.
    #[command(after_help = "wmall message ls --order 7 --key alice.key")]
    Ls {
        /// Only the thread with this account, outside any order.
        #[arg(long, value_name = "ACCOUNT")]
        with: Option<MerchantArg>,
        /// Only the thread of this order.
        #[arg(long, conflicts_with = "with")]
        order: Option<u64>,
        /// Maximum number of messages.
        #[arg(long, value_name = "N", default_value_t = 50)]
        limit: u16,
        #[command(flatten)]
        staff: StaffArgs,
        #[command(flatten)]
        owner: MailboxOwnerArgs,
    },
    /// Let an arbiter read the messages that a disputed order has so far.
    #[command(after_help = "wmall message disclose 7 --arbiter $ACCOUNT --key alice.key")]
    Disclose {
        /// Number of the order.
        order: u64,
        /// The arbiter's address, from `wmall member ls`.
        #[arg(long, value_name = "ACCOUNT")]
        arbiter: AccountId,
        #[command(flatten)]
        staff: StaffArgs,
        #[command(flatten)]
        owner: MailboxOwnerArgs,
    },
    /// Let a shop or another account write to you.
    #[command(after_help = "wmall message follow TEA --key alice.key")]
    Follow(CorrespondentArgs),
    /// Reject all messages of an account.
    #[command(after_help = "wmall message block TEA --key alice.key")]
    Block(CorrespondentArgs),
    /// Neither follow nor block an account.
    #[command(visible_aliases = ["unfollow", "unblock"], after_help = "wmall message reset TEA --key alice.key")]
    Reset(CorrespondentArgs),
    /// List whom you follow and block.
    #[command(after_help = "wmall message contacts --key alice.key")]
    Contacts(MailboxOwnerArgs),
    /// List who follows you.
    #[command(after_help = "wmall message followers --key shop.key")]
    Followers(MailboxOwnerArgs),
}

/// A message that the service has stored.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "SentMessage")]
pub(crate) struct SentMessage {
    id: Hex,
}

/// Reads a message or an address from a file or stdin. The file must be smaller than 64 KiB; the SDK checks the
/// length of the decoded text.
pub(super) fn read_text_file(file: &Path) -> Outcome<String> {
    let bytes = read_at_most(file, 16 * MAX_TEXT as u64 - 1)?;
    let text = wmall_till::decode_text(&bytes)
        .map_err(|error| Failure::local(format!("cannot read {}", file.display()), &error))?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

pub(super) fn printable_lines(text: &str) -> impl Iterator<Item = String> {
    text.lines()
        .map(|line| sanitize_for_terminal(&line.replace('\t', "    ")))
}

pub(super) fn load_address_secret(file: Option<&Path>) -> Outcome<Option<AddressSecret>> {
    file.map(AddressSecret::load)
        .transpose()
        .map_err(|error| Failure::local("cannot load the address secret", &error))
}

async fn resolve_thread(
    chain: &ChainClient,
    with: Option<&MerchantArg>,
    order: Option<u64>,
) -> Outcome<Option<Thread>> {
    Ok(match with {
        Some(other) => Some(Thread::With(other.resolve_account(chain).await?)),
        None => order.map(Thread::Order),
    })
}

/// Formats a message. Its text is indented, so that a sender cannot forge the heading of another
/// message.
fn describe_letter(letter: &Letter) -> String {
    let order = letter
        .order
        .map(|order| format!(", order {order}"))
        .unwrap_or_default();
    let author = if letter.author == letter.from {
        String::new()
    } else {
        format!("\nby   {}", letter.author.address())
    };
    let warning = if letter.is_verified {
        ""
    } else {
        " (sender not verified)"
    };
    let text = letter.text.as_ref().map_or(
        "(sealed to another key; staff need the --address-secret of that time)\n".into(),
        |text| String::from_iter(printable_lines(text).map(|line| format!("    {line}\n"))),
    );

    format!(
        "{}{order}{warning}\nfrom {}{author}\nto   {}\n{text}",
        format_timestamp(letter.sent_ms),
        letter.from.address(),
        letter.to.address()
    )
}

async fn list_messages(
    context: &Context,
    mailbox: &Mailbox<'_>,
    thread: Option<Thread>,
    limit: usize,
) -> Outcome {
    let mut all = Vec::new();
    let mut after = None;
    for _ in 0..limit {
        let Letters { letters, next, .. } = mailbox.read(thread, after).await?;
        all.extend(letters);
        after = next.filter(|_| all.len() < limit);
        if after.is_none() {
            break;
        }
    }

    all.truncate(limit);
    context.format.print(&all, |all| {
        if all.is_empty() {
            "no messages".into()
        } else {
            Vec::from_iter(all.iter().map(describe_letter)).join("\n")
        }
    })
}

pub(crate) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: MessageCommand,
) -> Outcome {
    use MessageCommand::{Block, Contacts, Disclose, Follow, Followers, Ls, Register, Reset, Send};

    let owner = match &command {
        Register(args) => {
            return sign_and_send_transaction(
                context,
                chain,
                Mailbox::registration(&args.load_signing_key()?),
                args,
            )
            .await;
        }
        Send { owner, .. }
        | Ls { owner, .. }
        | Disclose { owner, .. }
        | Contacts(owner)
        | Followers(owner) => owner,
        Follow(args) | Block(args) | Reset(args) => &args.owner,
    };

    let key = load_key_file(&owner.sign.key)?;
    let mut mailbox = Mailbox::new(owner.mailbox.require_url()?, chain, &key);
    if let Ls { staff, .. } | Disclose { staff, .. } = &command {
        let order = match command {
            Ls { order, .. } => order,
            Disclose { order, .. } => Some(order),
            _ => None,
        };
        let account = staff.mailbox_owner(chain, &key, order).await?;
        mailbox = mailbox.for_shop(account, None);
        for file in &staff.address_secret {
            mailbox = mailbox.for_shop(account, load_address_secret(Some(file))?.as_ref());
        }
    }

    let relate = async |args: &CorrespondentArgs, relation, done: &str| {
        let other = args.account.resolve_account(chain).await?;
        mailbox.relate(other, relation).await?;
        context.print_notice(format!("you {done} {}", other.address()));
        Ok(())
    };

    match &command {
        Register(_) => Ok(()),
        Send {
            text,
            file,
            to,
            order,
            ..
        } => {
            let text = file
                .as_deref()
                .map(read_text_file)
                .transpose()?
                .or(text.clone())
                .unwrap_or_default();
            let thread = resolve_thread(chain, to.as_ref(), *order)
                .await?
                .ok_or_else(|| Failure::usage("give --to or --order"))?;

            let envelope = mailbox.seal(thread, &text).await?;
            mailbox.send(&envelope).await?;
            context
                .format
                .print(&SentMessage { id: envelope.id() }, |sent| {
                    format!("sent {}", sent.id)
                })
        }
        Ls {
            with, order, limit, ..
        } => {
            list_messages(
                context,
                &mailbox,
                resolve_thread(chain, with.as_ref(), *order).await?,
                (*limit).into(),
            )
            .await
        }
        Disclose { order, arbiter, .. } => {
            context.print_notice(format!(
                "messages disclosed: {}",
                mailbox.disclose(*order, *arbiter).await?
            ));
            Ok(())
        }
        Follow(args) => relate(args, Relation::Follow, "follow").await,
        Block(args) => relate(args, Relation::Block, "block").await,
        Reset(args) => relate(args, Relation::Neutral, "neither follow nor block").await,
        Contacts(_) => context.format.print(&mailbox.contacts().await?, |found| {
            let lists = [("followed", &found.following), ("blocked", &found.blocked)];
            format_table(
                &["account", "state"],
                lists.into_iter().flat_map(|(state, all)| {
                    all.iter().map(move |one| vec![one.address(), state.into()])
                }),
            )
        }),
        Followers(_) => {
            let fetch = async |last| Ok(mailbox.followers(last).await?);
            PagedListing::new(context.format, &["follower"])
                .print_all_by_cursor(fetch, |one: &AccountId| vec![one.address()])
                .await
        }
    }
}
