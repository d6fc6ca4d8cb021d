//! Generates the codecs of the Python and TypeScript SDKs, and their shared vectors, from the Rust types.
//!
//! `make codecs` rewrites the files. With `--check`, as in `make check`, the tool only compares them.

mod generate;
mod sources;
mod vectors;

use std::path::Path;
use std::process::ExitCode;
use std::{env, fs, io};

fn main() -> io::Result<ExitCode> {
    let is_check = match &Vec::from_iter(env::args().skip(1))[..] {
        [] => false,
        [flag] if flag == "--check" => true,
        _ => {
            eprintln!("usage: wmall-codegen [--check]");
            return Ok(ExitCode::from(2));
        }
    };

    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let schema = sources::Schema::read(&repository);

    let mut status = ExitCode::SUCCESS;
    for (file, text) in [
        (
            "client/python/src/wmall/generated.py",
            generate::generate_python(&schema),
        ),
        (
            "client/js/src/generated.ts",
            generate::generate_typescript(&schema),
        ),
        (
            "tests/sdk/vectors.jsonl",
            vectors::generate_test_vectors(&schema),
        ),
    ] {
        let path = repository.join(file);
        if !is_check {
            fs::write(path, text)?;
        } else if fs::read_to_string(path).ok() != Some(text) {
            eprintln!("{file} is out of date; run `make codecs`");
            status = ExitCode::FAILURE;
        }
    }

    Ok(status)
}
