//! `wmall seal`: reader keys, and the keyrings of sealed buckets.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_base::Hex;
use wmall_client_store::{Client, ClientConfig, KeyringChange, ReaderId, ReaderKey, SealKeys};
use wmall_proto::BucketName;
use wmall_proto::ids::to_hex;

use super::tree::reencrypt::{ReencryptArgs, reencrypt};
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
    Add(BucketReadersArgs),
    /// As the owner, remove readers, and rotate the key.
    ///
    /// A removed reader may have kept the earlier keys. Remove its scope on the bucket too, and run `seal reencrypt`.
    Rm(BucketReadersArgs),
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
    /// Put this client's copy of a keyring back, after the metadata was restored or rebuilt. No key is lost.
    Restore {
        /// Name of the bucket.
        bucket: BucketName,
        /// Use this copy, such as another reader's, instead of the client's own.
        #[arg(long, value_name = "FILE")]
        from: Option<PathBuf>,
    },
    /// Trust a bucket that was removed and created again. Keeps the earlier keyring under another name.
    Accept {
        /// Name of the bucket.
        bucket: BucketName,
    },
    /// Move a bucket's objects to its current key, and count them by key.
    Reencrypt(ReencryptArgs),
}

#[derive(Debug, clap::Args)]
pub(crate) struct BucketReadersArgs {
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
    /// Id of the bucket's first key, which every later keyring also contains; null unless this
    /// client is a reader.
    lineage: Option<String>,
    /// Which objects carry a MAC that ties their content to their name: `none`, `new` or `all`.
    /// Null unless this client is one of the bucket's readers.
    binding: Option<&'static str>,
    /// The key that signed the keyring.
    owner_key: Option<Hex>,
    /// The readers' public keys, starting with the owner's.
    readers: Vec<String>,
}

/// Loads or creates a reader key. The reminder to back up a new key ignores `--quiet`, because a
/// lost key cannot be replaced.
fn load_or_create_reader_key(identity_dir: &Path) -> Result<ReaderKey, Failure> {
    let (key, created) = ReaderKey::load_or_create(identity_dir)?;
    if let Some(path) = created {
        eprintln!(
            "created {}; back it up, because only a reader's key can decrypt sealed data",
            path.display()
        );
    }
    Ok(key)
}

fn own_identity_dir(context: &Context) -> Result<PathBuf, Failure> {
    Ok(ClientConfig::load_for_store(&context.client_config_path()?)?.identity_dir)
}

pub(super) async fn seal_bucket(
    context: &Context,
    store: &Client,
    bucket: &BucketName,
) -> Result<(), Failure> {
    store
        .seal_bucket(
            bucket,
            &load_or_create_reader_key(&own_identity_dir(context)?)?,
        )
        .await?;
    context.print_notice(format!("sealed bucket {bucket}"));
    Ok(())
}

async fn show_keyring(
    context: &Context,
    store: &Client,
    bucket: &BucketName,
) -> Result<(), Failure> {
    let keyring = store.keyring(bucket).await?;
    let key = ReaderKey::load(&own_identity_dir(context)?).ok().flatten();
    let secrets = keyring
        .as_ref()
        .and_then(|keyring| keyring.open::<Vec<[u8; 32]>>(&key?));
    let keys = secrets.clone().map(SealKeys::new);

    let shown = Sealing {
        sealed: keyring.is_some(),
        binding: keys.as_ref().map(|keys| {
            if keys.is_strict() {
                "all"
            } else if keys.binds() {
                "new"
            } else {
                "none"
            }
        }),
        lineage: secrets
            .and_then(|secrets| SealKeys::new(secrets.into_iter().take(1)).ids().pop())
            .map(|id| to_hex(&id)),
        version: keyring.as_ref().map_or(0, |keyring| keyring.version),
        owner_key: keyring.as_ref().map(|keyring| Hex(keyring.signer)),
        readers: keyring
            .iter()
            .flat_map(|keyring| &keyring.readers)
            .map(ToString::to_string)
            .collect(),
    };

    context.format.print(&shown, |Sealing { version, lineage, binding, owner_key, readers, .. }| match owner_key {
        Some(owner) => {
            let binding = binding.unwrap_or("known only to readers");
            let lineage = lineage.as_deref().unwrap_or("known only to readers");
            format!(
                "version    {version}\nlineage    {lineage}\nbinding    {binding}\nowner key  {owner}\nreaders    {}",
                readers.join("\n           ")
            )
        }
        None => format!("bucket {bucket} is not sealed"),
    })
}

