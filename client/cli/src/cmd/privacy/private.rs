//! `wmall private`: records that only a collection's members can read, each with a commitment on the chain.

use wmall_chain_runtime::private::{Act, READERS};
use wmall_client::{
    Client, Disclosure, MAX_PRIVATE_BYTES, PrivateError, PrivateRecords, ReaderKey, Regrant,
};
use wmall_proto::{BucketName, FileId};

use crate::cmd::chain::export::load_genesis;
use crate::cmd::chain::prelude::*;
use crate::cmd::chain::verify::bad_proof_failure;
use crate::cmd::files::{read_at_most, write_secret};

#[derive(Debug, clap::Args)]
pub(crate) struct CollectionArgs {
    /// Name of the collection.
    collection: String,
    #[command(flatten)]
    sign: SignArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RecordArgs {
    #[command(flatten)]
    of: CollectionArgs,
    /// Id of the record, as `put` printed it.
    id: Hex,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PrivateCommand {
    /// Publish your account's reader key, so that others can send it records and hidden amounts.
    #[command(after_help = "wmall private register --key shop.key")]
    Register(ExecuteArgs),
    /// Create a collection, with your account as its owner and first member.
    #[command(after_help = "wmall private create invoices --bucket invoices --key shop.key")]
    Create {
        #[command(flatten)]
        of: CollectionArgs,
        /// Bucket for the encrypted files. Every member needs the `write` scope on it.
        #[arg(long)]
        bucket: BucketName,
        /// Make new files immutable in an existing collection too. No member may run release 0.2.0.
        #[arg(long)]
        immutable: bool,
    },
    /// As the owner, add a member, and give it the keys of all records. It is safe to repeat.
    #[command(after_help = "wmall private grant invoices $ACCOUNT --key shop.key")]
    Grant {
        #[command(flatten)]
        of: CollectionArgs,
        /// Address or id of the member.
        account: Recipient,
        /// Remove the member instead. It keeps what it has already downloaded.
        #[arg(long)]
        revoke: bool,
        /// Encrypt every file directly to the members, now and later, for members that run release 0.2.0.
        #[arg(long, conflicts_with = "revoke")]
        rewrite: bool,
    },
    /// Encrypt and store a file of up to 64 MiB, commit to it on the chain, and print its id.
    #[command(after_help = "wmall private put invoices invoice.pdf --key shop.key")]
    Put {
        #[command(flatten)]
        of: CollectionArgs,
        /// File to store, or - for stdin.
        file: PathBuf,
    },
    /// Decrypt a record, and check it against its commitment.
    #[command(after_help = "wmall private get invoices $ID -O invoice.pdf --key shop.key")]
    Get {
        #[command(flatten)]
        record: RecordArgs,
        /// File to write to, or - for stdout.
        #[arg(short = 'O', long, value_name = "FILE")]
        out: PathBuf,
    },
    /// List a collection's records, as one validator reports them.
    #[command(after_help = "wmall private ls invoices")]
    Ls {
        /// Name of the collection.
        collection: String,
    },
    /// Write a file that reveals one record, and proves it to anyone who has the genesis.
    #[command(
        after_help = "wmall private disclose invoices $ID -O invoice.disclosure --key shop.key"
    )]
    Disclose {
        #[command(flatten)]
        record: RecordArgs,
        /// File to write to.
        #[arg(short = 'O', long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Verify a disclosure offline.
    #[command(
        after_help = "wmall private verify invoice.disclosure --genesis genesis -O invoice.pdf"
    )]
    Verify {
        /// File that `disclose` has written.
        file: PathBuf,
        /// Directory with the chain's genesis. [default: that of the configuration]
        #[arg(long, value_name = "DIR")]
        genesis: Option<PathBuf>,
        /// File to write the record's content to.
        #[arg(short = 'O', long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// As the owner or the author, delete a record's file for good. Its commitment stays.
    #[command(after_help = "wmall private purge invoices $ID --key shop.key")]
    Purge(RecordArgs),
    /// As the owner, find records by their commitments after the store's metadata was restored or rebuilt.
    ///
    /// Also repeats the purges and the changes of members that the restore undid.
    #[command(after_help = "wmall private recover invoices --files recovered.files --key shop.key")]
    Recover {
        #[command(flatten)]
        of: CollectionArgs,
        /// List of files to search, as `wmall meta rebuild` writes it. Reading them needs a scope on all buckets.
        #[arg(long, value_name = "FILE")]
        files: Option<PathBuf>,
    },
}

