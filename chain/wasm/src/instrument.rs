//! Validates a module, and rewrites it with counters.
//!
//! The injected globals come after the module's own. The original module is validated without them,
//! so its code cannot access them.

use std::collections::BTreeMap;

use wasm_encoder::{
    BlockType, ConstExpr, Encode, ExportKind, GlobalType, Module, RawSection, SectionId,
};
use wasmparser::{
    ElementItems, ExternalKind, FuncType, Parser, Payload, TypeRef, ValType, ValidPayload,
    Validator, WasmFeatures,
};

use crate::counters::MeteringCounters;
use crate::host::Function;
use crate::limits::{
    InvalidCode, MAX_CODE, MAX_MEMORY_PAGES, STEPS_PER_MEMORY_PAGE, STEPS_PER_WORK_UNIT,
    check_count_limit, is_method,
};

/// The exports that instrumenting adds. No method can have these names.
pub(crate) const STEP_COUNTER_EXPORT_NAME: &str = "host.steps";
pub(crate) const MEMORY_EXPORT_NAME: &str = "host.memory";
pub(crate) const START_FUNCTION_EXPORT_NAME: &str = "host.start";

const ALLOWED_WASM_FEATURES: WasmFeatures = WasmFeatures::MUTABLE_GLOBAL
    .union(WasmFeatures::SIGN_EXTENSION)
    .union(WasmFeatures::BULK_MEMORY);
const MAX_INSTRUMENTED_CODE_BYTES: u64 = 96 << 10;
/// Work charged for loading a module: a base cost, a cost per byte of instrumented code, and a cost
/// per declared item.
const BASE_LOAD_WORK: u64 = 1024;
const LOAD_WORK_PER_CODE_BYTE: u64 = 3;
const LOAD_WORK_PER_SECTION_ITEM: u64 = 32;

/// The encodings of instructions that a module may use. Internal and unstable.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Encodings {
    /// The table index of `call_indirect` is one zero byte, as in WebAssembly 1.0.
    Short,
    /// That index can be padded to five bytes, as LLVM does by default from version 19.
    Padded,
}

/// A validated WebAssembly module, rewritten with instructions that meter its steps, stack and
/// memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Instrumented {
    /// The rewritten module.
    pub code: Vec<u8>,
    /// The exported functions.
    pub methods: Vec<String>,
    /// The imported functions, in order.
    pub imports: Vec<Function>,
    /// The cost of compiling and instantiating the module, in the ledger's unit of computation
    /// ("work").
    pub load_work: u64,
}

/// The items of a section that is rewritten.
#[derive(Default)]
struct SectionItems {
    count: u32,
    bytes: Vec<u8>,
}

impl SectionItems {
    /// Counts one more item, and returns the buffer to encode it into.
    fn begin_item(&mut self) -> &mut Vec<u8> {
        self.count += 1;
        &mut self.bytes
    }

    fn push_export(&mut self, name: &str, kind: ExportKind, index: u32) {
        name.encode(self.begin_item());
        kind.encode(&mut self.bytes);
        index.encode(&mut self.bytes);
    }

    fn into_section_bytes(self) -> Vec<u8> {
        let mut all = Vec::new();
        self.count.encode(&mut all);
        [all, self.bytes].concat()
    }
}

#[derive(Default)]
struct ModuleRewriter {
    output: Instrumented,
    types: Vec<FuncType>,
    /// The index of each function's type.
    functions: Vec<u32>,
    max_pages: Option<u64>,
    globals: SectionItems,
    exports: SectionItems,
    bodies: SectionItems,
}

