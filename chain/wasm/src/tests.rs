use std::process::{Command, Stdio};

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};
use wasm_encoder::Instruction::{self, *};
use wasm_encoder::{self as wasm, BlockType, MemArg, ValType};

use super::*;

const WORK_LIMIT: u64 = 20_000;
const I32_BLOCK_TYPE: BlockType = BlockType::Result(ValType::I32);
const WORD_MEM_ARG: MemArg = MemArg {
    offset: 0,
    align: 0,
    memory_index: 0,
};
const VOTE_CONTRACT_CODE: &[u8] =
    include_bytes!("../../../client/contracts/build/ranked-choice.wasm");
const SAMPLE_BALLOTS_INPUT: &str = concat!("3\0", "4 1,2\0", "3 2\0", "2 3,2");

type InstructionList = Vec<Instruction<'static>>;

struct WorkLimitedHost(u64);

impl Host for WorkLimitedHost {
    fn charge(&mut self, work: u64) -> Result<u64, Stop> {
        self.0 += work;
        WORK_LIMIT.checked_sub(self.0).ok_or(Stop)
    }

    fn call(&mut self, function: Function, _: &[&str]) -> Result<String, Stop> {
        Ok(if function == Function::Input {
            SAMPLE_BALLOTS_INPUT
        } else {
            ""
        }
        .into())
    }
}

/// Returns a module whose method `tally` stores the result of the first of these functions at address 0.
fn build_wasm_module(functions: &[InstructionList]) -> Vec<u8> {
    let mut types = wasm::TypeSection::new();
    types.ty().function([], [ValType::I32]);
    types.ty().function([], []);

    let mut declared = wasm::FunctionSection::new();
    let mut bodies = wasm::CodeSection::new();
    let main = vec![I32Const(0), Call(0), I32Store(WORD_MEM_ARG)];
    for (index, code) in functions.iter().chain([&main]).enumerate() {
        let mut body = wasm::Function::new([(1, ValType::I32)]);
        code.iter()
            .chain([&End])
            .fold(&mut body, |body, instruction| body.instruction(instruction));
        declared.function((index == functions.len()).into());
        bodies.function(&body);
    }

    let memory = wasm::MemoryType {
        minimum: 1,
        maximum: None,
        memory64: false,
        shared: false,
        page_size_log2: None,
    };
    let mut exports = wasm::ExportSection::new();
    exports
        .export("tally", wasm::ExportKind::Func, functions.len() as u32)
        .export("memory", wasm::ExportKind::Memory, 0);

    let mut module = wasm::Module::new();
    module
        .section(&types)
        .section(&declared)
        .section(wasm::MemorySection::new().memory(memory));
    module.section(&exports).section(&bodies);
    module.finish()
}

fn run_tally_method(code: &[u8]) -> Run {
    Program::load(code)
        .unwrap()
        .run(Some("tally"), &mut WorkLimitedHost(0))
}

/// Generates code that leaves one integer on the stack. Each branch supplies the operands that its
/// label needs, so the code is always valid.
fn arbitrary_i32_expression() -> impl Strategy<Value = InstructionList> {
    let leaf = prop_oneof![8 => (0..5).prop_map(I32Const), 1 => any::<i32>().prop_map(I32Const), 3 => Just(LocalGet(0)),
        1 => (0..3u32).prop_map(Call), 1 => Just(MemorySize(0))];
    leaf.prop_map(|one| vec![one])
        .prop_recursive(6, 60, 3, |inner| {
            (0..14, inner.clone(), inner.clone(), inner).prop_map(|(kind, a, b, c)| {
                let parts: &[&[Instruction]] = match kind {
                    0 => &[&a, &b, &[I32Add, LocalTee(0)]],
                    1 => &[&a, &b, &[I32DivU]],
                    2 => &[&a, &[If(I32_BLOCK_TYPE)], &b, &[Else], &c, &[End]],
                    3 => &[
                        &[Loop(I32_BLOCK_TYPE)],
                        &a,
                        &b,
                        &[I32Eq, BrIf(0)],
                        &c,
                        &[End],
                    ],
                    4 => &[&[Block(I32_BLOCK_TYPE)], &a, &b, &[BrIf(1), End]],
                    5 => &[&a, &[Return]],
                    6 => &[&a, &[MemoryGrow(0)]],
                    7 => &[&a, &b, &c, &[MemoryFill(0), LocalGet(0)]],
                    8 => &[
                        &a,
                        &b,
                        &c,
                        &[
                            MemoryCopy {
                                src_mem: 0,
                                dst_mem: 0,
                            },
                            LocalGet(0),
                        ],
                    ],
                    9 => &[&a, &[I32Load8U(WORD_MEM_ARG)]],
                    10 => &[&a, &b, &[I32Store(WORD_MEM_ARG)], &c],
                    11 => &[&a, &b, &[BrTable(vec![0].into(), 0)]],
                    12 => &[&a, &b, &c, &[Select]],
                    _ => &[&a, &b, &[I32Sub]],
                };
                parts.concat()
            })
        })
}

