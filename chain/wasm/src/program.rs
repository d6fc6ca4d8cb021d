//! Compiles an instrumented module, and runs its methods. Each call has a new instance.

use std::collections::BTreeMap;
use std::panic::catch_unwind;
use std::sync::{Arc, Mutex, PoisonError};

use wasmi::errors::{MemoryError, TableError};
use wasmi::{
    AsContextMut, Caller, CompilationMode, Config, Engine, Error, Extern, Func, Global, Instance,
    Memory, Module, ResourceLimiter, Store, TrapCode, Val,
};
use wasmi_core::LimiterError;

use crate::host::{Function, Host, Stop};
use crate::instrument::{
    Encodings, Instrumented, MEMORY_EXPORT_NAME, START_FUNCTION_EXPORT_NAME,
    STEP_COUNTER_EXPORT_NAME, instrument_with,
};
use crate::limits::{FRAME_OVERHEAD, InvalidCode, MAX_STACK_SLOTS, STEPS_PER_WORK_UNIT};

/// Base work charged for calling a host function. Each byte of its request and response costs one
/// more unit.
const BASE_WORK_PER_HOST_CALL: u64 = 64;
const MAX_HOST_REQUEST_BYTES: usize = 2048;
const MAX_CACHED_PROGRAMS: usize = 128;

/// A compiled module.
pub struct Program {
    /// The module's interface and cost.
    pub instrumented: Instrumented,
    module: Module,
}

/// The outcome of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Run {
    /// Whether the method returned. Traps are not distinguished, because engines name them
    /// differently.
    pub result: Result<(), Stop>,
    /// The number of metered steps that the call was charged for.
    pub steps: u64,
}

/// Aborts the process, as any failed allocation does. Failing only the call would make this
/// validator diverge from the others.
fn abort_out_of_memory() -> ! {
    std::alloc::handle_alloc_error(std::alloc::Layout::new::<[u8; 1 << 16]>())
}

/// Observes failed allocations. The injected counters enforce the limits.
struct AllocationObserver;

impl ResourceLimiter for AllocationObserver {
    fn memory_growing(
        &mut self,
        _: usize,
        _: usize,
        _: Option<usize>,
    ) -> Result<bool, LimiterError> {
        Ok(true)
    }

    fn table_growing(
        &mut self,
        _: usize,
        _: usize,
        _: Option<usize>,
    ) -> Result<bool, LimiterError> {
        Ok(true)
    }

    fn memory_grow_failed(&mut self, error: &MemoryError) -> Result<(), LimiterError> {
        if matches!(error, MemoryError::OutOfSystemMemory) {
            abort_out_of_memory()
        } else {
            Ok(())
        }
    }

    fn table_grow_failed(&mut self, error: &TableError) -> Result<(), LimiterError> {
        if matches!(error, TableError::OutOfSystemMemory) {
            abort_out_of_memory()
        } else {
            Ok(())
        }
    }

    fn instances(&self) -> usize {
        1
    }

    fn tables(&self) -> usize {
        1
    }

    fn memories(&self) -> usize {
        1
    }
}

/// The host's state during one call of a contract.
struct ContractCallState<'a> {
    host: &'a mut dyn Host,
    /// The step counter and the memory. `None` until the module is instantiated.
    exports: Option<(Global, Memory)>,
    /// The number of steps that the host last granted to the contract, by setting its step counter.
    granted: i64,
    steps: u64,
    response: String,
    allocations: AllocationObserver,
}

/// Charges the host for `work` and for the steps used since the previous call, then resets the step
/// counter to the remaining budget.
fn charge_and_refill_step_counter<'a>(
    mut store: impl AsContextMut<Data = ContractCallState<'a>>,
    work: u64,
) -> Result<(), Stop> {
    let mut store = store.as_context_mut();
    let (counter, _) = store.data().exports.ok_or(Stop)?;
    let left = counter.get(&store).i64().ok_or(Stop)?;
    let session = store.data_mut();
    let steps = std::mem::replace(&mut session.granted, left).abs_diff(left);
    session.steps += steps;

    let granted = session
        .host
        .charge(steps.div_ceil(STEPS_PER_WORK_UNIT) + work)?
        .min(u32::MAX.into())
        * STEPS_PER_WORK_UNIT;
    session.granted = granted as i64;
    counter
        .set(store, Val::I64(granted as i64))
        .map_err(|_| Stop)
}

/// Serves a host function, and returns the length of the response.
fn call_host(
    mut caller: Caller<'_, ContractCallState<'_>>,
    function: Function,
    start: u32,
    length: u32,
) -> Result<u32, Stop> {
    charge_and_refill_step_counter(&mut caller, BASE_WORK_PER_HOST_CALL)?;

    let (_, memory) = caller.data().exports.ok_or(Stop)?;
    let (memory, session) = memory.data_and_store_mut(&mut caller);
    let buffer = memory
        .get_mut(start as usize..)
        .and_then(|rest| rest.get_mut(..length as usize))
        .ok_or(Stop)?;

    if function == Function::Response {
        // The contract pays for the response's bytes only once. Clear the response as it is copied,
        // so that the contract cannot copy it again for free.
        buffer.copy_from_slice(
            std::mem::take(&mut session.response)
                .as_bytes()
                .get(..buffer.len())
                .ok_or(Stop)?,
        );
        return Ok(0);
    }

    let request = Some(buffer)
        .filter(|bytes| bytes.len() <= MAX_HOST_REQUEST_BYTES)
        .and_then(|bytes| str::from_utf8(bytes).ok());
    let fields = Vec::from_iter(request.ok_or(Stop)?.split('\0'));
    if fields.iter().any(|field| field.contains(char::is_control)) {
        return Err(Stop);
    }

    session.response = session.host.call(function, &fields)?;
    let response_length = session.response.len() as u32;
    charge_and_refill_step_counter(caller, u64::from(length) + u64::from(response_length))
        .map(|()| response_length)
}

