//! An example for each command, shown under its help. Chain commands declare their own examples
//! with `after_help`.

/// Example command lines. `$CID`, `$ACCOUNT` and `$TX` stand for values that other commands print. Tokens are
/// passed in the environment, because other users of the machine can see a command line.
const EXAMPLES: &[&str] = &[
    "wmall put block.dat blocks/0001 --ack all",
    "wmall put -r ./era blocks/era/",
    "wmall get blocks/0001 -O block.dat --range 0-99",
    "wmall get -r blocks/era/ -O ./era",
    "wmall sync ./era blocks/era/ --exclude LOCK --watch",
    "wmall sync blocks/era/ ./era --delete --dry-run",
    "wmall snapshot publish ./chaindata snapshots/mainnet --label height=21000000 --keep 7",
    "wmall snapshot fetch https://gateway.example.org/snapshots/mainnet -O ./chaindata --cid $CID",
    "wmall snapshot ls snapshots/mainnet",
    "wmall snapshot diff snapshots/mainnet@$CID",
    "wmall snapshot verify snapshots/mainnet ./chaindata",
    "wmall snapshot rm snapshots/mainnet --keep 3",
    "wmall snapshot keygen publisher.key",
    "wmall cid ./chaindata",
    "wmall ls blocks/2026- --limit 20",
    "wmall ls blocks/era/ --delimiter /",
    "wmall rm blocks/0001",
    "wmall rm -r blocks/era/ --dry-run",
    "wmall undelete blocks/0001",
    "wmall file show blocks/0001",
    "wmall chunk show $CID",
    "wmall verify blocks/0001 --deep",
    "wmall proof $CID --chunk 0 > chunk-0.proof",
    "wmall verify-proof chunk-0.proof --cid $CID --data chunk-0",
    "wmall seal key",
    "wmall seal init orders",
    "wmall seal add orders $READER",
    "wmall seal rm orders $READER",
    "wmall seal rotate orders",
    "wmall seal show orders",
    "wmall seal restore orders",
    "wmall seal accept orders",
    "wmall seal reencrypt orders",
    "wmall status",
    "wmall health mute NODES_DOWN --ttl 1h",
    "wmall health unmute NODES_DOWN",
    "wmall top",
    "wmall dashboard login",
    "wmall --config data-node.toml config show --origin",
    "wmall capacity forecast",
    "wmall capacity plan --add 2x16T@hall-a --remove data-3",
    "wmall capacity plan --lose-zone hall-b",
    "wmall capacity plan --move blocks@cold --grow 50G@cold --until 2030-06-30",
    "wmall capacity history",
    "wmall doctor --dir /srv/wmall",
    "wmall events --follow -o jsonl",
    "wmall node ls",
    "wmall node show data-1",
    "wmall node ok-to-stop data-1 data-2",
    "wmall node drain data-1 --wait",
    "wmall node undrain data-1",
    "wmall node rm data-1",
    "wmall node maintenance data-1 --for 2h",
    "wmall node set data-1 log.filter=wmall_data_node=debug,info",
    "wmall node token create --role data --name data-4 --ttl 1h",
    "wmall node token ls",
    "wmall node token rm 0123456789ab",
    "wmall node revoke data-1",
    "wmall disk ls",
    "wmall disk show data-1/disk-1",
    "wmall disk drain data-1/disk-1 --wait",
    "wmall disk undrain data-1/disk-1",
    "wmall disk replace data-1/disk-1 --with data-1/disk-2",
    "wmall disk release data-1/disk-1",
    "wmall disk rm data-1/disk-1",
    "wmall layout show",
    "wmall layout stage data-1/disk-1 --weight 200",
    "wmall layout accept data-4",
    "wmall layout apply --draft 7",
    "wmall layout revert",
    "wmall layout fit",
    "wmall pg ls 3x --all",
    "wmall pg show 3x 17",
    "wmall job ls",
    "wmall job show 3",
    "wmall job watch 3 --wait 2h",
    "wmall job pause 3",
    "wmall job resume 3",
    "wmall job cancel 3",
    "wmall lost ls blocks",
    "wmall lost accept blocks/0001",
    "wmall repair resume --for 2days",
    "wmall upgrade status",
    "wmall upgrade preflight",
    "wmall upgrade finalize",
    "wmall migrate --old-binary ./wmall-old --old-config old/client.toml",
    "wmall support bundle incident.tar",
    "wmall pool create archive --scheme rs:4+2",
    "wmall pool ls",
    "wmall bucket create blocks --retain 365days",
    "wmall bucket set blocks --max-bytes 10T",
    "wmall bucket ls",
    "wmall bucket show blocks",
    "wmall bucket grades blocks",
    "wmall bucket rm blocks",
    "wmall bucket move blocks --pool archive --older-than 30d --dry-run",
    "wmall bucket lifecycle set blocks cool --older-than 30d --pool archive",
    "wmall bucket lifecycle set logs tidy --older-than 90d --expire",
    "wmall bucket lifecycle ls blocks",
    "wmall bucket lifecycle rm blocks cool",
    "wmall bucket rights set photos --user shop-1 --prefix shop-1/ read list write delete",
    "wmall bucket rights set photos --anyone --prefix public/ read",
    "wmall bucket rights ls photos",
    "wmall bucket rights rm photos --anyone --prefix public/",
    "wmall pool rm 3x",
    "wmall mirror blocks s3://offsite/blocks --watch",
    "wmall mirror s3://offsite/blocks blocks --repair",
    "wmall mirror blocks blocks --dest-config other/client.toml",
    "wmall key import GK31c2f218a2e44f485b94239e --user archiver",
    "wmall share blocks/0001 --ttl 1h",
    "wmall key create --user archiver --scope blocks:write --ttl 90d",
    "wmall key ls",
    "wmall key rm WM0123456789ABCDEF01",
    "WMALL_TOKEN=TOKEN wmall gateway init --dir gateway-1 --listen 127.0.0.1:9000",
    "wmall --config gateway.toml gateway run",
    "wmall evm signer init --dir signer --rpc http://127.0.0.1:8545 --client client.toml",
    "wmall --config signer/evm.toml evm signer run",
    "wmall --config signer/evm.toml evm signer check-config",
    "wmall --config signer/evm.toml evm signer show-config",
    "wmall evm gateway init --dir gateway --rpc http://127.0.0.1:8545 --client client.toml",
    "wmall --config gateway/evm.toml evm gateway run",
    "wmall --config gateway/evm.toml evm gateway check-config",
    "wmall --config gateway/evm.toml evm gateway show-config",
    "wmall --config gateway.toml gateway check-config",
    "wmall --config gateway.toml gateway show-config",
    "wmall user ls",
    "wmall user grants on",
    "wmall user set alice blocks:write logs:read",
    "WMALL_TOKEN=$TOKEN wmall user init --dir ~/.config/wmall",
    "wmall audit --follow -o jsonl",
    "wmall audit verify audit.jsonl",
    "wmall meta snapshot save metadata.snapshot",
    "wmall meta snapshot verify metadata.snapshot",
    "wmall --config metadata-node.toml meta snapshot restore metadata.snapshot",
    "wmall meta snapshot ls",
    "wmall meta member ls",
    "wmall meta member add metadata-4=meta-4.example.net:7400 --id 4",
    "wmall meta member set-address metadata-1=meta-1.example.net:7400",
    "wmall meta snapshot decrypt backups/0001.snap backup.snap --dir net",
    "wmall meta restore --dir net",
    "wmall meta member rm metadata-1",
    "wmall meta rebuild metadata.snapshot --data data-1=data-1.example.net:7500",
    "wmall --config metadata-node.toml meta recover --from-survivor --dry-run",
    "wmall meta review",
    "wmall meta allow-access",
    "wmall meta allow-deletion",
    "wmall cluster init --dir net --metadata metadata-1=meta-1.example.net:7400 --data data-1=data-1.example.net:7500@hall-a",
    "wmall cluster issue --dir net --role client --name alice --out alice",
    "wmall cluster ca status",
    "wmall cluster ca rotate --dir net",
    "wmall cluster ca finish --dir net",
    "wmall serve store",
    "WMALL_TOKEN=$TOKEN wmall metadata-node init --dir /srv/wmall --id 4 --listen 0.0.0.0:7400 --advertise meta-4.example.net:7400",
    "wmall --config metadata-node.toml metadata-node run",
    "wmall --config data-node.toml data-node attach disk-2 --path /mnt/disk-2",
    "wmall --config data-node.toml data-node attach disk-1 --replace",
    "wmall --config data-node.toml data-node detach disk-2",
    "wmall --config metadata-node.toml metadata-node check-config",
    "wmall --config metadata-node.toml metadata-node show-config",
    "WMALL_TOKEN=$TOKEN wmall data-node init --dir /srv/wmall --zone hall-a --listen 0.0.0.0:7500 --advertise data-4.example.net:7500",
    "wmall --config data-node.toml data-node run",
    "wmall --config data-node.toml data-node check-config",
    "wmall --config data-node.toml data-node show-config",
    "wmall chain key new alice.key",
    "wmall chain key show alice.key",
    "wmall chain key export alice.key alice.sealed",
    "wmall chain key import alice.sealed alice.key",
    "wmall explorer run --auditor $ACCOUNT",
    "wmall explorer sign --key alice.key https://explorer.example.net/login#5f0c1d2e3a4b5c6d7e8f90a1b2c3d4e5",
    "wmall wallet open",
    "wmall wallet open --key shop.key",
    "wmall --config validator.toml validator init",
    "wmall --config validator.toml validator run",
    "wmall --config validator.toml validator check-config",
    "wmall --config validator.toml validator show-config",
    "wmall --config validator.toml validator snapshot",
    "wmall --config validator.toml validator resume --height 5120",
    "wmall devnet up --dir net --data 6 --gateway --detach",
    "wmall devnet kill data-1 --dir net",
    "wmall devnet stop data-1 --dir net",
    "wmall devnet start data-1 --dir net",
    "wmall devnet status --dir net",
    "wmall devnet down --dir net",
    "wmall devnet demo blk00000.dat",
    "wmall completions bash > /etc/bash_completion.d/wmall",
    "wmall schemas > schemas.json",
    "wmall man /usr/local/share/man/man1",
];