/// The id of a private record that has just been stored.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "StoredRecord")]
pub(crate) struct StoredRecord {
    id: Hex,
}

fn reader_key_registration(key: &KeyFile) -> wmall_ledger::Body {
    Act::Register {
        key: ReaderKey::of_account(key).id().bytes(),
    }
    .body()
}

/// Registers the account's reader key on the chain, unless it is already registered.
pub(super) async fn ensure_reader_key_registered(
    context: &Context,
    chain: &ChainClient,
    key: &KeyFile,
) -> Outcome {
    if chain.table_entry(&READERS, &key.account()).await?.is_none() {
        chain.planner(key).run(reader_key_registration(key)).await?;
        context.print_notice("registered this account's reader key");
    }
    Ok(())
}

/// The clients and the signing key that a command uses to work on one collection.
struct CollectionSession {
    store: Client,
    chain: ChainClient,
    key: KeyFile,
    collection: String,
}

impl CollectionSession {
    async fn open(context: &Context, args: CollectionArgs) -> Outcome<Self> {
        Ok(Self {
            key: load_key_file(&args.sign.key)?,
            chain: context.chain_client()?,
            store: context.connect().await?,
            collection: args.collection,
        })
    }

    async fn open_records(&self) -> Result<PrivateRecords<'_>, PrivateError> {
        PrivateRecords::open(&self.store, &self.chain, &self.key, &self.collection).await
    }

    /// Signs and executes the action that `act` builds from the collection's name.
    async fn run_action(&self, act: impl FnOnce(String) -> Act) -> Outcome {
        self.chain
            .planner(&self.key)
            .run(act(self.collection.clone()).body())
            .await?;
        Ok(())
    }

    async fn create_collection(
        &self,
        context: &Context,
        bucket: BucketName,
        immutable: bool,
    ) -> Outcome {
        if self.store.is_protected(&bucket).await? {
            return Err(Failure::usage(format!(
                "bucket {bucket} has a retention, so its records could not be purged"
            ))
            .hint("use a bucket from `wmall bucket create NAME --undelete 0s`"));
        }

        ensure_reader_key_registered(context, &self.chain, &self.key).await?;
        self.run_action(|collection| Act::Create {
            collection,
            bucket: bucket.to_string(),
        })
        .await?;

        // Release 0.2.0 does not support immutable collections, and another member may still run
        // it. So a collection with several members becomes immutable only with `--immutable`.
        if (immutable || self.chain.collection(&self.collection).await?.members.len() == 1)
            && self.store.supports_attributes().await?
        {
            self.open_records().await?.make_immutable().await?;
        }

        context.print_notice(format!("collection {} is ready", self.collection));
        Ok(())
    }

    /// Adds or removes a member on the chain, and then updates the readers of the existing records.
    async fn change_membership(
        &self,
        context: &Context,
        account: Recipient,
        regrant: Regrant,
    ) -> Outcome {
        let is_member = regrant != Regrant::Removed;
        let account = account.checked_account_id(&self.chain).await?;
        let mut failed = 0;
        self.run_action(|collection| Act::SetMember {
            collection,
            account,
            is_member,
        })
        .await?;

        if self
            .chain
            .collection(&self.collection)
            .await?
            .members
            .contains(&account)
            != is_member
        {
            return Err(Failure::with_error_code(
                "stale",
                "the validators do not show the change of members yet",
            )
            .hint("run it again; no record was changed"));
        }

        let report = |id, error| {
            eprintln!("record {}: {error}", Hex(id));
            failed += 1;
        };
        let count = self.open_records().await?.regrant(regrant, report).await?;

        let change = if is_member {
            "can now"
        } else {
            "can no longer"
        };
        context.print_notice(format!(
            "{} {change} read {count} records",
            account.address()
        ));
        if regrant == Regrant::Added {
            context.print_notice("note: a member that runs release 0.2.0 needs --rewrite");
        }

        if failed > 0 {
            return Err(Failure::with_error_code(
                "corrupt",
                format!("{failed} records may still have their earlier readers"),
            )
            .hint("correct the causes above, and run it again"));
        }
        Ok(())
    }

    async fn recover_records(&self, context: &Context, candidates: &[FileId]) -> Outcome {
        let missing = self
            .open_records()
            .await?
            .recover(candidates)
            .await
            .inspect_err(|_| {
                eprintln!("some records may not be recovered or purged yet; run this again")
            })?;

        missing
            .iter()
            .for_each(|id| eprintln!("record {} was not found", Hex(*id)));
        if !missing.is_empty() {
            return Err(Failure::with_error_code("not_found", format!("records that cannot be read: {}", missing.len()))
                .hint("start all data nodes, use the owner's key, and pass the list of `wmall meta rebuild` as --files"));
        }

        context.print_notice("every record can be read by the current members");
        Ok(())
    }

    async fn put_record(&self, context: &Context, content: &[u8]) -> Outcome {
        let records = self.open_records().await?;
        // Before uploading, check that the chain would accept a `Commit`, so that a rejected record
        // is never stored. The record's id is not known yet, so the check uses a random id.
        let commit = Act::Commit {
            collection: self.collection.clone(),
            id: wmall_runtime::random::bytes(),
        }
        .body();
        self.chain.planner(&self.key).plan(commit).await?;

        let id = records.store(content).await?;
        // Keep the stored file even if this call fails, because the transaction may still execute.
        let committed = self
            .run_action(|collection| Act::Commit { collection, id })
            .await;
        committed.inspect_err(|_| {
            eprintln!(
                "record {} is stored; it counts only if `wmall private ls` lists it",
                Hex(id)
            )
        })?;

        context
            .format
            .print(&StoredRecord { id: Hex(id) }, |stored| {
                stored.id.to_string()
            })
    }
}