fn arbitrary_wasm_module() -> impl Strategy<Value = Vec<u8>> {
    [
        arbitrary_i32_expression(),
        arbitrary_i32_expression(),
        arbitrary_i32_expression(),
    ]
    .prop_map(|functions| build_wasm_module(&functions))
}

#[test]
fn loops_recursion_and_memory_stop_at_exact_counts() {
    let stopped = |code: InstructionList| {
        Some(run_tally_method(&build_wasm_module(&[code])))
            .filter(|run| run.result.is_err())
            .map(|run| run.steps)
    };

    // The method costs 37 steps and has a frame of size 19. Entering a function costs 33 steps,
    // plus its instructions.
    assert_eq!(
        stopped(vec![Loop(I32_BLOCK_TYPE), Br(0), End]),
        Some(37 + 35 + 15_993 * 10)
    );
    assert_eq!(
        stopped(vec![Call(0)]),
        Some(37 + ((16_384 - 19) / 18 + 1) * 35)
    );

    assert_eq!(stopped(vec![I32Const(9), MemoryGrow(0)]), None);
    assert_eq!(
        stopped(vec![I32Const(63), MemoryGrow(0)]),
        Some(37 + 67 + 63 * 16_384)
    );
    for pages in [64, -1] {
        assert_eq!(stopped(vec![I32Const(pages), MemoryGrow(0)]), Some(37 + 67));
    }

    let fill = vec![
        I32Const(0),
        I32Const(0),
        I32Const(-1),
        MemoryFill(0),
        I32Const(0),
    ];
    assert_eq!(stopped(fill), Some(37 + 70 + (1 << 29) - 1));
}

#[test]
fn every_exit_of_a_function_releases_its_frame() {
    let repeat = vec![
        Loop(I32_BLOCK_TYPE),
        Call(1),
        LocalGet(0),
        I32Add,
        LocalTee(0),
        I32Const(2000),
        I32LtU,
        BrIf(0),
        LocalGet(0),
        End,
    ];

    for exit in [
        vec![],
        vec![Return],
        vec![Br(0)],
        vec![I32Const(0), BrTable(vec![].into(), 0)],
    ] {
        assert_eq!(
            run_tally_method(&build_wasm_module(&[
                repeat.clone(),
                [vec![I32Const(1)], exit].concat()
            ]))
            .result,
            Ok(())
        );
    }
}

#[test]
fn unsupported_code_and_counter_access_are_rejected() {
    for code in [
        vec![F32Const(1.0), I32ReinterpretF32],
        vec![Unreachable, I32TruncF64S],
        vec![I32Const(0), I32x4Splat, I32x4ExtractLane(0)],
        vec![ReturnCall(0)],
        vec![I32Const(0), I32AtomicLoad8U(WORD_MEM_ARG)],
        vec![RefNull(wasm::HeapType::FUNC), RefIsNull],
        vec![I64Const(1 << 40), GlobalSet(0), I32Const(0)],
        vec![I32Const(0), Br(1)],
        vec![I32Const(0), End, Nop],
        [vec![I32Const(0); 65], vec![Return]].concat(),
        [vec![Nop; MAX_CODE], vec![I32Const(0)]].concat(),
    ] {
        assert!(
            instrument(&build_wasm_module(std::slice::from_ref(&code))).is_err(),
            "{:?}",
            &code[..1]
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1500))]

    #[test]
    fn a_mutated_module_is_rejected_or_runs_alike_cached_and_compiled(
        mut code in prop_oneof![3 => arbitrary_wasm_module(), 1 => Just(VOTE_CONTRACT_CODE.to_vec())],
        changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..3),
    ) {
        changes.iter().for_each(|(at, byte)| *at.get_mut(&mut code) = *byte);
        if changes.is_empty() || instrument(&code).is_ok() {
            let compiled = Program::compile(&code).unwrap().run(Some("tally"), &mut WorkLimitedHost(0));
            prop_assert_eq!([run_tally_method(&code), run_tally_method(&code)], [compiled; 2]);
        }
    }
}

