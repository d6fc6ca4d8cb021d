use openraft::storage::{RaftLogStorageExt, RaftStateMachine};
use openraft::{CommittedLeaderId, EntryPayload, LogId};
use wmall_proto::identity::User;
use wmall_proto::{Address, NodeName, codec};
use wmall_runtime::{FolderError, FolderLock};
use wmall_state::command::{Batch, Command, Envelope};
use wmall_state::{NO_EPOCH, State};

use super::*;
use crate::config::{MemberEntry, RawConfig};
use crate::raft::StateMachineAdapter;
use crate::types::TypeConfig;
use crate::view;

const TEST_CLUSTER_ID: [u8; 16] = [7; 16];
/// Index of the last entry in every test log.
const LAST_LOG_INDEX: u64 = 9;

fn metadata_node_name(i: u64) -> NodeName {
    NodeName::new(format!("metadata-{i}")).unwrap()
}

/// Returns the configuration of member 1 of 3, with its data directory under `folder`.
fn first_member_config(folder: &Path) -> Config {
    let address = |i: u64| Address::from(([127, 0, 0, 1], i as u16));
    let members = (1..=3)
        .map(|id| MemberEntry {
            id,
            name: metadata_node_name(id),
            address: address(id),
        })
        .collect();
    let data = folder.join("data");
    let identity = folder.join("identity");
    let raw = RawConfig::new(metadata_node_name(1), ([127, 0, 0, 1], 1).into(), members);
    RawConfig {
        data_dir: data,
        identity_dir: identity,
        ..raw
    }
    .validate()
    .unwrap()
}

/// Builds a membership with the given voters.
fn membership_with_voters(ids: &[u64]) -> openraft::Membership<u64, Member> {
    let member = |id: u64| {
        let address = Address::from(([127, 0, 0, 1], 100 + id as u16));
        Member {
            name: metadata_node_name(id).to_string(),
            address,
            ..Member::default()
        }
    };
    let members: BTreeMap<u64, Member> = ids.iter().map(|&id| (id, member(id))).collect();
    openraft::Membership::new(vec![ids.iter().copied().collect()], members)
}

fn log_entry_at(index: u64, payload: EntryPayload<TypeConfig>) -> openraft::Entry<TypeConfig> {
    // Another member is the leader, and the term changes partway through the log.
    let log_id = LogId::new(CommittedLeaderId::new(1 + index / 5, 2), index);
    openraft::Entry { log_id, payload }
}

fn user_name_for_entry(index: u64) -> NodeName {
    NodeName::new(format!("user-{index}")).unwrap()
}

/// Builds a log whose first entry is a membership with the given voters. Each later entry creates a user.
fn sample_log_entries(first: &[u64]) -> Vec<openraft::Entry<TypeConfig>> {
    let make = |index: u64| {
        let command = Command::SetScopes(User {
            name: user_name_for_entry(index),
            scopes: vec!["b:read".parse().unwrap()],
        });
        let items = vec![Envelope {
            request: None,
            by: None,
            command,
        }];
        EntryPayload::Normal(
            codec::encode(&Batch {
                now_ms: index,
                items,
            })
            .into(),
        )
    };

    let first = log_entry_at(0, EntryPayload::Membership(membership_with_voters(first)));
    std::iter::once(first)
        .chain((1..=LAST_LOG_INDEX).map(|index| log_entry_at(index, make(index))))
        .collect()
}

/// Initialises an empty data directory.
fn init_data_dir(config: &Config) {
    crate::init::found(config).unwrap();
}

/// Creates a data directory with the given log and applies the first `applied` entries.
async fn create_member(config: &Config, entries: Vec<openraft::Entry<TypeConfig>>, applied: usize) {
    init_data_dir(config);
    let folder = &config.raw.data_dir;
    let mut log = LogStore::open(
        &folder.join("raft"),
        TEST_CLUSTER_ID,
        config.id,
        "metadata-1",
    )
    .unwrap();
    log.save_vote(&Vote::new(4, 3)).await.unwrap();
    log.blocking_append(entries.clone()).await.unwrap();

    let snapshots = SnapshotFolder::open(&folder.join("snapshots"), TEST_CLUSTER_ID).unwrap();
    let state = std::sync::Arc::new(view::open(folder, &log, &snapshots).unwrap());
    let mut machine = StateMachineAdapter::new(state.clone(), std::sync::Arc::new(snapshots));
    machine
        .apply(entries.into_iter().take(applied).collect::<Vec<_>>())
        .await
        .unwrap();
    state.flush();
}

async fn open_survivor(config: &Config) -> Result<Survivor, SurvivorError> {
    Survivor::open_for_cluster(config, TEST_CLUSTER_ID).await
}