impl ModuleRewriter {
    /// Rejects a section that declares too many items, before the validator spends time on them.
    /// Also adds the items to the module's loading cost.
    fn check_item_count(&mut self, payload: &Payload<'_>) -> Result<(), InvalidCode> {
        let (count, max, what) = match payload {
            Payload::TypeSection(all) => {
                for kind in all.clone().into_iter_err_on_gc_types().take(128) {
                    self.types.push(kind?);
                }
                self.types.iter().try_for_each(|kind| {
                    check_count_limit(kind.params().len(), 16, "parameters in a function")
                })?;
                (all.count(), 128, "types")
            }
            Payload::ImportSection(all) => (all.count(), 32, "imports"),
            Payload::FunctionSection(all) => (all.count(), 512, "functions"),
            Payload::GlobalSection(all) => (all.count(), 128, "globals"),
            Payload::ExportSection(all) => (all.count(), 32, "exports"),
            Payload::ElementSection(all) => (all.count(), 1, "element segment"),
            Payload::DataSection(all) => (all.count(), 1024, "data segments"),
            _ => return Ok(()),
        };

        self.output.load_work += LOAD_WORK_PER_SECTION_ITEM * u64::from(count);
        check_count_limit(count, max, what)
    }

    /// Reads a section that has passed validation.
    fn read_section(&mut self, code: &[u8], payload: Payload<'_>) -> Result<(), InvalidCode> {
        match payload {
            Payload::ImportSection(all) => {
                let expected = FuncType::new([ValType::I32; 2], [ValType::I32]);
                for import in all {
                    let import = import?;
                    match (import.module, Function::from_name(import.name), import.ty) {
                        ("host", Some(function), TypeRef::Func(kind))
                            if self.types[kind as usize] == expected =>
                        {
                            self.output.imports.push(function);
                            self.functions.push(kind);
                        }
                        _ => {
                            return Err(InvalidCode::Import(format!(
                                "{:.32}.{:.32}",
                                import.module, import.name
                            )));
                        }
                    }
                }
            }
            Payload::FunctionSection(all) => self.functions.extend(all.into_iter().flatten()),
            Payload::TableSection(all) => {
                all.into_iter().try_for_each(|table| {
                    check_count_limit(table?.ty.initial, 512, "table entries")
                })?;
            }
            Payload::ElementSection(all) => {
                all.into_iter()
                    .try_for_each(|element| match element?.items {
                        ElementItems::Functions(items) => {
                            check_count_limit(items.count(), 512, "table entries")
                        }
                        ElementItems::Expressions(..) => {
                            Err(InvalidCode::Unsupported("element expressions"))
                        }
                    })?
            }
            Payload::MemorySection(all) => {
                for memory in all.into_iter().flatten() {
                    check_count_limit(memory.initial, MAX_MEMORY_PAGES, "pages of memory")?;
                    self.max_pages = Some(
                        memory
                            .maximum
                            .unwrap_or(MAX_MEMORY_PAGES)
                            .min(MAX_MEMORY_PAGES),
                    );
                    self.output.load_work +=
                        memory.initial * STEPS_PER_MEMORY_PAGE / STEPS_PER_WORK_UNIT;
                }
            }
            Payload::GlobalSection(all) => {
                self.globals = SectionItems {
                    count: all.count(),
                    bytes: code[all.original_position()..all.range().end].into(),
                };
            }
            Payload::ExportSection(all) => {
                for export in all
                    .into_iter()
                    .flatten()
                    .filter(|export| export.kind == ExternalKind::Func)
                {
                    let kind = &self.types[self.functions[export.index as usize] as usize];
                    if !is_method(export.name) || *kind != FuncType::new([], []) {
                        return Err(InvalidCode::Method(format!("{:.64}", export.name)));
                    }

                    self.exports
                        .push_export(export.name, ExportKind::Func, export.index);
                    self.output.methods.push(export.name.into());
                }
            }
            // Export the start function, so that the host can call it after setting the step
            // counter.
            Payload::StartSection { func, .. } => {
                self.exports
                    .push_export(START_FUNCTION_EXPORT_NAME, ExportKind::Func, func)
            }
            _ => {}
        }

        Ok(())
    }

    fn metering_counters(&self) -> Result<MeteringCounters, InvalidCode> {
        let first = self.globals.count;
        let max_pages = self.max_pages.ok_or(InvalidCode::NoMemory)?;
        Ok(MeteringCounters {
            steps: first,
            stack: first + 1,
            operand: first + 2,
            max_pages,
        })
    }

