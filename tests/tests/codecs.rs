//! Generates the codecs of the Python and TypeScript SDKs from the Rust types. `make codecs` rewrites the files.

#[path = "codecs/generate.rs"]
mod generate;
#[path = "codecs/sources.rs"]
mod sources;
#[path = "codecs/vectors.rs"]
mod vectors;

#[test]
fn generated_codecs_and_vectors_are_current() {
    let schema = sources::Schema::read(wmall_tests::repository());
    for (file, text) in [
        ("client/python/src/wmall/generated.py", generate::python(&schema)),
        ("client/js/src/generated.ts", generate::typescript(&schema)),
        ("tests/sdk/vectors.jsonl", vectors::vectors(&schema)),
    ] {
        let path = wmall_tests::repository().join(file);
        if std::env::var_os("WMALL_REWRITE").is_some() {
            std::fs::write(&path, &text).unwrap();
        }
        assert!(std::fs::read_to_string(path).unwrap() == text, "{file} is out of date; run `make codecs`");
    }
}