/// Asserts that exactly the users from entries up to `last` exist.
fn assert_users_up_to(state: &State, last: u64) {
    for index in 1..=LAST_LOG_INDEX {
        assert_eq!(
            !state
                .scopes(&user_name_for_entry(index))
                .unwrap()
                .is_empty(),
            index <= last,
            "entry {index}"
        );
    }
}

/// Asserts that the data directory holds a recovered single-member cluster with the whole log applied.
async fn assert_recovered(config: &Config) {
    let folder = &config.raw.data_dir;
    let mut log = LogStore::open(
        &folder.join("raft"),
        TEST_CLUSTER_ID,
        config.id,
        "metadata-1",
    )
    .unwrap();
    assert_eq!(
        log.read_vote().await.unwrap(),
        Some(Vote::new(5, 1)),
        "above every term of before"
    );
    assert_eq!(
        log.last_purged_log_id().map(|id| id.index),
        Some(LAST_LOG_INDEX)
    );

    let snapshots = SnapshotFolder::open(&folder.join("snapshots"), TEST_CLUSTER_ID).unwrap();
    let state = view::open(folder, &log, &snapshots).unwrap();
    let applied = state.applied();
    assert_eq!(applied.log_id.map(|id| id.index), Some(LAST_LOG_INDEX));
    let membership = applied.membership.membership;
    assert_eq!(membership.configs, [BTreeSet::from([1])]);
    let members: Vec<(u64, Member)> = membership.nodes.into_iter().collect();
    assert_eq!(
        (members.len(), &members[0].1.address),
        (1, &config.address),
        "where it listens now"
    );

    let (_, counters) = state.counters();
    assert!(counters.deletion_held && counters.feed_epoch == NO_EPOCH);
    assert_users_up_to(&state, LAST_LOG_INDEX);
}

#[tokio::test]
async fn recovery_applies_log_and_keeps_old_directory() {
    let folder = tempfile::tempdir().unwrap();
    let config = first_member_config(folder.path());
    create_member(&config, sample_log_entries(&[1, 2, 3]), 4).await;

    let survivor = open_survivor(&config).await.unwrap();
    let standing = survivor.standing().clone();
    let positions = (
        standing.applied,
        standing.last,
        standing.past_applied,
        standing.last_term,
        standing.term,
    );
    assert_eq!(positions, (3, LAST_LOG_INDEX, LAST_LOG_INDEX - 3, 2, 4));
    assert_eq!(
        standing
            .members
            .iter()
            .map(|m| (m.id, m.voter))
            .collect::<Vec<_>>(),
        [(1, true), (2, true), (3, true)]
    );

    // While the directory is open, it is locked against a node and against a second survivor.
    assert!(matches!(
        open_survivor(&config).await,
        Err(SurvivorError::Folder(FolderError::Locked(_)))
    ));

    let recovered = survivor.recover().await.unwrap();
    assert_eq!(
        (&recovered.standing, recovered.snapshot.index),
        (&standing, LAST_LOG_INDEX)
    );
    assert_eq!(recovered.snapshot.audit.troubles, Vec::<String>::new());
    assert_recovered(&config).await;

    // A lost state database is rebuilt from the snapshot that recovery wrote.
    std::fs::remove_dir_all(config.raw.data_dir.join("view")).unwrap();
    assert_recovered(&config).await;

    let alone = open_survivor(&config).await.unwrap();
    assert!(matches!(alone.may_recover(), Err(RecoverError::Alone(_))));

    // The old directory is unchanged.
    let mut before = config.clone();
    before.raw.data_dir = recovered.kept;
    let before = open_survivor(&before).await.unwrap();
    assert_eq!(*before.standing(), standing);
    assert_users_up_to(&before.state, 3);
}

#[tokio::test]
async fn offline_snapshot_covers_log_and_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let config = first_member_config(folder.path());
    create_member(&config, sample_log_entries(&[1, 2, 3]), 2).await;

    let out = folder.path().join("saved.snap");
    let summary = open_survivor(&config)
        .await
        .unwrap()
        .save(&out)
        .await
        .unwrap();
    assert_eq!(
        (summary.index, summary.audit.troubles.len()),
        (LAST_LOG_INDEX, 0)
    );
    assert_eq!(crate::verify_snapshot(&out).unwrap(), summary);

    let mut left: Vec<String> = std::fs::read_dir(folder.path())
        .unwrap()
        .map(|e| e.unwrap().file_name().into_string().unwrap())
        .collect();
    left.sort();
    assert_eq!(left, ["data", "saved.snap"]);

    let survivor = open_survivor(&config).await.unwrap();
    assert_eq!(
        (
            survivor.standing().applied,
            survivor.standing().past_applied
        ),
        (1, LAST_LOG_INDEX - 1)
    );
    assert_users_up_to(&survivor.state, 1);
}

