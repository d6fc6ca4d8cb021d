//! `wmall explorer` and `wmall wallet`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use wmall_chain_api::{AddressSecret, MemberSecret};
use wmall_client::Client;
use wmall_explorer::{Explorer, ExplorerOptions, KeySource, Wallet, WalletOptions, sign_challenge};
use wmall_ledger::AccountId;
use wmall_runtime::tls::TlsFiles;

use super::chain::account::{SignArgs, load_key_file};
use super::context::Context;
use super::nodes::role::install_shutdown_handlers;
use crate::cmd::chain::account::load_key_for_account;
use crate::cmd::mall::message::MailboxArgs;
use crate::exit::Failure;
use crate::output::line;

#[derive(Debug, Subcommand)]
pub(crate) enum ExplorerCommand {
    /// Serve the explorer's web pages.
    ///
    /// Reads the chain of the client configuration, and stores nothing locally. Histories need a validator with a
    /// transaction index.
    Run(RunExplorerArgs),
    /// Sign the challenge on an explorer's sign-in page, and print the response.
    Sign {
        /// The challenge, which starts with the explorer's URL.
        challenge: String,
        #[command(flatten)]
        sign: SignArgs,
        /// Address of the account to sign in to, if it has this key among several or as a replacement.
        #[arg(long)]
        account: Option<AccountId>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct RunExplorerArgs {
    /// Address to listen on. Any other than a loopback address needs --tls-cert or --allow-plain-http.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7800")]
    listen: SocketAddr,
    /// URL at which browsers reach the explorer, such as <https://explorer.example.net>. [default: from --listen]
    #[arg(long, value_parser = parse_url)]
    url: Option<String>,
    /// Address of an account that may see everything. Repeatable.
    #[arg(long = "auditor", value_name = "ACCOUNT")]
    auditors: Vec<AccountId>,
    /// Run the mailbox service, and keep its encrypted messages in this bucket.
    #[arg(long, value_name = "BUCKET")]
    mailbox_bucket: Option<wmall_proto::BucketName>,
    /// Keep the photos that shop owners upload, and new shops' delivery addresses, in this bucket.
    #[arg(long, value_name = "BUCKET", requires = "mailbox_bucket")]
    shop_bucket: Option<wmall_proto::BucketName>,
    /// PEM file with the certificate for HTTPS.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the certificate's private key.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Serve without TLS although --listen is not on loopback, for use behind a proxy that terminates TLS.
    #[arg(long)]
    allow_plain_http: bool,
    /// Exit when standard input is closed, which happens when the parent process exits.
    #[arg(long, hide = true)]
    exit_with_parent: bool,
}

fn parse_url(text: &str) -> Result<String, &'static str> {
    let host = text
        .strip_prefix("https://")
        .or(text.strip_prefix("http://"))
        .map(|host| host.trim_end_matches('/'));
    let is_host = |host: &str| {
        !host.is_empty()
            && host
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b".-:[]".contains(&byte))
    };

    host.is_some_and(is_host)
        .then(|| text.to_lowercase())
        .ok_or("write http:// or https://, a host and an optional port, without a path")
}

#[derive(Debug, Subcommand)]
pub(crate) enum WalletCommand {
    /// Serve your wallet on this machine, and print a link that opens it once.
    ///
    /// The key stays in this process. Without --key, the page offers to create, restore or unlock an encrypted
    /// keystore. Merchants, their staff and council members get their consoles too.
    Open {
        /// Encrypted keystore. [default: wallet.pem next to the client configuration]
        #[arg(long, value_name = "FILE", conflicts_with = "key")]
        keystore: Option<PathBuf>,
        /// Use this unencrypted key file instead of a keystore.
        #[arg(long, value_name = "FILE")]
        key: Option<PathBuf>,
        /// Open the account that has this key as a replacement.
        #[arg(long, value_name = "ACCOUNT", requires = "key")]
        as_account: Option<AccountId>,
        /// File from `wmall points secret`, with which a till's staff can use member numbers.
        #[arg(long, value_name = "FILE")]
        member_secret: Option<PathBuf>,
        /// File from `wmall mall secret`, with which a shop's staff can read delivery addresses.
        #[arg(long, value_name = "FILE")]
        address_secret: Option<PathBuf>,
        /// Loopback port to listen on. [default: any free port]
        #[arg(long)]
        port: Option<u16>,
        #[command(flatten)]
        mailbox: MailboxArgs,
    },
}