/// Reads the CID at the start of each line.
fn read_file_id_list(list: &Path) -> Outcome<Vec<FileId>> {
    let text = wmall_runtime::text::read_trimmed(list)
        .map_err(|e| Failure::local(format!("cannot read {}", list.display()), &e))?;
    let parse = |cid: &str| {
        cid.parse()
            .map_err(|why| Failure::usage(format!("{}: {why}", list.display())))
    };
    text.lines()
        .filter_map(|line| line.split_whitespace().next())
        .map(parse)
        .collect()
}

async fn list_records(context: &Context, chain: &ChainClient, name: &str) -> Outcome {
    let collection = chain.collection(name).await?;
    let mut after = None;
    context.print_notice(format!(
        "members: {}",
        Vec::from_iter(collection.members.iter().map(|member| member.address())).join(", ")
    ));

    let mut listing = PagedListing::new(context.format, &["id", "author", "added", "purged"]);
    loop {
        let page = chain.private_records(&collection, after).await?;
        listing.print_page(&page, |record| {
            vec![
                Hex(record.id).to_string(),
                record.author.address(),
                format_timestamp(record.time_ms),
                record.purged_ms.map_or("-".into(), format_timestamp),
            ]
        })?;

        let Some(last) = page.last() else {
            return listing.end();
        };
        after = Some(last.id);
    }
}