/// Returns the words of an example from the subcommand onwards, skipping a leading `--config FILE`.
fn command_words(example: &str) -> impl Iterator<Item = &str> {
    let words = example
        .split(' ')
        .skip_while(|word| *word != "wmall")
        .skip(1);
    let mut is_value = false;
    words.skip_while(move |word| {
        let skip = is_value || *word == "--config";
        is_value = *word == "--config";
        skip
    })
}

/// Adds an example to the help of every leaf command. This runs at every start, so each command passes only its own
/// examples on to its subcommands.
pub(super) fn with_examples(root: clap::Command) -> clap::Command {
    let all = Vec::from_iter(EXAMPLES.iter().map(|text| Example {
        text,
        words: command_words(text).collect(),
    }));
    add_examples(root, 0, &Vec::from_iter(&all))
}

struct Example {
    text: &'static str,
    words: Vec<&'static str>,
}

/// Adds examples to `command`, which is `depth` levels below the root, and to its subcommands. An
/// example declared with `after_help` takes precedence over `examples`.
fn add_examples(command: clap::Command, depth: usize, examples: &[&Example]) -> clap::Command {
    let declared = command.get_after_help().map(ToString::to_string);
    let example = declared
        .as_deref()
        .or(examples.first().map(|example| example.text));
    let command = match example.filter(|_| depth > 0 && !command.is_subcommand_required_set()) {
        Some(example) => command.after_help(format!("Example:\n  {example}")),
        None => command,
    };

    command.mut_subcommands(|inner| {
        let name = inner.get_name();
        let mut own = examples.to_vec();
        own.retain(|example| example.words.get(depth) == Some(&name));
        add_examples(inner, depth + 1, &own)
    })
}

