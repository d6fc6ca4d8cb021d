//! Injects metering instructions (the step, stack and memory counters) into one function.
//!
//! An instruction can run a second time only after a call or a branch back to a loop. It is
//! therefore enough to charge in two places: on entry to a function, for all its instructions
//! outside loops, and at the start of each loop iteration, for the loop's instructions.
//! Instructions that a branch skips are charged too. In return, metering adds very little code.

use wasm_encoder::{BlockType, Encode, InstructionSink};
use wasmparser::{FuncValidator, FunctionBody, Operator, ValidatorResources};

use crate::limits::{
    FRAME_OVERHEAD, InvalidCode, MAX_LOCALS, MAX_STACK_SLOTS, STEPS_PER_MEMORY_PAGE,
    check_count_limit,
};

/// Steps charged for the injected metering code itself: once on entry to a function, and once in
/// each loop iteration. A step is the cost of one simple instruction.
const FUNCTION_ENTRY_STEP_COST: u64 = 32;
const LOOP_ITERATION_STEP_COST: u64 = 8;

/// The indexes of the injected globals, and the module's memory limit.
#[derive(Clone, Copy)]
pub(crate) struct MeteringCounters {
    /// The global that holds the remaining steps.
    pub(crate) steps: u32,
    /// The global that holds the total size of the active stack frames.
    pub(crate) stack: u32,
    /// A scratch global that holds an operand while its cost is charged.
    pub(crate) operand: u32,
    pub(crate) max_pages: u64,
}

/// Instructions to insert at an offset.
enum MeteringInjection {
    /// Charges the steps of the code region with this index. A region is the body of the function
    /// or of one loop, without the loops nested in it.
    Charge(usize),
    /// Charges a `memory.copy` or `memory.fill` by its length.
    Bulk,
    /// Checks the memory limit and charges a `memory.grow`.
    Grow,
    /// Releases the function's stack frame.
    Leave,
}

fn step_cost_of(operator: &Operator<'_>) -> Result<u64, InvalidCode> {
    use Operator::*;
    Ok(match operator {
        MemoryInit { .. }
        | DataDrop { .. }
        | TableInit { .. }
        | TableCopy { .. }
        | ElemDrop { .. } => {
            return Err(InvalidCode::Unsupported(
                "passive segments or table instructions",
            ));
        }
        MemoryGrow { .. } | MemoryCopy { .. } | MemoryFill { .. } => 32,
        CallIndirect { .. } => 16,
        I32DivS
        | I32DivU
        | I32RemS
        | I32RemU
        | I64DivS
        | I64DivU
        | I64RemS
        | I64RemU
        | BrTable { .. } => 4,
        // Memory loads cost extra, because they can miss the processor's cache.
        I32Load { .. }
        | I32Load8S { .. }
        | I32Load8U { .. }
        | I32Load16S { .. }
        | I32Load16U { .. }
        | I64Load { .. }
        | I64Load8S { .. }
        | I64Load8U { .. }
        | I64Load16S { .. }
        | I64Load16U { .. }
        | I64Load32S { .. }
        | I64Load32U { .. } => 4,
        _ => 1,
    })
}

fn emit_conditional_trap(code: &mut InstructionSink<'_>) {
    code.if_(BlockType::Empty).unreachable().end();
}

impl MeteringCounters {
    /// Emits code that pops a cost and the remaining steps, stores their difference in the step
    /// counter, and traps if it is negative.
    fn emit_step_deduction(self, code: &mut InstructionSink<'_>) {
        emit_conditional_trap(
            code.i64_sub()
                .global_set(self.steps)
                .global_get(self.steps)
                .i64_const(0)
                .i64_lt_s(),
        );
    }

    fn emit_step_charge(self, code: &mut InstructionSink<'_>, steps: u64) {
        self.emit_step_deduction(code.global_get(self.steps).i64_const(steps as i64));
    }

    fn emit_stack_counter_change(self, code: &mut InstructionSink<'_>, by: i32) {
        code.global_get(self.stack)
            .i32_const(by)
            .i32_add()
            .global_set(self.stack);
    }

    /// Emits code that charges one step per 8 bytes of the length operand, and leaves the operand
    /// on the stack.
    fn emit_charge_by_byte_length(self, code: &mut InstructionSink<'_>) {
        code.global_set(self.operand).global_get(self.operand);
        self.emit_step_deduction(
            code.global_get(self.steps)
                .global_get(self.operand)
                .i64_extend_i32_u()
                .i64_const(3)
                .i64_shr_u(),
        );
    }