/// A crash between any two steps leaves either the old or the new directory in place, and a second run
/// reaches the same result.
#[tokio::test]
async fn crash_leaves_old_or_new_directory_in_place() {
    let folder = tempfile::tempdir().unwrap();
    let config = first_member_config(folder.path());
    create_member(&config, sample_log_entries(&[1, 2, 3]), 4).await;
    let standing = open_survivor(&config).await.unwrap().standing().clone();
    let building = folder.path().join("data.recovering");

    // Crash during the first step.
    std::fs::create_dir_all(building.join("raft")).unwrap();
    std::fs::write(building.join("raft/0000000000.seg"), b"half of a log").unwrap();
    assert_eq!(*open_survivor(&config).await.unwrap().standing(), standing);
    std::fs::remove_dir_all(&building).unwrap();

    // Crash after the first step, and after the second.
    let mut survivor = open_survivor(&config).await.unwrap();
    let own = survivor.own_member_entry().unwrap();
    survivor.build_recovered_dir(&building, own).await.unwrap();
    drop(survivor);
    let mut new = config.clone();
    new.raw.data_dir = building.clone();
    assert_recovered(&new).await;
    assert_eq!(*open_survivor(&config).await.unwrap().standing(), standing);

    std::fs::rename(&building, folder.path().join("data.before-recover-1")).unwrap();
    assert_eq!(*open_survivor(&config).await.unwrap().standing(), standing);

    // A finished directory that was never swapped in does not block another run.
    std::fs::create_dir(&building).unwrap();
    std::fs::write(building.join("born.json"), b"{}").unwrap();
    let recovered = open_survivor(&config)
        .await
        .unwrap()
        .recover()
        .await
        .unwrap();
    assert!(!building.exists() && recovered.kept.exists());
    assert_recovered(&config).await;
}

#[tokio::test]
async fn unusable_directory_is_rejected_unchanged() {
    let folder = tempfile::tempdir().unwrap();
    let config = first_member_config(folder.path());
    assert!(matches!(
        open_survivor(&config).await,
        Err(SurvivorError::NotInitialised(_))
    ));

    init_data_dir(&config);
    assert!(matches!(
        open_survivor(&config).await,
        Err(SurvivorError::NeverTookPart(_))
    ));

    let lock = FolderLock::acquire(&config.raw.data_dir).unwrap();
    assert!(matches!(
        open_survivor(&config).await,
        Err(SurvivorError::Folder(FolderError::Locked(_)))
    ));
    drop(lock);

    // The member's own log shows that it was removed.
    let folder = tempfile::tempdir().unwrap();
    let config = first_member_config(folder.path());
    create_member(&config, sample_log_entries(&[2, 3, 4]), 4).await;
    let stranger = open_survivor(&config).await.unwrap();
    assert!(matches!(
        stranger.recover().await,
        Err(RecoverError::NotAMember { id: 1, .. })
    ));
    assert!(!folder.path().join("data.recovering").exists());

    // The first entries of the log are missing, and no snapshot covers them.
    let folder = tempfile::tempdir().unwrap();
    let config = first_member_config(folder.path());
    create_member(&config, sample_log_entries(&[1, 2, 3]).split_off(5), 0).await;
    assert!(matches!(
        open_survivor(&config).await,
        Err(SurvivorError::Hole { entry: 0 })
    ));
}

/// As in openraft, the last membership in the log applies even if it may be uncommitted.
#[tokio::test]
async fn last_membership_in_log_applies() {
    let folder = tempfile::tempdir().unwrap();
    let config = first_member_config(folder.path());
    let mut all = sample_log_entries(&[1, 2, 3]);
    all[LAST_LOG_INDEX as usize] = log_entry_at(
        LAST_LOG_INDEX,
        EntryPayload::Membership(membership_with_voters(&[1, 4, 5])),
    );
    create_member(&config, all, 4).await;

    let survivor = open_survivor(&config).await.unwrap();
    let ids: Vec<u64> = survivor.standing().members.iter().map(|m| m.id).collect();
    assert_eq!(ids, [1, 4, 5]);

    let folder = tempfile::tempdir().unwrap();
    let config = first_member_config(folder.path());
    let mut all = sample_log_entries(&[1, 2, 3]);
    all[LAST_LOG_INDEX as usize] = log_entry_at(
        LAST_LOG_INDEX,
        EntryPayload::Membership(membership_with_voters(&[1])),
    );
    create_member(&config, all, 4).await;
    assert!(matches!(
        open_survivor(&config).await.unwrap().may_recover(),
        Err(RecoverError::Alone(_))
    ));
}
