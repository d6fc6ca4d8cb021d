//! Repeatedly kills and restarts all nodes under a load of puts, gets and removals, and checks invariants
//! after each round.

use std::collections::BTreeMap;
use std::process::{Child, Output};
use std::time::Duration;

use crate::batch_load::BatchLoad;
use crate::{Cluster, seeded_bytes, wmall};

/// Number of object names. Small, so that each is overwritten many times.
const OBJECT_NAME_COUNT: u64 = 12;
/// Number of concurrent commands.
const CONCURRENT_COMMANDS: u64 = 6;

/// The values that an object may have: a content seed, or `None` if absent. There are several after
/// an interrupted command.
type PossibleValues = Vec<Option<u64>>;

/// A small seeded generator, so that runs are reproducible apart from process timing.
struct Rng(u64);

impl Rng {
    fn random_below(&mut self, sides: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % sides
    }
}

/// Counts of the puts and removals in a run.
#[derive(Debug, Default)]
pub struct OutcomeCounts {
    /// Commands that were acknowledged.
    pub acknowledged: u64,
    /// Commands that were interrupted, with an unknown outcome.
    pub interrupted: u64,
    /// Small files that were acknowledged to a client that sends batches.
    pub batched: u64,
}

enum Operation {
    /// A put, with the seed of its content.
    Put(u64),
    Remove,
    /// A get, with the path of its output file.
    Get(String),
}

struct RunningCommand {
    name: u64,
    operation: Operation,
    child: Child,
}

fn content_for_seed(seed: u64) -> Vec<u8> {
    seeded_bytes(seed + 1, 50_000 + (seed as usize * 131_071) % 4_000_000)
}

/// Runs at least `rounds` kill cycles and checks all invariants.
pub fn run_kill_cycles(rounds: u64, seed: u64) -> OutcomeCounts {
    let options = [
        "--disk-bytes",
        "512M",
        "--condemned-grace",
        "1s",
        "--upload-grace",
        "20s",
    ];
    let cluster = Cluster::up_with(&options);
    cluster.run(&["bucket", "create", "b", "--undelete", "1s"]);
    cluster.run(&["bucket", "create", "small"]);

    let mut model: BTreeMap<u64, PossibleValues> =
        (0..OBJECT_NAME_COUNT).map(|n| (n, vec![None])).collect();
    let mut rng = Rng(seed);
    let mut tally = OutcomeCounts::default();
    // A busy machine writes less per round, so it may need extra rounds before a segment is compacted.
    let is_compacted = || {
        cluster
            .nodes()
            .iter()
            .any(|node| has_compacted(&cluster, node))
    };

    for round in (0..3 * rounds).take_while(|round| *round < rounds || !is_compacted()) {
        let running = start_commands(&cluster, &mut rng, round, &model);
        let batches = BatchLoad::start(&cluster, "small", round);
        std::thread::sleep(Duration::from_millis(rng.random_below(900)));

        cluster
            .nodes()
            .iter()
            .for_each(|node| cluster.control_node("kill", node, &[]));
        cluster
            .nodes()
            .iter()
            .for_each(|node| cluster.control_node("start", node, &[]));

        // Some commands retry across the restart and succeed, which counts like any other success.
        for RunningCommand {
            name,
            operation: deed,
            child,
        } in running
        {
            let output = child.wait_with_output().unwrap();
            let possible = model.get_mut(&name).unwrap();
            match deed {
                Operation::Get(out) => check_get(&output, &out, possible),
                _ => record_outcome(possible, &deed, &output, &mut tally),
            }
        }

        cluster.wait_status("all nodes up", Duration::from_secs(60), |s| {
            s["nodes"]
                .as_array()
                .unwrap()
                .iter()
                .all(|n| n["state"] == "up" && n["silent_ms"].is_number())
        });
        tally.batched += batches.finish_and_verify_files();
        for (name, possible) in &mut model {
            *possible = vec![read_and_check_object(&cluster, *name, possible)];
        }
    }

    check_final_state(&cluster, &model);
    tally
}

/// Starts `CONCURRENT_COMMANDS` random puts, gets and removals.
fn start_commands(
    cluster: &Cluster,
    rng: &mut Rng,
    round: u64,
    model: &BTreeMap<u64, PossibleValues>,
) -> Vec<RunningCommand> {
    let first = rng.random_below(OBJECT_NAME_COUNT);
    let mut running = Vec::new();
    for i in 0..CONCURRENT_COMMANDS {
        // Use distinct names, so that each command's effect can be identified.
        let name = (first + i) % OBJECT_NAME_COUNT;
        let object = format!("b/{name}");
        let exists = model[&name] != [None];
        let operation = match rng.random_below(6) {
            0 | 1 if exists => Operation::Remove,
            2 if exists => Operation::Get(cluster.path(&format!("got-{round}-{i}"))),
            _ => Operation::Put(round * 100 + i),
        };

        let child = match &operation {
            Operation::Put(seed) => {
                let file = cluster.write(&format!("in-{i}"), &content_for_seed(*seed));
                cluster.spawn(&[
                    "--timeout",
                    "2s",
                    "put",
                    &file,
                    &object,
                    "--chunk-size",
                    "256K",
                ])
            }
            Operation::Remove => cluster.spawn(&["--timeout", "2s", "rm", &object]),
            Operation::Get(out) => cluster.spawn(&["--timeout", "5s", "get", &object, "-O", out]),
        };
        running.push(RunningCommand {
            name,
            operation,
            child,
        });
    }

    running
}

