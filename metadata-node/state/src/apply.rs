//! Applies Raft entries. All entries that openraft delivers in one call are written as one atomic batch.

use wmall_kv::StoreError;
use wmall_proto::pg::PgKey;
use wmall_proto::rpc::Response;
use wmall_proto::{DiskId, NodeName, PgId, Role, RpcError, Topology, codec};

use crate::answers::{StoredResponsePage, cache_cutoff_ms, check_request_age};
use crate::audit_log::audit_text;
use crate::clock::Clock;
use crate::command::{Batch, Command};
use crate::context::{CommandError, CommandResult, Context};
use crate::position::{LogId, Membership, StoredMembership};
use crate::recent::ChangedPart;
use crate::{State, keys};

/// Payload of a Raft log entry, as delivered by the Raft adapter.
pub enum Entry {
    /// A no-op entry.
    Blank,
    /// An encoded [`Batch`].
    Commands(bytes::Bytes),
    /// A change of the Raft membership.
    Membership(Membership),
}

impl State {
    /// Applies entries in order and returns, for each entry, the encoded responses to its commands.
    pub fn apply(&self, entries: Vec<(LogId, Entry)>) -> Result<Vec<bytes::Bytes>, StoreError> {
        self.apply_all(entries)
            .inspect_err(|error| self.mark_corrupt(error))
    }

    fn apply_all(&self, entries: Vec<(LogId, Entry)>) -> Result<Vec<bytes::Bytes>, StoreError> {
        // The in-memory state is modified in place. A database error ends the process, so no rollback is
        // needed.
        let _change_guard = self.lock_changes();

        let mut derived = self.write();
        let mut context = Context::new(&*self.store, &mut derived, 0);
        let mut outputs = Vec::with_capacity(entries.len());
        for (log_id, entry) in entries {
            context.index = log_id.index;
            outputs.push(context.apply_entry(log_id, entry)?);
        }

        let clock = context.derived.counters.clock;
        let mut changes = context.into_write_batch();
        derived.feed.save(&mut changes);
        self.store.apply_owned(changes)?;
        self.publish_clock(clock);
        Ok(outputs)
    }
}

impl<'a> Context<'a> {
    fn apply_entry(&mut self, log_id: LogId, entry: Entry) -> Result<bytes::Bytes, StoreError> {
        let mut answers: Vec<Vec<u8>> = Vec::new();
        match entry {
            Entry::Blank => {}
            Entry::Membership(new) => {
                for name in new
                    .nodes
                    .values()
                    .filter_map(|member| NodeName::new(member.name.as_str()).ok())
                {
                    self.record_known_principal(Role::Metadata, &name)?;
                }
                self.txn.keep_command_writes();

                self.derived.applied.membership = StoredMembership {
                    log_id: Some(log_id),
                    membership: new,
                };
                let members = self.derived.applied.members();
                if members != self.derived.topology.members {
                    self.change_topology(ChangedPart::Rest).members = members;
                }
            }
            Entry::Commands(bytes) => answers = self.apply_batch(&bytes)?,
        }

        self.derived.applied.log_id = Some(log_id);
        let items = std::mem::take(&mut self.feed);
        let now_ms = self.derived.counters.clock.now_ms;
        self.derived.feed.push(self.index, now_ms, items);
        Ok(codec::encode(&answers).into())
    }

