//! Moves between pools, and lifecycle rules.

use proptest::prelude::*;
use wmall_proto::BucketName;
use wmall_proto::access_key::Secret;
use wmall_proto::attributes::Purpose;
use wmall_proto::lifecycle::{Action, Cursor, Destination, LifecycleRule, MoveRequest, Selection};
use wmall_proto::pool::BucketChange;
use wmall_proto::rpc::UpkeepCommand;

use super::garbage::{commit_object_command, remove_command, restore_command};
use super::*;
use crate::DuePage;

const POOL_NAMES: [&str; 3] = ["3x", "cool", "cold"];
const TEST_FILE_COUNT: u64 = 3;

fn pool_destination(pool: &str) -> Destination {
    Destination {
        pool: pool.parse().unwrap(),
        bytes_per_second: None,
    }
}

/// Builds the commit of test file number `content` in `pool`. The test files share chunks, and the
/// last file's chunk list is too long to be released immediately.
fn test_file_commit(content: u64, pool: PoolId) -> (FileCommit, Vec<PromisedChunk>) {
    let Command::CommitFile { file, chunks } =
        commit_object_command(&Vec::from_iter(0..=content * 20), "x", Condition::None)
    else {
        panic!()
    };
    (
        FileCommit {
            pool,
            object: None,
            ..file
        },
        chunks,
    )
}

impl Machine {
    fn with_pools() -> Self {
        let mut m = Self::new();
        for name in &POOL_NAMES[1..] {
            let rows = vec![vec![DiskId(1), DiskId(2), DiskId(3)]];
            let based_on = m.state.topology().version;
            m.run(Command::CreatePool {
                name: name.parse().unwrap(),
                scheme: "3x".parse().unwrap(),
                pg_bits: 0,
                rows,
                based_on,
            })
            .unwrap();
        }

        m.run(Command::CreateBucket {
            name: "c".parse().unwrap(),
            pool: "3x".parse().unwrap(),
            rules: BucketRules::default(),
        })
        .unwrap();
        m
    }

    fn try_query(&self, query: Query) -> Option<QueryReply> {
        self.state.query(&query, &UnavailableDisks::new()).ok()
    }

    fn put_content(&mut self, bucket: &str, name: &str, content: u64) {
        let Some(QueryReply::Bucket(bucket)) =
            self.try_query(Query::Bucket(bucket.parse().unwrap()))
        else {
            panic!()
        };

        let (file, chunks) = test_file_commit(content, bucket.pool);
        self.run(Command::CommitFile {
            file: FileCommit {
                object: Some((bucket.name, name.parse().unwrap())),
                ..file
            },
            chunks,
        })
        .unwrap();
    }

    fn pools_of_content(&self, content: u64) -> Vec<u16> {
        self.state
            .pools_of(&test_file_commit(content, REPLICATED_POOL).0.id)
            .unwrap()
            .iter()
            .map(|pool| pool.0)
            .collect()
    }

    /// Applies the expiries and moves that `scan` finds, as the leader does in one pass. Returns
    /// the number of moves.
    fn run_upkeep_pass(&mut self, scan: impl Fn(&Self, &Cursor) -> DuePage) -> usize {
        self.run(Command::PrepareGrants(Secret([0; 20]))).unwrap();

        let mut next = Some(Cursor::default());
        let mut moved = 0;
        while let Some(cursor) = next {
            let page = scan(self, &cursor);
            self.run(Command::ExpireObjects(test_bucket_name(), page.expired))
                .unwrap();
            for (id, due) in page.moves {
                let pool = self.state.topology().pool_named(&due.to.pool).unwrap().id;
                let (file, chunks) = (0..TEST_FILE_COUNT)
                    .map(|content| test_file_commit(content, pool))
                    .find(|(file, _)| file.id == id)
                    .unwrap();
                self.run(Command::Store {
                    file,
                    chunks,
                    annotation: (
                        Purpose::Move {
                            bucket: page.bucket,
                            job: None,
                        },
                        Default::default(),
                    ),
                })
                .unwrap();
                moved += 1;
            }
            next = page.next;
        }
        moved
    }

    fn move_bucket(&mut self, bucket: &str, prefix: &str, pool: &str, is_interrupted: bool) {
        let request = MoveRequest {
            bucket: bucket.parse().unwrap(),
            objects: Selection {
                prefix: prefix.into(),
                older_than_ms: 0,
            },
            to: pool_destination(pool),
        };
        let Ok(Response::Job(number)) = self.run(Command::Upkeep(UpkeepCommand::StartMove(
            request.clone(),
            Default::default(),
        ))) else {
            panic!()
        };

        let scan =
            |m: &Self, cursor: &Cursor| m.state.due_by_request(&request, m.index, cursor).unwrap();
        if !is_interrupted {
            self.run_upkeep_pass(scan);
            assert_eq!(self.run_upkeep_pass(scan), 0);
        }
        self.run(Command::AdvanceMove(number, None)).unwrap();
    }

    fn add_rule(&mut self, prefix: &str, older_than_ms: u64, action: Action) {
        let rule = LifecycleRule {
            filter: Default::default(),
            id: self.index.to_string(),
            objects: Selection {
                prefix: prefix.into(),
                older_than_ms,
            },
            action,
        };
        self.run(Command::Upkeep(UpkeepCommand::SetRule(
            test_bucket_name(),
            rule,
        )))
        .unwrap();
    }