/// Updates an object's possible values from the outcome of a command.
fn record_outcome(
    possible: &mut PossibleValues,
    operation: &Operation,
    output: &Output,
    tally: &mut OutcomeCounts,
) {
    let after = match operation {
        Operation::Put(seed) => Some(*seed),
        Operation::Remove => None,
        Operation::Get(_) => return,
    };

    if output.status.success() {
        tally.acknowledged += 1;
        *possible = vec![after];
    } else {
        tally.interrupted += 1;
        possible.push(after);
    }
}

/// Checks a get. A failure must have an error code that indicates an interruption. A success must return the
/// object's content, since no other command touches it in that round.
fn check_get(output: &Output, out: &str, possible: &PossibleValues) {
    const INTERRUPTION_CODES: [&str; 6] = [
        "unreachable",
        "no_quorum",
        "timeout",
        "unavailable",
        "shutting_down",
        "not_leader",
    ];

    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            INTERRUPTION_CODES
                .iter()
                .any(|code| stderr.contains(&format!("error[{code}]"))),
            "{stderr}"
        );
        return;
    }

    let found = std::fs::read(out).unwrap();
    assert!(
        possible
            .iter()
            .flatten()
            .any(|seed| content_for_seed(*seed) == found),
        "wrong bytes: none of {possible:?}"
    );
    std::fs::remove_file(out).unwrap();
}

/// Reads an object's current value, and asserts that it is one of the possible ones.
fn read_and_check_object(cluster: &Cluster, name: u64, possible: &PossibleValues) -> Option<u64> {
    let config = cluster.config();
    let out = cluster.path("observed");
    let output = wmall(&[
        "--config",
        &config,
        "-q",
        "get",
        &format!("b/{name}"),
        "-O",
        &out,
    ]);

    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains("error[not_found]"), "b/{name}: {stderr}");
        assert!(
            possible.contains(&None),
            "b/{name} is gone; it should be one of {possible:?}"
        );
        return None;
    }

    let found = std::fs::read(&out).unwrap();
    let is = |seed: &&Option<u64>| seed.is_some_and(|s| content_for_seed(s) == found);
    *possible
        .iter()
        .find(is)
        .unwrap_or_else(|| panic!("b/{name} is none of {possible:?}"))
}

/// Checks the final state after all grace periods: counters match a recount, every piece is in place, and
/// nothing remains of removed objects.
fn check_final_state(cluster: &Cluster, model: &BTreeMap<u64, PossibleValues>) {
    cluster.wait_status(
        "all is stable and nothing is left over",
        Duration::from_secs(120),
        |s| {
            let chunks = s["chunks"]["stable"].as_u64().unwrap();
            s["tickets"] == 0
                && s["trash"] == 0
                && s["condemned_chunks"] == 0
                && s["chunks"]["warning"] == 0
                && chunks > 0
        },
    );

    // Pieces of interrupted uploads are deleted once the upload fence passes them. The data nodes then match
    // the metadata exactly, in piece count and in bytes.
    cluster.wait_status(
        "the data nodes hold what they should and nothing else",
        Duration::from_secs(180),
        |s| {
            let sum = |field: &str| -> u64 {
                let disks = s["nodes"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .flat_map(|n| n["disks"].as_array().unwrap());
                disks.map(|d| d[field].as_u64().unwrap()).sum()
            };
            let pieces = 3 * s["chunks"]["stable"].as_u64().unwrap();
            sum("pieces") == pieces && Some(sum("used_bytes")) == s["redundant_bytes"].as_u64()
        },
    );

    assert!(
        cluster
            .nodes()
            .iter()
            .any(|node| has_compacted(cluster, node)),
        "nothing was compacted"
    );

    let existing: Vec<u64> = model
        .iter()
        .filter(|(_, p)| p[0].is_some())
        .map(|(n, _)| *n)
        .collect();
    assert_eq!(
        cluster.run_json(&["bucket", "show", "b"])[0]["objects"],
        existing.len()
    );
    for name in existing {
        cluster.run(&["verify", &format!("b/{name}"), "--deep"]);
    }

    let snapshot = cluster.path("end.snap");
    let audit = cluster.run_json(&["meta", "snapshot", "save", &snapshot]);
    assert_eq!(
        audit["troubles"],
        serde_json::json!([]),
        "references and counters equal a recount"
    );
}

/// Returns whether compaction has removed a segment from a data node's disk.
fn has_compacted(cluster: &Cluster, node: &str) -> bool {
    let dir = cluster
        .devnet_dir()
        .join("nodes")
        .join(node)
        .join("disk-1/segments");
    let Ok(entries) = std::fs::read_dir(dir) else {
        return false;
    };

    let number = |entry: std::io::Result<std::fs::DirEntry>| {
        entry
            .ok()?
            .file_name()
            .to_str()?
            .strip_suffix(".seg")?
            .parse::<u64>()
            .ok()
    };
    let numbers: std::collections::BTreeSet<u64> = entries.filter_map(number).collect();

    // Segments are numbered from 0, so a gap means that a segment was removed.
    numbers
        .last()
        .is_some_and(|last| *last + 1 > numbers.len() as u64)
}