    /// Applies a batch's commands in order and returns their encoded responses. A retried request
    /// gets its cached response, and does not run again.
    fn apply_batch(&mut self, bytes: &[u8]) -> Result<Vec<Vec<u8>>, StoreError> {
        let batch: Batch = crate::txn::decode(bytes)?;

        // The clock never goes back, even if a previous leader proposed an earlier time.
        let clock = &mut self.derived.counters.clock;
        let before_ms = clock.now_ms;
        let may_jump = clock.may_jump && batch.now_ms <= clock.now_ms;
        *clock = Clock {
            now_ms: clock.now_ms.max(batch.now_ms),
            may_jump,
        };
        let clock = *clock;
        self.now_ms = clock.now_ms;
        self.wall_ms = None;

        self.evict_responses(cache_cutoff_ms(clock.now_ms));
        self.evict_over_budget();

        let mut answers = Vec::with_capacity(batch.items.len());
        let mut cache_page = StoredResponsePage::new();
        for (step, item) in batch.items.into_iter().enumerate() {
            self.step = step as u64;
            if let Some(request) = &item.request {
                if let Some(cached) = self.derived.answers.get(request) {
                    answers.push(cached.to_vec());
                    continue;
                }

                let from_ms = self.derived.counters.answers_from_ms;
                let is_operator = item.by.as_ref().is_some_and(|by| by.role == Role::Admin);
                let level = self.derived.counters.feature_level;
                let has_room = || self.derived.answers.check_within_budget(is_operator, level);
                if let Err(refused) =
                    check_request_age(request, from_ms, clock).and_then(|()| has_room())
                {
                    answers.push(codec::encode(&Err::<Response, RpcError>(refused)));
                    continue;
                }
            }

            let act = item.by.as_ref().and_then(|_| audit_text(&item.command));
            let answer: Result<Response, RpcError> = match self.execute(item.command) {
                Ok(response) => {
                    self.txn.keep_command_writes();
                    Ok(response)
                }
                Err(refusal) => {
                    self.txn.discard_command_writes();
                    match refusal {
                        CommandError::Store(error) => return Err(error),
                        CommandError::Answer(error) => Err(error),
                    }
                }
            };

            if let Some(act) = act {
                let act = match &answer {
                    Ok(Response::Revoked(actor)) => format!("node revoke {actor}"),
                    _ => act,
                };
                if let Some(by) = &item.by {
                    self.record_known_principal(by.role, &by.name)?;
                }
                self.append_audit_record(item.by, act, answer.as_ref().err().map(|e| e.code));
                self.txn.keep_command_writes();
            }

            // Transient errors are not cached: the command changed nothing, so a retry can run it again.
            let is_transient = answer.as_ref().is_err_and(|e| e.code.is_transient());
            let answer = codec::encode(&answer);
            if let Some(request) = item.request.filter(|_| !is_transient) {
                self.derived.answers.insert(self.index, request, &answer);
                cache_page.push((request, answer.clone()));
            }
            answers.push(answer);
        }

        self.flush_expiry_events(before_ms)?;
        if !cache_page.is_empty() {
            self.txn
                .put(keys::cached_responses_key(self.index), &cache_page);
            self.txn.keep_command_writes();
        }
        self.evict_over_budget();
        Ok(answers)
    }

    /// Evicts the oldest responses until the cache fits its budget, sparing those to recent requests.
    fn evict_over_budget(&mut self) {
        if let Some(until_ms) = self
            .derived
            .answers
            .eviction_cutoff(self.now_ms, self.derived.counters.feature_level)
        {
            self.evict_responses(until_ms);
        }
    }

    /// Evicts the responses to requests created before `from_ms`. Such requests are rejected from then on.
    fn evict_responses(&mut self, from_ms: u64) {
        let counters = &mut self.derived.counters;
        counters.answers_from_ms = counters.answers_from_ms.max(from_ms);
        for index in self.derived.answers.evict_before(counters.answers_from_ms) {
            self.txn.remove(keys::cached_responses_key(index));
        }
        self.txn.keep_command_writes();
    }