    pub(super) fn apply_rules(&mut self) -> usize {
        let kinds = [crate::RuleKind::Expire, crate::RuleKind::Move].into_iter();
        kinds
            .map(|kind| {
                self.run_upkeep_pass(|m, cursor| {
                    m.state
                        .due_by_rules(&test_bucket_name(), kind, m.index, cursor)
                        .unwrap()
                })
            })
            .sum()
    }

    /// Returns whether an object exists, and checks that its pool has its chunks.
    fn is_stored(&self, bucket: BucketName, name: &str) -> bool {
        let Some(QueryReply::Object { pool, file, .. }) = self.try_query(Query::Object {
            bucket,
            name: name.parse().unwrap(),
        }) else {
            return false;
        };
        assert!(
            file.chunks
                .iter()
                .all(|chunk| self.state.is_referenced(pool, chunk).unwrap())
        );
        true
    }
}

#[test]
fn shared_file_leaves_a_pool_with_its_last_bucket() {
    let mut m = Machine::with_pools();
    ["b", "c"]
        .into_iter()
        .for_each(|bucket| m.put_content(bucket, "x", 2));

    m.move_bucket("b", "x", "cool", false);
    assert_eq!(m.pools_of_content(2), [1, 2]);

    m.move_bucket("c", "", "cold", false);
    assert_eq!(m.pools_of_content(2), [2, 3]);

    assert_eq!(
        m.run(Command::Upkeep(UpkeepCommand::RemovePool(
            pool_destination("cool").pool
        )))
        .unwrap_err()
        .code,
        ErrorCode::NotEmpty
    );
}

#[test]
fn move_does_not_revive_a_deleted_file() {
    let mut m = Machine::with_pools();
    let (file, chunks) = test_file_commit(0, PoolId(2));
    let annotation = (
        Purpose::Move {
            bucket: 0,
            job: None,
        },
        Default::default(),
    );

    assert_eq!(
        m.run(Command::Store {
            file,
            chunks,
            annotation
        })
        .unwrap_err()
        .code,
        ErrorCode::NotFound
    );
    m.assert_recount_matches();
}

#[test]
fn rules_act_by_age_and_retention_wins() {
    let mut m = Machine::with_pools();
    m.run(Command::ChangeBucket {
        name: test_bucket_name(),
        change: BucketChange {
            retention_ms: Some(5000),
            ..Default::default()
        },
    })
    .unwrap();
    ["x", "y"]
        .into_iter()
        .for_each(|name| m.put_content("b", name, 0));

    m.add_rule("", 1000, Action::Move(pool_destination("cool")));
    m.add_rule("y", 2000, Action::Move(pool_destination("cold")));
    m.add_rule("x", 10, Action::Expire);

    for pool in [1, 2, 3, 3, 3] {
        m.apply_rules();
        assert_eq!((m.apply_rules(), m.pools_of_content(0)), (0, vec![pool]));
        m.run(Command::ExpireObjects(
            test_bucket_name(),
            ["x", "y"]
                .map(|name| (name.parse().unwrap(), crate::command::Item::Current))
                .into(),
        ))
        .unwrap();
        assert!(m.is_stored(test_bucket_name(), "x"));
        m.advance_test_clock(1000);
    }

    m.apply_rules();
    assert_eq!(
        ["x", "y"].map(|name| m.is_stored(test_bucket_name(), name)),
        [false, true]
    );
    m.run(restore_command("x")).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn any_history_keeps_objects_readable_and_lets_pools_be_emptied(
        steps in prop::collection::vec((0..8, 0..2usize, 0..2usize, 0..TEST_FILE_COUNT), 1..40),
    ) {
        run_and_check_steps(&steps);
    }
}

fn run_and_check_steps(steps: &[(i32, usize, usize, u64)]) {
    let mut m = Machine::with_pools();
    for &(step, bucket, name, choice) in steps {
        let bucket = ["b", "c"][bucket];
        let name = ["x", "y"][name];
        match step {
            0..=1 => m.put_content(bucket, name, choice),
            2 => _ = m.run(remove_command(name, choice == 0)),
            3 => _ = m.run(restore_command(name)),
            4 => m.move_bucket(bucket, name, POOL_NAMES[choice as usize], false),
            5 | 6 => m.move_bucket(bucket, "", POOL_NAMES[choice as usize], step == 6),
            _ => {
                m.advance_test_clock(60);
                m.collect_garbage();
            }
        }

        m.assert_recount_matches();
        for (bucket, name) in [("b", "x"), ("b", "y"), ("c", "x"), ("c", "y")] {
            m.is_stored(bucket.parse().unwrap(), name);
        }
    }

    ["b", "c"]
        .into_iter()
        .for_each(|bucket| m.move_bucket(bucket, "", "cold", false));
    (0..3).for_each(|_| m.collect_garbage());
    for pool in &POOL_NAMES[..2] {
        m.run(Command::Upkeep(UpkeepCommand::RemovePool(
            pool_destination(pool).pool,
        )))
        .unwrap();
    }

    m.assert_recount_matches();
    m.assert_same_after_reload();
}

#[test]
fn buckets_read_a_shared_file_from_their_own_pools() {
    let mut m = Machine::with_pools();
    ["b", "c"]
        .into_iter()
        .for_each(|bucket| m.put_content(bucket, "x", 1));
    m.move_bucket("b", "x", "cold", false);

    let pools = ["b", "c"].map(|bucket| {
        let query = Query::Object {
            bucket: bucket.parse().unwrap(),
            name: "x".parse().unwrap(),
        };
        let Some(QueryReply::Object { pool, .. }) = m.try_query(query) else {
            panic!()
        };
        m.state.topology().pools[&pool].pool.name.to_string()
    });
    assert_eq!(pools, ["cold", "3x"]);
}