    fn finish(mut self, mut sections: BTreeMap<u8, Vec<u8>>) -> Result<Instrumented, InvalidCode> {
        use wasm_encoder::ValType::{I32, I64};
        self.exports.push_export(
            STEP_COUNTER_EXPORT_NAME,
            ExportKind::Global,
            self.metering_counters()?.steps,
        );
        self.exports
            .push_export(MEMORY_EXPORT_NAME, ExportKind::Memory, 0);

        for val_type in [I64, I32, I32] {
            let zero = if val_type == I64 {
                ConstExpr::i64_const(0)
            } else {
                ConstExpr::i32_const(0)
            };
            GlobalType {
                val_type,
                mutable: true,
                shared: false,
            }
            .encode(self.globals.begin_item());
            zero.encode(&mut self.globals.bytes);
        }

        for id in [SectionId::Custom, SectionId::Start, SectionId::DataCount] {
            sections.remove(&id.into());
        }
        sections.insert(SectionId::Global.into(), self.globals.into_section_bytes());
        sections.insert(SectionId::Export.into(), self.exports.into_section_bytes());
        self.output.load_work +=
            BASE_LOAD_WORK + LOAD_WORK_PER_CODE_BYTE * self.bodies.bytes.len() as u64;
        sections.insert(SectionId::Code.into(), self.bodies.into_section_bytes());

        let mut module = Module::new();
        for (id, data) in &sections {
            module.section(&RawSection { id: *id, data });
        }
        Ok(Instrumented {
            code: module.finish(),
            ..self.output
        })
    }
}

/// Validates a module, and injects the counters.
///
/// # Errors
///
/// Returns [`InvalidCode`] if the module is malformed, exceeds a limit, or uses floats or another unsupported feature.
pub fn instrument(code: &[u8]) -> Result<Instrumented, InvalidCode> {
    instrument_with(code, Encodings::Short)
}

/// Like [`instrument`], with a choice of encodings. Internal and unstable.
#[doc(hidden)]
pub fn instrument_with(code: &[u8], encodings: Encodings) -> Result<Instrumented, InvalidCode> {
    check_count_limit(code.len(), MAX_CODE as u64, "bytes")?;
    if !Parser::is_core_wasm(code) {
        return Err(InvalidCode::NotWasm);
    }

    let mut validator = Validator::new_with_features(ALLOWED_WASM_FEATURES);
    let mut parser = Parser::new(0);
    // The padded index came with reference types. Only the parser knows of them, so the validator
    // still rejects their types, their instructions and a second table.
    parser.set_features(match encodings {
        Encodings::Short => ALLOWED_WASM_FEATURES,
        Encodings::Padded => ALLOWED_WASM_FEATURES | WasmFeatures::REFERENCE_TYPES,
    });
    let mut rewriter = ModuleRewriter::default();
    let mut sections = BTreeMap::new();

    for payload in parser.parse_all(code) {
        let payload = payload?;
        rewriter.check_item_count(&payload)?;
        if let ValidPayload::Func(function, body) = validator.payload(&payload)? {
            let result = match rewriter.types[function.ty as usize].results() {
                [] => BlockType::Empty,
                [ValType::I32] => BlockType::Result(wasm_encoder::ValType::I32),
                _ => BlockType::Result(wasm_encoder::ValType::I64),
            };
            let function = function.into_validator(Default::default());
            let frame = rewriter.metering_counters()?.instrument_function(
                code,
                &body,
                function,
                result,
                rewriter.bodies.begin_item(),
            )?;
            rewriter.output.load_work += u64::from(frame);
            check_count_limit(
                rewriter.bodies.bytes.len(),
                MAX_INSTRUMENTED_CODE_BYTES,
                "bytes of code with its counters",
            )?;
        }

        sections.extend(
            payload
                .as_section()
                .and_then(|(id, range)| Some((id, code.get(range)?.to_vec()))),
        );
        rewriter.read_section(code, payload)?;
    }

    rewriter.finish(sections)
}
