//! `wmall contract new`: writes an AssemblyScript project.

use crate::cmd::files::create_directory;
use crate::cmd::prelude::*;

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum ExampleContract {
    StampCard,
    JointPromotion,
    RankedChoice,
}

macro_rules! source {
    ($($part:literal),*) => { include_str!(concat!("../../../../contracts/", $($part),*)) };
}

macro_rules! example {
    ($name:literal) => {
        (
            source!("assembly/", $name, ".ts"),
            source!("scenarios/", $name, ".toml"),
        )
    };
}

pub(super) fn create_contract_project(
    context: &Context,
    directory: &Path,
    example: ExampleContract,
) -> Outcome {
    let (contract, scenario) = match example {
        ExampleContract::StampCard => example!("stamp-card"),
        ExampleContract::JointPromotion => example!("joint-promotion"),
        ExampleContract::RankedChoice => example!("ranked-choice"),
    };
    let files = [
        ("contract.ts", contract),
        ("test.toml", scenario),
        ("wmall.ts", source!("assembly/wmall.ts")),
        ("host.ts", source!("assembly/host.ts")),
        ("package.json", source!("template.json")),
    ];

    if let Some(taken) = files
        .iter()
        .map(|(name, _)| directory.join(name))
        .find(|file| file.exists())
    {
        return Err(
            Failure::usage(format!("{} exists; nothing was written", taken.display()))
                .hint("choose a new directory"),
        );
    }

    create_directory(directory)?;
    files.iter().try_for_each(|(name, text)| {
        replace_file_atomically(&directory.join(name), text.as_bytes())
    })?;

    context.print_notice(format!(
        "created {}; there, run `npm install`, `npm run build` and `wmall contract test`",
        directory.display()
    ));
    Ok(())
}