    /// Emits code that charges for the pages of a `memory.grow`. The code traps above the memory
    /// limit, so that a contract never sees an allocation fail.
    fn emit_memory_grow_charge(self, code: &mut InstructionSink<'_>) {
        code.global_set(self.operand).global_get(self.operand);
        emit_conditional_trap(
            code.global_get(self.operand)
                .i32_const(self.max_pages as i32)
                .memory_size(0)
                .i32_sub()
                .i32_gt_u(),
        );

        code.global_get(self.steps)
            .global_get(self.operand)
            .i64_extend_i32_u();
        self.emit_step_deduction(code.i64_const(STEPS_PER_MEMORY_PAGE as i64).i64_mul());
    }

    /// Validates a function of `module`, and appends it to `out` with its counters. Returns the size of its frame.
    pub(crate) fn instrument_function(
        self,
        module: &[u8],
        body: &FunctionBody<'_>,
        mut validator: FuncValidator<ValidatorResources>,
        result: BlockType,
        out: &mut Vec<u8>,
    ) -> Result<u32, InvalidCode> {
        for group in body.get_locals_reader()? {
            let (count, kind) = group?;
            check_count_limit(
                count.saturating_add(validator.len_locals()),
                MAX_LOCALS,
                "locals in a function",
            )?;
            validator.define_locals(body.range().start, count, kind)?;
        }

        let mut reader = body.get_operators_reader()?;
        let mut copied = reader.original_position();
        // `regions` holds the step cost of the function body (index 0) and of each loop body.
        // `open` holds, for each block that has not ended yet, the index of the region that pays
        // for it.
        let mut regions = vec![FUNCTION_ENTRY_STEP_COST + u64::from(validator.len_locals())];
        let mut open = Vec::new();
        let mut edits = Vec::new();
        let mut height = 0;

        while !reader.eof() {
            let (operator, offset) = reader.read_with_offset()?;
            // Reject float conversions by opcode, because the validator accepts some of them in
            // unreachable code.
            if matches!(module[offset], 0xa8..=0xab | 0xae..=0xbf) {
                return Err(InvalidCode::Unsupported("floats"));
            }
            validator.op(offset, &operator)?;
            height = height.max(validator.operand_stack_height());
            check_count_limit(height, 64, "operands on the stack")?;
            check_count_limit(open.len(), 128, "nested blocks")?;

            let region = open.last().copied().unwrap_or(0);
            regions[region] += step_cost_of(&operator)?;
            match operator {
                Operator::Block { .. } | Operator::If { .. } => open.push(region),
                Operator::Loop { .. } => {
                    edits.push((
                        reader.original_position(),
                        MeteringInjection::Charge(regions.len()),
                    ));
                    open.push(regions.len());
                    regions.push(LOOP_ITERATION_STEP_COST);
                }
                Operator::End => drop(open.pop()),
                Operator::Return => edits.push((offset, MeteringInjection::Leave)),
                Operator::MemoryCopy { .. } | Operator::MemoryFill { .. } => {
                    edits.push((offset, MeteringInjection::Bulk))
                }
                Operator::MemoryGrow { .. } => edits.push((offset, MeteringInjection::Grow)),
                _ => {}
            }
        }

        validator.finish(reader.original_position())?;
        edits.push((body.range().end, MeteringInjection::Leave));

        let frame = FRAME_OVERHEAD + validator.len_locals() + height;
        let mut bytes = module[body.range().start..copied].to_vec();
        let code = &mut InstructionSink::new(&mut bytes);
        self.emit_step_charge(code, regions[0]);
        self.emit_stack_counter_change(code, frame as i32);
        emit_conditional_trap(
            code.global_get(self.stack)
                .i32_const(MAX_STACK_SLOTS as i32)
                .i32_gt_u(),
        );
        // Wrap the body in a block, which the function's original `end` closes. A branch out of the
        // body then lands after this block, on the injected code that releases the stack frame.
        code.block(result);

        for (offset, edit) in edits {
            bytes.extend(&module[copied..offset]);
            copied = offset;
            let code = &mut InstructionSink::new(&mut bytes);
            match edit {
                MeteringInjection::Charge(region) => self.emit_step_charge(code, regions[region]),
                MeteringInjection::Bulk => self.emit_charge_by_byte_length(code),
                MeteringInjection::Grow => self.emit_memory_grow_charge(code),
                MeteringInjection::Leave => self.emit_stack_counter_change(code, -(frame as i32)),
            }
        }

        InstructionSink::new(&mut bytes).end();
        bytes.encode(out);
        Ok(frame)
    }
}