pub(crate) async fn run(context: &Context, command: SealCommand) -> Result<(), Failure> {
    let (bucket, change, done) = match command {
        SealCommand::Key { identity_dir } => {
            let directory = identity_dir.map_or_else(|| own_identity_dir(context), Ok)?;
            if !directory.join("cert.pem").is_file() {
                return Err(Failure::usage(format!(
                    "{} is not an identity directory",
                    directory.display()
                ))
                .hint("give the `identity_dir` of a client's or a gateway's configuration"));
            }

            let key = load_or_create_reader_key(&directory)?;
            let shown = Reader {
                reader: key.id().to_string(),
                owner_key: Hex(key.owner_key()),
            };
            return context.format.print(&shown, |shown| shown.reader.clone());
        }
        SealCommand::Init { bucket } => {
            return seal_bucket(context, &context.connect().await?, &bucket).await;
        }
        SealCommand::Show { bucket } => {
            return show_keyring(context, &context.connect().await?, &bucket).await;
        }
        SealCommand::Reencrypt(args) => return reencrypt(context, args).await,
        SealCommand::Restore { bucket, from } => {
            return restore_keyring(context, &bucket, from).await;
        }
        SealCommand::Accept { bucket } => return accept_recreated_bucket(context, &bucket).await,
        SealCommand::Add(args) => (
            args.bucket,
            KeyringChange::Add(args.readers),
            "added the readers to",
        ),
        SealCommand::Rm(args) => (
            args.bucket,
            KeyringChange::Rotate(args.readers),
            "removed the readers, and rotated the key of",
        ),
        SealCommand::Rotate { bucket } => (
            bucket,
            KeyringChange::Rotate(Vec::new()),
            "rotated the key of",
        ),
    };

    let store = context.connect().await?;
    store.change_keyring(&bucket, change.clone()).await?;
    store.close().await;

    context.print_notice(format!("{done} bucket {bucket}"));
    if matches!(change, KeyringChange::Rotate(_)) {
        context.print_notice(format!(
            "existing objects and removed versions keep their key until `wmall seal reencrypt {bucket}`"
        ));
    }
    Ok(())
}

async fn restore_keyring(
    context: &Context,
    bucket: &BucketName,
    from: Option<PathBuf>,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    match from {
        Some(file) => store.restore_keyring_from(bucket, &file).await?,
        None => store.restore_keyring(bucket).await?,
    }
    store.close().await;

    context.print_notice(format!(
        "bucket {bucket} has all keys of the copy; check its readers with `wmall seal show {bucket}`"
    ));
    Ok(())
}

/// Trusts the keyring of a bucket that was recreated. Keeps the earlier keyring under another name.
async fn accept_recreated_bucket(context: &Context, bucket: &BucketName) -> Result<(), Failure> {
    let store = context.connect().await?;
    show_keyring(context, &store, bucket).await?;
    if let Some(kept) = store.set_keyring_aside(bucket)? {
        context.print_notice(format!("the earlier keyring is kept as {}", kept.display()));
    }

    // As a side effect, `seal_keys` saves a local copy of the new keyring if this client is one of
    // the bucket's readers. Any other client has nothing to save, so the error is ignored.
    let _ = store.seal_keys(bucket).await;
    store.close().await;
    Ok(())
}