#[test]
#[ignore = "test-all: needs Node.js"]
fn node_counts_the_same_steps_and_the_counters_change_no_result() {
    let mut runner = TestRunner::deterministic();
    let mut all = Vec::from_iter((0..1500).map(|_| {
        arbitrary_wasm_module()
            .new_tree(&mut runner)
            .unwrap()
            .current()
    }));
    all.push(VOTE_CONTRACT_CODE.into());
    let modules = Vec::from_iter(
        all.iter()
            .map(|code| [code.clone(), instrument(code).unwrap().code]),
    );

    let script = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../client/contracts/test/count.mjs"
    );
    let mut node = Command::new("node")
        .arg(script)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let request =
        json!({ "limit": WORK_LIMIT * 8, "input": SAMPLE_BALLOTS_INPUT, "modules": modules });
    serde_json::to_writer(
        std::io::BufWriter::new(node.stdin.take().unwrap()),
        &request,
    )
    .unwrap();
    let counted: Value = serde_json::from_slice(&node.wait_with_output().unwrap().stdout).unwrap();

    let own = Vec::from_iter(all.iter().map(|code| run_tally_method(code)));
    for (index, run) in own.iter().enumerate() {
        assert_eq!(
            counted[index],
            json!([run.result.is_ok(), run.steps]),
            "{:?}",
            all[index]
        );
    }
    assert!(own.iter().filter(|run| run.result.is_ok()).count() > 100 && own[1500].result.is_ok());
    assert!(own.iter().filter(|run| run.steps > WORK_LIMIT * 8).count() > 20);
}

/// Returns a module whose method `run` has these instructions, and that has a table.
fn module_with_table(instructions: &[u8]) -> Vec<u8> {
    let sections: [(u8, &[u8]); 5] = [
        (1, &[1, 0x60, 0, 0]),
        (3, &[1, 0]),
        (4, &[1, 0x70, 0, 1]),
        (5, &[1, 0, 1]),
        (7, b"\x01\x03run\0\0"),
    ];
    let mut module = wasm::Module::new();
    for (id, data) in sections {
        module.section(&wasm::RawSection { id, data });
    }

    let mut body = wasm::Function::new([]);
    body.raw(instructions.iter().copied()).instruction(&End);
    module.section(wasm::CodeSection::new().function(&body));
    module.finish()
}

#[test]
fn padding_admits_no_other_reference_types_and_rejections_are_explained() {
    let rejection = |instructions: &[u8], encodings| {
        let code = module_with_table(instructions);
        let error = Program::load_with(&code, encodings).err()?;
        Some(explain_rejection(&code, encodings, &error))
    };

    // The second load must not find the first in the cache.
    let padded_call = [0x41, 0, 0x11, 0, 0x80, 0x80, 0x80, 0x80, 0];
    assert_eq!(rejection(&padded_call, Encodings::Padded), None);
    assert!(
        rejection(&padded_call, Encodings::Short)
            .unwrap()
            .contains("needs protocol 5")
    );
    assert!(rejection(&[0x41, 0, 0x11, 0, 1], Encodings::Padded).is_some());

    for (instructions, expected) in [
        (
            &[0x41, 0, 0x25, 0, 0x1a][..],
            "reference types; compile with clang's -mno-reference-types",
        ),
        (&[0xfc, 16, 0, 0x1a], "reference types"),
        (&[0xd0, 0x70, 0x1a], "reference types"),
        (&[0x43, 0, 0, 0, 0, 0x1a], "floats"),
        (
            &[0x41, 0, 0xfd, 15, 0x1a],
            "SIMD; compile with clang's -mno-simd128",
        ),
        (&[0x12, 0], "tail calls"),
        (&[0xfe, 3, 0], "atomics"),
    ] {
        let why = rejection(instructions, Encodings::Padded).unwrap();
        assert!(
            why.starts_with(&format!("the function \"run\" uses {expected}")),
            "{why}"
        );
    }
}