    fn execute(&mut self, command: Command) -> CommandResult {
        // Commands that can withdraw access invalidate all read grants. `SetPublic` is excluded, so
        // that a bucket's administrator cannot keep invalidating everyone's grants. That is safe:
        // only gateways read public buckets, and they repeat the check themselves.
        if matches!(
            command,
            Command::SetScopes(_) | Command::Revoke { .. } | Command::RemoveKey(_)
        ) {
            self.invalidate_read_grants()?;
        }

        match command {
            Command::SetGrants(is_enforced) => self.set_grant_enforcement(is_enforced),
            Command::Upkeep(command) => self.apply_upkeep_command(command),
            Command::AdvanceMove(number, cursor) => self.advance_move_job(number, cursor),
            Command::ExpireObjects(bucket, names) => self.expire_objects(&bucket, &names),
            Command::ImportKey(key, unused, imported) => {
                self.txn
                    .put(keys::imported_key_record_key(&key.id), &imported);
                self.create_access_key(key, unused)
            }
            Command::AllowAccess => self.resume_access_after_restore(),
            Command::MergeRevocations(node, revoked) => self.merge_revocations(&node, &revoked),
            Command::PrepareGrants(secret) => self.prepare_grants(&secret),
            Command::CreatePool {
                name,
                scheme,
                pg_bits,
                rows,
                based_on,
            } => self.create_pool(name, scheme, pg_bits, rows, based_on),
            Command::CreateBucket { name, pool, rules } => self.create_bucket(name, &pool, rules),
            Command::ChangeBucket { name, change } => self.change_bucket_rules(&name, &change),
            Command::Name(command) => self.apply_name_command(command),
            Command::Expire(items) => self.remove_expired_items(items),
            Command::DeleteChunks(chunks) => self.delete_chunks(&chunks),
            Command::FenceUploads { before_ms } => self.advance_upload_fence(before_ms),
            Command::DropParts(parts) => self.drop_parts(&parts),
            Command::ReleaseLists(lists) => self.release_queued_chunk_lists(&lists),
            Command::BeginEpoch { epoch, rows_from } => {
                self.begin_incarnation_after_restore(epoch, rows_from)
            }
            Command::AllowDeletion { epoch } => self.allow_deletion(epoch),
            Command::RemoveBucket { name, purge } => self.remove_bucket(&name, purge),
            Command::CommitPart { part, chunks } => self.commit_part(part, chunks),
            Command::CommitFile { file, chunks } => self.commit_file(file, chunks, None),
            Command::Store {
                file,
                chunks,
                annotation,
            } => self.commit_file(file, chunks, Some(annotation)),
            Command::StoreVersion(file, chunks, annotation, properties) => {
                self.commit_version(file, chunks, annotation, *properties)
            }
            Command::Configure(bucket, setting) => self.apply_bucket_setting(&bucket, setting),
            Command::CreateKey(key, secret) => self.create_access_key(key, secret),
            Command::RemoveKey(id) => self.remove_access_key(&id),
            Command::SetGateway(name, is_running) => {
                self.set_gateway_expected_running(&name, is_running)
            }
            Command::SetKeyring {
                bucket,
                replaces,
                keyring,
            } => self.set_keyring(&bucket, replaces, &keyring),
            Command::SetPublic(name, public) => self.set_bucket_public(&name, public),
            Command::Register {
                registration,
                replaces,
                older,
            } => self.register_data_node(registration, replaces, &older, &[]),
            Command::RegisterSized {
                registration,
                replaces,
                older,
                sizing,
            } => self.register_data_node(registration, replaces, &older, &sizing),
            Command::ChangeLease(owner, upload, change) => self.change_lease(owner, upload, change),
            Command::RecordLoad(series, at_ms, json) => {
                self.append_load_record(series, at_ms, &json)
            }
            Command::RecordDamage {
                chunk,
                wrong_digests,
                disks,
            } => self.record_damage(chunk, &wrong_digests, &disks),
            Command::ExpireLeases(fence_ms) => self.expire_leases(fence_ms),
            Command::CloseTickets {
                disk,
                incarnation,
                pieces,
                clean,
                as_of,
            } => self.close_tickets(disk, incarnation, &pieces, &clean, as_of),
            Command::ReportBad { disk, chunks } => self.open_tickets_for_bad_pieces(disk, &chunks),
            Command::RecordClone { node, address } => self.record_duplicate_process(node, address),
            Command::CreateToken(token) => self.create_token(token),
            Command::DropToken(id) => self.drop_token(id),
            Command::UseToken { id, name, key } => self.redeem_join_token(id, name, key),
            Command::Revoke { name, role, by } => self.revoke_certificates(name, role, by),
            Command::SetScopes(user) => self.set_scopes(user),
            Command::MoveSlots(moves) => self.move_slots(&moves),
            Command::RecordConditions {
                level,
                ratio_ppm,
                halted,
                moving,
            } => self.record_cluster_conditions(level, ratio_ppm, halted, moving),
            Command::RecordDisks { down, back } => self.record_disks_down_or_up(&down, &back),
            Command::Operate(operate) => self.apply_admin_operation(operate),
            Command::RecordHistory(record) => self.append_usage_record(&record),
            Command::RecordUsage(sample) => self.record_usage(sample),
            Command::Quarantine {
                disk,
                incarnation,
                why,
            } => self.quarantine_disk(disk, incarnation, why),
            Command::Note { .. } | Command::Tick => Ok(Response::Done),
            Command::WallClock(ms) => {
                self.wall_ms = Some(ms);
                Ok(Response::Done)
            }
            Command::MarkDirty(disk) => {
                self.mark_disk_slots_dirty(disk);
                Ok(Response::Done)
            }
            Command::MarkUnverified(disk) => {
                self.mark_disk_slots_unverified(disk);
                Ok(Response::Done)
            }
        }
    }
}

/// Returns the placement groups in which `disk` has a slot.
pub(crate) fn placement_groups_of_disk(topology: &Topology, disk: DiskId) -> Vec<PgKey> {
    let mut groups = Vec::new();
    for (&pool, table) in &topology.pools {
        for (number, row) in table.rows.iter().enumerate() {
            if row.slot_of(disk).is_some() {
                groups.push((pool, PgId(number as u32)));
            }
        }
    }
    groups
}
