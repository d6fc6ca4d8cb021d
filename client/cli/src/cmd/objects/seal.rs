//! `wmall seal`: reader keys, and the keyrings of sealed buckets.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::Hex;
use wmall_client::{Client, ClientConfig, KeyringChange, ReaderId, ReaderKey};
use wmall_proto::BucketName;

use crate::cmd::context::Context;
use crate::exit::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum SealCommand {
    /// Print this client's public reader key, and create the key if there is none.
    Key {
        /// Use this identity directory, such as a gateway's, instead of the client's.
        #[arg(long, value_name = "DIR")]
        identity_dir: Option<PathBuf>,
    },
    /// Seal an empty bucket, with this client as its owner and first reader.
    Init {
        /// Name of the bucket.
        bucket: BucketName,
    },
    /// As the owner, let more readers decrypt and write a bucket's objects.
    Add(ReaderArgs),
    /// As the owner, remove readers, and rotate the key.
    ///
    /// A removed reader may have kept the earlier keys. Remove its scope on the bucket too.
    Rm(ReaderArgs),
    /// As the owner, seal new objects with a new key. Existing objects keep theirs.
    Rotate {
        /// Name of the bucket.
        bucket: BucketName,
    },
    /// Show whether a bucket is sealed, and list its readers.
    Show {
        /// Name of the bucket.
        bucket: BucketName,
    },
    /// Put this client's copy of a keyring back, after the metadata was restored or rebuilt.
    Restore {
        /// Name of the bucket.
        bucket: BucketName,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct ReaderArgs {
    /// Name of the bucket.
    bucket: BucketName,
    /// Public reader keys, as `wmall seal key` prints them.
    #[arg(required = true, value_name = "READER")]
    readers: Vec<ReaderId>,
}

/// A client's public keys.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Reader {
    reader: String,
    /// Identifies the client as the owner of a keyring.
    owner_key: Hex,
}

/// The keyring of a bucket.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Sealing {
    sealed: bool,
    version: u64,
    /// The key that signed the keyring.
    owner_key: Option<Hex>,
    /// The owner comes first.
    readers: Vec<String>,
}

/// Loads or creates a reader key. The advice ignores `--quiet`, because a lost key cannot be replaced.
fn reader_key(identity_dir: &Path) -> Result<ReaderKey, Failure> {
    let (key, created) = ReaderKey::load_or_create(identity_dir)?;
    if let Some(path) = created {
        eprintln!(
            "created {}; back it up, because only a reader's key can decrypt sealed data",
            path.display()
        );
    }
    Ok(key)
}

fn own_identity(context: &Context) -> Result<PathBuf, Failure> {
    Ok(ClientConfig::load_for_store(&context.config_file()?)?.identity_dir)
}

pub(super) async fn init(context: &Context, store: &Client, bucket: &BucketName) -> Result<(), Failure> {
    store.seal_bucket(bucket, &reader_key(&own_identity(context)?)?).await?;
    context.confirm(format!("sealed bucket {bucket}"));
    Ok(())
}

async fn show(context: &Context, store: &Client, bucket: &BucketName) -> Result<(), Failure> {
    let keyring = store.keyring(bucket).await?;
    let shown = Sealing {
        sealed: keyring.is_some(),
        version: keyring.as_ref().map_or(0, |keyring| keyring.version),
        owner_key: keyring.as_ref().map(|keyring| Hex(keyring.signer)),
        readers: keyring.iter().flat_map(|keyring| &keyring.readers).map(ToString::to_string).collect(),
    };
    context.format.print(&shown, |Sealing { version, owner_key, readers, .. }| match owner_key {
        Some(owner) => {
            format!("version    {version}\nowner key  {owner}\nreaders    {}", readers.join("\n           "))
        }
        None => format!("bucket {bucket} is not sealed"),
    })
}

pub(crate) async fn run(context: &Context, command: SealCommand) -> Result<(), Failure> {
    let (bucket, change, done) = match command {
        SealCommand::Key { identity_dir } => {
            let directory = identity_dir.map_or_else(|| own_identity(context), Ok)?;
            if !directory.join("cert.pem").is_file() {
                return Err(Failure::usage(format!("{} is not an identity directory", directory.display()))
                    .hint("give the `identity_dir` of a client's or a gateway's configuration"));
            }
            let key = reader_key(&directory)?;
            let shown = Reader { reader: key.id().to_string(), owner_key: Hex(key.owner_key()) };
            return context.format.print(&shown, |shown| shown.reader.clone());
        }
        SealCommand::Init { bucket } => return init(context, &context.connect().await?, &bucket).await,
        SealCommand::Show { bucket } => return show(context, &context.connect().await?, &bucket).await,
        SealCommand::Restore { bucket } => (bucket, None, "restored the keyring of"),
        SealCommand::Add(args) => {
            (args.bucket, Some(KeyringChange::Add(args.readers)), "added the readers to")
        }
        SealCommand::Rm(args) => (
            args.bucket,
            Some(KeyringChange::Rotate(args.readers)),
            "removed the readers, and rotated the key of",
        ),
        SealCommand::Rotate { bucket } => {
            (bucket, Some(KeyringChange::Rotate(Vec::new())), "rotated the key of")
        }
    };
    let store = context.connect().await?;
    match change {
        Some(change) => store.change_keyring(&bucket, change).await?,
        None => store.restore_keyring(&bucket).await?,
    }
    store.close().await;
    context.confirm(format!("{done} bucket {bucket}"));
    Ok(())
}
