//! Explains a rejected module in its author's terms: the function, the feature and the compiler's option.
//!
//! This runs only after a module has been rejected, so it has no part in which modules are accepted.

use wasmparser::{
    ExternalKind, FuncType, FunctionBody, KnownCustom, Name, Parser, Payload, TypeRef, ValType,
};

use crate::instrument::Encodings;
use crate::limits::{InvalidCode, MAX_CODE, MAX_LOCALS};

/// Something that a contract cannot use.
#[derive(Clone, Copy)]
struct Feature {
    name: &'static str,
    remedy: &'static str,
}

const FLOATS: Feature = Feature {
    name: "floats",
    remedy: "no compiler option removes them, so compute with integers",
};
const SIMD: Feature = Feature {
    name: "SIMD",
    remedy: "compile with clang's -mno-simd128, or rustc's -C target-feature=-simd128",
};
const ATOMICS: Feature = Feature {
    name: "atomics",
    remedy: "compile with clang's -mno-atomics, or rustc's -C target-feature=-atomics",
};
const TAIL_CALLS: Feature = Feature {
    name: "tail calls",
    remedy: "compile with clang's -mno-tail-call, or rustc's -C target-feature=-tail-call",
};
const EXCEPTIONS: Feature = Feature {
    name: "exceptions",
    remedy: "compile with clang's -fno-exceptions, or rustc's -C panic=abort",
};
const REFERENCES: Feature = Feature {
    name: "reference types",
    remedy: "compile with clang's -mno-reference-types, or rustc's --target wasm32v1-none",
};
const PADDED_CALLS: Feature = Feature {
    name: "the encoding of `call_indirect` from reference types, which needs protocol 5",
    ..REFERENCES
};
const MULTIPLE_RESULTS: Feature = Feature {
    name: "multiple results",
    remedy: "compile with clang's -mno-multivalue, or rustc's --target wasm32v1-none",
};
const MANY_LOCALS: Feature = Feature {
    name: "more than 128 locals",
    remedy: "split it, or compile with clang's -Oz, or rustc's -C opt-level=z",
};

fn feature_of_type(kind: ValType) -> Option<Feature> {
    match kind {
        ValType::I32 | ValType::I64 => None,
        ValType::F32 | ValType::F64 => Some(FLOATS),
        ValType::V128 => Some(SIMD),
        ValType::Ref(_) => Some(REFERENCES),
    }
}

/// Classifies an instruction by its bytes.
fn feature_of_instruction(bytes: &[u8], encodings: Encodings) -> Option<Feature> {
    match bytes {
        [0x2a | 0x2b | 0x38 | 0x39 | 0x43 | 0x44, ..]
        | [0x5b..=0x66 | 0x8b..=0xa6 | 0xa8..=0xab | 0xae..=0xbf, ..]
        | [0xfc, 0..=7, ..] => Some(FLOATS),
        [0xfd, ..] => Some(SIMD),
        [0xfe, ..] => Some(ATOMICS),
        [0x12 | 0x13 | 0x15, ..] => Some(TAIL_CALLS),
        [0x06..=0x0a | 0x18 | 0x19 | 0x1f, ..] => Some(EXCEPTIONS),
        [0x14 | 0x1c | 0x25 | 0x26 | 0xd0..=0xd6 | 0xfb, ..] | [0xfc, 15..=17, ..] => {
            Some(REFERENCES)
        }
        [0x11, .., 0x80, 0] if encodings == Encodings::Short => Some(PADDED_CALLS),
        _ => None,
    }
}

fn feature_of_function(
    code: &[u8],
    signature: &FuncType,
    body: &FunctionBody<'_>,
    encodings: Encodings,
) -> Option<Feature> {
    if signature.results().len() > 1 {
        return Some(MULTIPLE_RESULTS);
    }

    let mut count = signature.params().len() as u64;
    let mut types = [signature.params(), signature.results()].concat();
    for (locals, kind) in body
        .get_locals_reader()
        .ok()?
        .into_iter()
        .map_while(Result::ok)
    {
        count += u64::from(locals);
        types.push(kind);
    }
    if let Some(feature) = types.into_iter().find_map(feature_of_type) {
        return Some(feature);
    }

    let mut operators = body.get_operators_reader().ok()?;
    while !operators.eof() {
        let start = operators.original_position();
        // The parser does not know SIMD instructions.
        if operators.read().is_err() {
            return feature_of_instruction(code.get(start..=start)?, encodings);
        }

        let bytes = code.get(start..operators.original_position())?;
        if let Some(feature) = feature_of_instruction(bytes, encodings) {
            return Some(feature);
        }
    }

    (count > MAX_LOCALS).then_some(MANY_LOCALS)
}

/// Returns the index of the first function that uses an unsupported feature.
fn first_unsupported_feature(code: &[u8], encodings: Encodings) -> Option<(u32, Feature)> {
    let mut types = Vec::new();
    let mut defined = Vec::new().into_iter();
    let mut index = 0;

    for payload in Parser::new(0).parse_all(code) {
        match payload.ok()? {
            Payload::TypeSection(all) => {
                types.extend(all.into_iter_err_on_gc_types().map_while(Result::ok))
            }
            Payload::ImportSection(all) => {
                let imports = all.into_iter().map_while(Result::ok);
                index = imports
                    .filter(|one| matches!(one.ty, TypeRef::Func(_)))
                    .count() as u32;
            }
            Payload::FunctionSection(all) => {
                defined = Vec::from_iter(all.into_iter().map_while(Result::ok)).into_iter()
            }
            Payload::CodeSectionEntry(body) => {
                let signature = types.get(defined.next()? as usize)?;
                if let Some(feature) = feature_of_function(code, signature, &body, encodings) {
                    return Some((index, feature));
                }
                index += 1;
            }
            _ => {}
        }
    }
    None
}

/// Returns a function's name from the exports, or else from the name section.
fn function_name(code: &[u8], index: u32) -> Option<&str> {
    let mut payloads = Parser::new(0).parse_all(code).map_while(Result::ok);
    payloads.find_map(|payload| match payload {
        Payload::ExportSection(all) => all
            .into_iter()
            .map_while(Result::ok)
            .find(|export| export.kind == ExternalKind::Func && export.index == index)
            .map(|export| export.name),
        Payload::CustomSection(section) => {
            let KnownCustom::Name(subsections) = section.as_known() else {
                return None;
            };
            subsections.map_while(Result::ok).find_map(|subsection| {
                let Name::Function(names) = subsection else {
                    return None;
                };
                let mut names = names.into_iter().map_while(Result::ok);
                names.find(|one| one.index == index).map(|one| one.name)
            })
        }
        _ => None,
    })
}

/// Describes why `code` was rejected with `error`, and what its author can do. Internal and unstable.
#[doc(hidden)]
pub fn explain_rejection(code: &[u8], encodings: Encodings, error: &InvalidCode) -> String {
    if code.len() > MAX_CODE {
        return format!(
            "{error}; compile with clang's -Oz -Wl,--strip-all, or rustc's -C opt-level=z -C lto -C strip=symbols"
        );
    }

    let diagnose = || {
        let (index, Feature { name, remedy }) = first_unsupported_feature(code, encodings)?;
        let function = function_name(code, index).map_or(format!("number {index}"), |name| {
            format!("{:?}", format!("{name:.96}"))
        });
        Some(format!("the function {function} uses {name}; {remedy}"))
    };

    // As in `Program::load`, a parser's bug must not stop a validator.
    let diagnosis = std::panic::catch_unwind(diagnose).ok().flatten();
    diagnosis.unwrap_or_else(|| error.to_string())
}
