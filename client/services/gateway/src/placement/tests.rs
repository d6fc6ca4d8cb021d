//! Models files as lists of runs of bytes, and checks that every plan yields the object.

use proptest::prelude::*;

use super::*;

const MIB: u64 = 1 << 20;

/// Ranges of the content of parts.
type Runs = Vec<(Token, Range<u64>)>;

fn slice(runs: &Runs, range: Range<u64>) -> Runs {
    let mut at = 0;
    let mut sliced = Runs::new();
    for (token, run) in runs {
        let length = run.end - run.start;
        let within = |offset: u64| run.start + offset.saturating_sub(at).min(length);
        append(
            &mut sliced,
            vec![(*token, within(range.start)..within(range.end))],
        );
        at += length;
    }
    sliced
}

fn append(runs: &mut Runs, more: Runs) {
    for (token, run) in more.into_iter().filter(|(_, run)| !run.is_empty()) {
        match runs.last_mut() {
            Some((last, before)) if *last == token && before.end == run.start => {
                before.end = run.end
            }
            _ => runs.push((token, run)),
        }
    }
}

fn length(runs: &Runs) -> u64 {
    runs.iter().map(|(_, run)| run.end - run.start).sum()
}

/// Builds a part's file as the module's header describes it. `previous_size` is that of the part in its first seam.
fn file_of(part: &Placement, previous_size: u64) -> Runs {
    let chunk = part.grid.chunk_bytes();
    let head = ((chunk - part.offset % chunk) % chunk).min(part.size);
    let moved = if part.previous.is_some() { 0 } else { head };

    let mut file = Runs::new();
    let tail_before = previous_size.saturating_sub(part.offset % chunk)..previous_size;
    append(
        &mut file,
        Vec::from_iter(part.previous.map(|token| (token, tail_before))),
    );
    append(&mut file, vec![(part.token, moved..part.size)]);
    append(
        &mut file,
        Vec::from_iter(
            part.next
                .map(|token| (token, 0..chunk - part.end() % chunk)),
        ),
    );
    append(&mut file, vec![(part.token, 0..moved)]);
    file
}

/// Returns what a plan writes from the offset `start` on, and how much of it is copied.
fn execute(sequence: &Sequence<'_>, files: &[Runs], range: Range<u64>) -> (Runs, u64) {
    let chunk = sequence.grid.chunk_bytes();
    let mut written = Runs::new();
    let mut copied = 0;
    for step in sequence.plan(range.clone(), |_| true) {
        match step {
            Step::Copy { part, range } => {
                copied += range.end - range.start;
                append(&mut written, slice(&files[part], range));
            }
            Step::Share { part, chunks } => {
                let at = range.start + length(&written);
                let source = &sequence.parts[part];
                assert!(at.is_multiple_of(chunk) && source.grid == sequence.grid);
                assert!(
                    source.grid.key.is_none()
                        || source.first_chunk() + chunks.start as u64 == at / chunk
                );
                append(
                    &mut written,
                    slice(
                        &files[part],
                        chunks.start as u64 * chunk..chunks.end as u64 * chunk,
                    ),
                );
            }
        }
    }
    (written, copied)
}

#[derive(Debug, Clone)]
struct Arrival {
    size: u64,
    /// The error of the guessed offset.
    shift: u64,
    has_other_key: bool,
    /// For each seam: absent, joined with the neighbour, or joined with a part that was replaced since.
    seams: [u8; 2],
}

fn arrivals() -> impl Strategy<Value = Vec<Arrival>> {
    let size = prop_oneof![
        Just(5 * MIB),
        Just(8 * MIB),
        Just(2 * 64 * 65_512),
        5 * MIB..14 * MIB
    ];
    let shift = prop_oneof![6 => Just(0), 1 => Just(4 * MIB), 1 => 0..9 * MIB];
    let arrival = (size, shift, prop::bool::weighted(0.1), [0..3u8, 0..3u8]).prop_map(
        |(size, shift, has_other_key, seams)| Arrival {
            size,
            shift,
            has_other_key,
            seams,
        },
    );
    let last_size = prop_oneof![0..3u64, Just(3 * MIB), 0..9 * MIB];

    (prop::collection::vec(arrival, 1..7), last_size).prop_map(|(mut all, size)| {
        all.last_mut().unwrap().size = size;
        all
    })
}

fn place(grid: Grid, arrivals: &[Arrival]) -> (Vec<Placement>, Vec<Runs>) {
    let mut offset = 0;
    let mut parts = Vec::new();
    let mut files = Vec::new();
    for (index, arrival) in arrivals.iter().enumerate() {
        let mut part = Placement {
            token: [index as u8 + 1; 16],
            grid: Grid {
                key: grid.key.map(|_| [arrival.has_other_key.into(); 8]),
            },
            offset: offset + arrival.shift,
            size: arrival.size,
            previous: None,
            next: None,
        };
        let neighbour = |seam: u8, number: usize| {
            [None, Some([number as u8; 16]), Some([99; 16])][seam as usize]
        };
        let next_size = arrivals.get(index + 1).map_or(9 * MIB, |next| next.size);
        part.previous = neighbour(arrival.seams[0], index).filter(|_| part.head_bytes() > 0);
        part.next = neighbour(arrival.seams[1], index + 2)
            .filter(|_| (1..=next_size).contains(&part.bytes_after_tail()));

        files.push(file_of(
            &part,
            index
                .checked_sub(1)
                .map_or(9 * MIB, |before| arrivals[before].size),
        ));
        parts.push(part);
        offset += arrival.size;
    }
    (parts, files)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn parts_assemble_to_the_object_and_rewrites_leave_one_chunk_to_copy(
        arrivals in arrivals(),
        is_sealed: bool,
    ) {
        let grid = Grid { key: is_sealed.then_some([0; 8]) };
        let (mut parts, mut files) = place(grid, &arrivals);
        let mut object = Runs::new();
        append(&mut object, parts.iter().map(|part| (part.token, 0..part.size)).collect());
        let whole = 0..length(&object);

        for index in 0..parts.len() {
            let sequence = Sequence::new(grid, 0, &parts);
            prop_assert_eq!(&execute(&sequence, &files, whole.clone()).0, &object);
            prop_assert_eq!(parts[index].file_bytes(), length(&files[index]));
            prop_assert!(!parts[index].is_plain() || files[index] == slice(&vec![(parts[index].token, 0..99 * MIB)], 0..parts[index].size));

            if sequence.lacks_chunks_of(index) {
                let (placed, range) = sequence.with_seams(index).unwrap();
                files[index] = execute(&sequence, &files, range).0;
                prop_assert_eq!(&files[index], &file_of(&placed, parts[index.saturating_sub(1)].size));
                parts[index] = placed;
            }
        }

        let (written, copied) = execute(&Sequence::new(grid, 0, &parts), &files, whole);
        prop_assert_eq!(written, object);
        prop_assert!(copied < grid.chunk_bytes());
    }
}

#[test]
fn offset_follows_from_any_earlier_part_of_a_regular_upload() {
    let (parts, _) = place(
        Grid { key: None },
        &vec![
            Arrival {
                size: 5 * MIB,
                shift: 0,
                has_other_key: false,
                seams: [0; 2]
            };
            3
        ],
    );

    assert_eq!(guess_offset(4, 5 * MIB, None), 15 * MIB);
    for (number, part) in (1..).zip(parts) {
        assert_eq!(guess_offset(4, 1000, Some((number, part))), 15 * MIB);
    }
}