fn host_function_closure(
    function: Function,
) -> impl Fn(Caller<'_, ContractCallState<'_>>, u32, u32) -> Result<u32, Error> {
    move |caller, start, length| {
        call_host(caller, function, start, length)
            .map_err(|Stop| TrapCode::UnreachableCodeReached.into())
    }
}

impl Program {
    /// Compiles a module, or returns it from a cache. The caller charges [`Instrumented::load_work`] either way.
    ///
    /// # Errors
    ///
    /// As [`crate::instrument()`].
    pub fn load(code: &[u8]) -> Result<Arc<Self>, InvalidCode> {
        Self::load_with(code, Encodings::Short)
    }

    /// Like [`Self::load`], with a choice of encodings. Internal and unstable.
    #[doc(hidden)]
    pub fn load_with(code: &[u8], encodings: Encodings) -> Result<Arc<Self>, InvalidCode> {
        type Cache = BTreeMap<([u8; 32], Encodings), Arc<Program>>;
        static CACHE: Mutex<Cache> = Mutex::new(BTreeMap::new());
        let cache = || CACHE.lock().unwrap_or_else(PoisonError::into_inner);
        let hash = (blake3::hash(code).into(), encodings);
        if let Some(known) = cache().get(&hash) {
            return Ok(known.clone());
        }

        // Treat a panic during compilation as invalid code. Otherwise a contract that triggers a
        // parser bug would stop every validator.
        let compiled = catch_unwind(|| Self::compile_with(code, encodings));
        let program = Arc::new(
            compiled
                .map_err(|_| InvalidCode::Unsupported("code on which the compiler fails"))??,
        );

        let mut cache = cache();
        if cache.len() == MAX_CACHED_PROGRAMS {
            // Evict the module with the next higher hash, wrapping around. Hashes are uniformly
            // distributed, so this amounts to random eviction.
            let evicted = cache
                .range(hash..)
                .chain(&*cache)
                .map(|(hash, _)| *hash)
                .next();
            cache.retain(|hash, _| Some(*hash) != evicted);
        }
        cache.insert(hash, program.clone());
        Ok(program)
    }

    /// Like [`Self::load`], without the cache.
    ///
    /// # Errors
    ///
    /// As [`crate::instrument()`].
    pub fn compile(code: &[u8]) -> Result<Self, InvalidCode> {
        Self::compile_with(code, Encodings::Short)
    }

    fn compile_with(code: &[u8], encodings: Encodings) -> Result<Self, InvalidCode> {
        let instrumented = instrument_with(code, encodings)?;

        let mut config = Config::default();
        // Set the interpreter's own stack limits so high that the injected stack counter always
        // traps first.
        config
            .set_max_recursion_depth(2 * (MAX_STACK_SLOTS / FRAME_OVERHEAD) as usize)
            .set_max_stack_height(256 * MAX_STACK_SLOTS as usize);

        // Give each module its own interpreter engine, because an engine never frees the code that
        // it has compiled.
        let engine = Engine::new(config.compilation_mode(CompilationMode::Eager));
        let module = Module::new(&engine, &instrumented.code)
            .map_err(|why| InvalidCode::Malformed(why.to_string()))?;

        Ok(Self {
            instrumented,
            module,
        })
    }

    /// Runs the module's start function, and then `method`, if there is one.
    pub fn run(&self, method: Option<&str>, host: &mut dyn Host) -> Run {
        let session = ContractCallState {
            host,
            exports: None,
            granted: 0,
            steps: 0,
            response: String::new(),
            allocations: AllocationObserver,
        };
        let mut store = Store::new(self.module.engine(), session);
        store.limiter(|session| &mut session.allocations);

        let result = self
            .instantiate_and_run(&mut store, method)
            .and(charge_and_refill_step_counter(&mut store, 0));
        Run {
            result,
            steps: store.data().steps,
        }
    }

    fn instantiate_and_run(
        &self,
        store: &mut Store<ContractCallState<'_>>,
        method: Option<&str>,
    ) -> Result<(), Stop> {
        let stopped = |error: Error| match error.as_trap_code() {
            Some(TrapCode::OutOfSystemMemory) => abort_out_of_memory(),
            _ => Stop,
        };

        let wrap = |function: &Function| {
            Extern::Func(Func::wrap(&mut *store, host_function_closure(*function)))
        };
        let imports = Vec::from_iter(self.instrumented.imports.iter().map(wrap));
        let instance = Instance::new(&mut *store, &self.module, &imports).map_err(stopped)?;
        store.data_mut().exports = instance
            .get_global(&*store, STEP_COUNTER_EXPORT_NAME)
            .zip(instance.get_memory(&*store, MEMORY_EXPORT_NAME));
        charge_and_refill_step_counter(&mut *store, 0)?;

        let method = method
            .map(|name| instance.get_func(&*store, name).ok_or(Stop))
            .transpose()?;
        for function in instance
            .get_func(&*store, START_FUNCTION_EXPORT_NAME)
            .into_iter()
            .chain(method)
        {
            function.call(&mut *store, &[], &mut []).map_err(stopped)?;
        }
        Ok(())
    }
}