/// Opens a store client, or returns `None` if the configuration lists no metadata nodes.
async fn open_store_if_configured(context: &Context) -> Result<Option<Client>, Failure> {
    if context.client_config()?.metadata.is_empty() {
        Ok(None)
    } else {
        context.open_store_client().await.map(Some)
    }
}

pub(crate) async fn run_explorer_command(
    context: &Context,
    command: ExplorerCommand,
) -> Result<(), Failure> {
    let RunExplorerArgs {
        listen,
        url,
        auditors,
        mailbox_bucket,
        shop_bucket,
        tls_cert,
        tls_key,
        allow_plain_http,
        exit_with_parent,
    } = match command {
        ExplorerCommand::Run(args) => args,
        ExplorerCommand::Sign {
            challenge,
            sign,
            account,
        } => {
            let key = load_key_file(&sign.key)?;
            let invalid = || {
                Failure::usage("this is not a challenge")
                    .hint("copy the whole text from the explorer's sign-in page")
            };
            let (url, response) =
                sign_challenge(&challenge, &key, &account.unwrap_or(key.account()))
                    .ok_or_else(invalid)?;

            context.print_notice(format!(
                "paste this response only into the page at {url}; whoever has it can see your account"
            ));
            return line(&response);
        }
    };

    let tls = tls_cert.zip(tls_key).map(|(certificate, key)| TlsFiles {
        certificate,
        key,
        callers: None,
    });
    if tls.is_none() && !listen.ip().is_loopback() && !allow_plain_http {
        return Err(Failure::usage(format!(
            "sessions and accounts would reach {listen} unencrypted"
        ))
        .hint("add --tls-cert and --tls-key, or --allow-plain-http behind a proxy"));
    }
    if url.is_none() && listen.ip().is_unspecified() {
        return Err(Failure::usage(format!(
            "{listen} is not an address that browsers can reach"
        ))
        .hint("add --url"));
    }

    let failed = |error: std::io::Error| {
        Failure::local(format!("cannot serve the explorer at {listen}"), &error)
    };
    let options = ExplorerOptions {
        listen,
        tls,
        url,
        auditors,
    };
    let stop = install_shutdown_handlers(exit_with_parent)?;
    let explorer = Explorer::bind(
        context.chain_client()?,
        open_store_if_configured(context).await?,
        options,
    )
    .await
    .map_err(failed)?;

    if let Some(bucket) = shop_bucket {
        explorer.serve_shops(bucket);
    }
    if let Some(bucket) = mailbox_bucket {
        explorer.serve_mail(context.open_store_client().await?, bucket);
    }

    line(&format!("the explorer is at {}", explorer.url()))?;
    stop.or(explorer.run())
        .await
        .transpose()
        .map(drop)
        .map_err(failed)
}

pub(crate) async fn run_wallet_command(
    context: &Context,
    command: WalletCommand,
) -> Result<(), Failure> {
    let WalletCommand::Open {
        keystore,
        key,
        as_account,
        member_secret,
        address_secret,
        port,
        mailbox,
    } = command;

    let key = match key {
        Some(file) => KeySource::Plain(Box::new(load_key_for_account(&file, as_account)?)),
        None => KeySource::Keystore(
            keystore.unwrap_or(context.client_config_path()?.with_file_name("wallet.pem")),
        ),
    };

    let member_secret = member_secret.as_deref().map(MemberSecret::load).transpose();
    let member_secret =
        member_secret.map_err(|error| Failure::local("cannot load the member secret", &error))?;
    let address_secret = address_secret
        .as_deref()
        .map(AddressSecret::load)
        .transpose();
    let address_secret =
        address_secret.map_err(|error| Failure::local("cannot load the address secret", &error))?;

    let cart_directory = context.client_config_path()?.with_file_name("");
    let failed = |error: std::io::Error| Failure::local("cannot serve the wallet", &error);
    let options = WalletOptions {
        port: port.unwrap_or(0),
        key,
        member_secret,
        address_secret,
        cart_directory,
    };
    let stop = install_shutdown_handlers(false)?;
    let wallet = Wallet::bind(
        context.chain_client()?,
        open_store_if_configured(context).await?,
        options,
    )
    .await
    .map_err(failed)?;

    if let Some(service) = mailbox.url {
        wallet.use_mailbox(service);
    }

    context.print_notice(
        "open this link in a browser on this machine; it works once, and Ctrl-C closes the wallet",
    );
    line(&wallet.link())?;
    stop.or(wallet.run())
        .await
        .transpose()
        .map(drop)
        .map_err(failed)
}