fn verify_disclosure(
    context: &Context,
    file: &Path,
    genesis: Option<&Path>,
    out: Option<&Path>,
) -> Outcome {
    let genesis = load_genesis(context, genesis)?;
    let bytes = read_at_most(file, 2 * MAX_PRIVATE_BYTES)?;
    let (record, content) =
        Disclosure::verify(&bytes, &genesis).map_err(|why| bad_proof_failure(file, why))?;

    out.map_or(Ok(()), |out| write_secret(out, content))?;
    if out == Some(Path::new("-")) {
        return Ok(());
    }

    context.format.print(&record, |record| {
        let author = record.author.address();
        let when = format_timestamp(record.time_ms);
        format!(
            "proven: {author} committed to these {} bytes at {when}, as record {} of {}",
            content.len(),
            Hex(record.id),
            record.collection
        )
    })
}

pub(crate) async fn run(context: &Context, command: PrivateCommand) -> Outcome {
    match command {
        PrivateCommand::Register(args) if args.shared_account().is_some() => Err(Failure::usage(
            "a reader key derives from one key file, so a shared account cannot have one",
        )
        .hint("register an account with a single key")),
        PrivateCommand::Register(args) => {
            sign_and_send_transaction(
                context,
                &context.chain_client()?,
                reader_key_registration(&load_key_file(&args.sign.key)?),
                &args,
            )
            .await
        }
        PrivateCommand::Create {
            of,
            bucket,
            immutable,
        } => {
            CollectionSession::open(context, of)
                .await?
                .create_collection(context, bucket, immutable)
                .await
        }
        PrivateCommand::Grant {
            of,
            account,
            revoke,
            rewrite,
        } => {
            let regrant = match (revoke, rewrite) {
                (true, _) => Regrant::Removed,
                (_, true) => Regrant::Rewrite,
                _ => Regrant::Added,
            };
            CollectionSession::open(context, of)
                .await?
                .change_membership(context, account, regrant)
                .await
        }
        PrivateCommand::Put { of, file } => {
            let content = read_at_most(&file, MAX_PRIVATE_BYTES)?;
            CollectionSession::open(context, of)
                .await?
                .put_record(context, &content)
                .await
        }
        PrivateCommand::Get { record, out } => write_secret(
            &out,
            &CollectionSession::open(context, record.of)
                .await?
                .open_records()
                .await?
                .read(&record.id.0)
                .await?,
        ),
        PrivateCommand::Disclose { record, out } => {
            write_secret(
                &out,
                &CollectionSession::open(context, record.of)
                    .await?
                    .open_records()
                    .await?
                    .disclose(&record.id.0)
                    .await?,
            )?;
            context.print_notice(format!(
                "wrote {}; it contains the record in the clear",
                out.display()
            ));
            Ok(())
        }
        PrivateCommand::Purge(RecordArgs { of, id: Hex(id) }) => {
            let session = CollectionSession::open(context, of).await?;
            session
                .run_action(|collection| Act::Purge { collection, id })
                .await?;

            let deleted = session.open_records().await?.delete(&id).await;
            deleted.inspect_err(|_| {
                eprintln!("the record is marked as purged, but its file may remain; run this again")
            })?;

            context.print_notice(
                "purged the record; the data nodes erase its encrypted chunks within their grace periods",
            );
            Ok(())
        }
        PrivateCommand::Recover { of, files } => {
            let candidates = files
                .as_deref()
                .map(read_file_id_list)
                .transpose()?
                .unwrap_or_default();
            CollectionSession::open(context, of)
                .await?
                .recover_records(context, &candidates)
                .await
        }
        PrivateCommand::Ls { collection } => {
            list_records(context, &context.chain_client()?, &collection).await
        }
        PrivateCommand::Verify { file, genesis, out } => {
            verify_disclosure(context, &file, genesis.as_deref(), out.as_deref())
        }
    }
}