#[cfg(feature = "business")]
#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use clap::FromArgMatches;
    use wmall_proto::Role;
    use wmall_proto::ids::ClusterId;
    use wmall_proto::join::{JoinAddress, JoinToken};

    use super::super::Args;
    use super::*;

    static COMMAND: LazyLock<clap::Command> = LazyLock::new(crate::args::full_command_definition);
    /// The command definition, with the global options copied into each subcommand.
    static BUILT_COMMAND: LazyLock<clap::Command> = LazyLock::new(|| {
        let mut command = COMMAND.clone();
        command.build();
        command
    });

    /// Returns the full name of every command that has no subcommands.
    fn leaf_command_names(command: &clap::Command, path: &str) -> Vec<String> {
        if !command.has_subcommands() {
            return vec![path.trim().to_string()];
        }
        command
            .get_subcommands()
            .flat_map(|inner| leaf_command_names(inner, &format!("{path} {}", inner.get_name())))
            .collect()
    }

    fn sample_join_token() -> String {
        let address = || "127.0.0.1:1".parse().unwrap();
        let token = JoinToken {
            cluster: ClusterId([0; 16]),
            ca: [0; 32],
            secret: [0; 32],
            role: Role::Client,
            name: None,
            metadata: vec![JoinAddress {
                name: "m".parse().unwrap(),
                address: address(),
                join: address(),
            }],
        };
        token.to_string()
    }

    /// Asserts that a command line parses, after replacing its placeholders with valid values. Shell
    /// redirections and comments are ignored.
    fn assert_parses(line: &str) {
        let ids = "0".repeat(64);
        let token = sample_join_token();
        let value = |word: &str| match word {
            "$READER" => wmall_client::ReaderKey::generate().id().to_string(),
            "$CID" | "$ACCOUNT" | "$ID" | "$TX" | "$KEY" | "ACCOUNT" | "KEY" => ids.clone(),
            "$EVM_ADDRESS" | "$COIN" | "$OWNER" => format!("0x{ids:.40}"),
            "$SIGNERS" => format!("{ids}:0x{ids:.40}"),
            "HEX" => ids[..32].to_string(),
            "TOKEN" => token.clone(),
            "HOST:PORT" => "h:1".into(),
            word if word.ends_with("_ACCOUNT") || word.starts_with("KEY_") => ids.clone(),
            word => word.to_string(),
        };

        let (before, command) = line.split_once("wmall ").unwrap();
        let command = command
            .split(" > ")
            .next()
            .unwrap()
            .split(" # ")
            .next()
            .unwrap();
        let mut words: Vec<String> = command.split_whitespace().map(value).collect();

        // The token comes from the environment, set on this line or an earlier one.
        let joins =
            words.iter().any(|word| word == "init") && words.iter().any(|word| word == "--dir");
        if before.contains("WMALL_TOKEN") || (joins && command.contains("-node init")) {
            words.extend(["--join".into(), token.clone()]);
        }

        // The key may come from the environment too, through `export WMALL_KEY=…`.
        words.insert(0, "wmall".into());
        let found = COMMAND
            .clone()
            .try_get_matches_from(&words)
            .or_else(|error| {
                let lacks_key = error.kind() == clap::error::ErrorKind::MissingRequiredArgument;
                words.extend(["--key".into(), "k".into()]);
                if lacks_key {
                    COMMAND.clone().try_get_matches_from(words)
                } else {
                    Err(error)
                }
            });

        let parsed = found.and_then(|found| Args::from_arg_matches(&found));
        assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
    }

    /// Asserts that the subcommands and options in `line` exist. A command quoted in prose may omit arguments
    /// or list alternatives, so it is not parsed in full.
    fn assert_subcommands_and_options_exist(line: &str) {
        let mut command = &*BUILT_COMMAND;
        let mut is_value = false;
        for word in line
            .split_whitespace()
            .take_while(|word| !word.contains('|'))
        {
            if let Some(long) = word.strip_prefix("--") {
                assert!(
                    command
                        .get_arguments()
                        .any(|known| known.get_long() == Some(long)),
                    "{line}: {word}"
                );
            } else if !is_value && command.has_subcommands() && word.starts_with(char::is_lowercase)
            {
                command = command
                    .find_subcommand(word)
                    .unwrap_or_else(|| panic!("{line}: {word}"));
            }
            is_value = word.starts_with('-') || word == "ROLE";
        }
    }

    /// Returns the `wmall` commands in a Markdown document's code blocks, one per element.
    fn commands_in_markdown(text: &str) -> Vec<String> {
        let blocks = text.split("```").skip(1).step_by(2);
        let lines = blocks.flat_map(|block| {
            let whole = block.replace("\\\n", " ");
            whole.lines().map(String::from).collect::<Vec<_>>()
        });
        let commands =
            lines.flat_map(|line| line.split(" && ").map(String::from).collect::<Vec<_>>());
        commands
            .filter(|line| line.trim().starts_with("wmall "))
            .collect()
    }

    #[test]
    fn documented_commands_parse() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut count = 0;
        for dir in [
            "",
            "docs",
            "docs/guides",
            "docs/business",
            "docs/business/guides",
            "deploy/helm",
        ] {
            for entry in std::fs::read_dir(root.join(dir)).unwrap() {
                let path = entry.unwrap().path();
                if path.extension().is_none_or(|extension| extension != "md") {
                    continue;
                }

                let text = std::fs::read_to_string(&path).unwrap();
                let in_sentences = text
                    .split('`')
                    .filter_map(|span| span.strip_prefix("wmall "));
                in_sentences.for_each(assert_subcommands_and_options_exist);

                let commands = commands_in_markdown(&text);
                commands.iter().for_each(|line| assert_parses(line));
                count += commands.len();
            }
        }

        assert!(count > 80, "{count} commands were found");
    }

    #[test]
    fn each_command_has_an_example_that_parses() {
        EXAMPLES.iter().for_each(|example| assert_parses(example));

        for leaf in leaf_command_names(&COMMAND, "") {
            let command = leaf.split(' ').fold(&*COMMAND, |outer, name| {
                outer.find_subcommand(name).unwrap()
            });
            let help = command
                .get_after_help()
                .map(ToString::to_string)
                .unwrap_or_default();
            assert!(help.contains(&format!(" {leaf}")), "{leaf} has no example");
            assert_parses(help.lines().nth(1).unwrap());
        }
    }
}
