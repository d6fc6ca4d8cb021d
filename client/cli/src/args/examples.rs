//! An example for each command, shown under its help.

/// Example command lines. `$CID`, `$ACCOUNT` and `$TX` stand for values that other commands print. Tokens are
/// passed in the environment, because other users of the machine can see a command line.
const EXAMPLES: &[&str] = &[
    "wmall put block.dat blocks/0001 --ack all",
    "wmall put -r ./era blocks/era/",
    "wmall get blocks/0001 -O block.dat --range 0-99",
    "wmall get -r blocks/era/ -O ./era",
    "wmall sync ./era blocks/era/ --exclude LOCK --watch",
    "wmall sync blocks/era/ ./era --delete --dry-run",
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
    "wmall channel create tea --dir tea --validator a=10.0.0.1:7700 --validator b=10.0.0.2:7700 --validator c=10.0.0.3:7700 --validator d=10.0.0.4:7700",
    "wmall channel join --genesis tea/genesis --dir tea-e --validator e=10.0.0.5:7700",
    "wmall channel leave tea $KEY --out leave.decision",
    "wmall channel ls",
    "wmall bridge connect --peer channels/tea.toml --lock POINT --out connect.decision",
    "wmall bridge send --peer channels/tea.toml $ACCOUNT --amount 25 --key shop.key",
    "wmall bridge relay --peer channels/tea.toml --watch --key relay.key",
    "wmall bridge ls",
    "wmall private register --key shop.key",
    "wmall private create invoices --bucket invoices --key shop.key",
    "wmall private grant invoices $ACCOUNT --key shop.key",
    "wmall private put invoices invoice.pdf --key shop.key",
    "wmall private get invoices $ID -O invoice.pdf --key shop.key",
    "wmall private ls invoices",
    "wmall private recover invoices --files recovered.files --key shop.key",
    "wmall private disclose invoices $ID -O invoice.disclosure --key shop.key",
    "wmall private verify invoice.disclosure --genesis genesis -O invoice.pdf",
    "wmall private purge invoices $ID --key shop.key",
    "wmall credential issuer role level --key members.key",
    "wmall credential apply $ACCOUNT --key alice.key",
    "wmall credential certify $ACCOUNT --set role=customer --set level=gold --key members.key",
    "wmall credential fetch $ACCOUNT -O alice.credential --key alice.key",
    "wmall credential open menu --issuer $ACCOUNT --require level=gold --option tea --option noodles --key shop.key",
    "wmall credential enrol $ACCOUNT menu --credential alice.credential --key session.key",
    "wmall credential pay $ACCOUNT lounge --amount 2.50 --asset POINT --key session.key",
    "wmall credential vote $ACCOUNT menu tea --key session.key",
    "wmall credential show $ACCOUNT menu",
    "wmall hidden enable --asset TEA --key shop.key",
    "wmall hidden shield --amount 100 --asset TEA --key alice.key",
    "wmall hidden transfer $ACCOUNT --amount 12.50 --asset TEA --key alice.key",
    "wmall hidden unshield --amount 10 --asset TEA --key bob.key",
    "wmall hidden balance --asset TEA --key bob.key",
    "wmall hidden audit payment.draft --sign --key auditor.key",
    "wmall status",
    "wmall health mute NODES_DOWN --ttl 1h",
    "wmall health unmute NODES_DOWN",
    "wmall top",
    "wmall dashboard login",
    "wmall --config data-node.toml config show --origin",
    "wmall capacity forecast",
    "wmall capacity plan --add 2x16T@hall-a --remove data-3",
    "wmall doctor --dir /srv/wmall",
    "wmall events --follow -o jsonl",
    "wmall node ls",
    "wmall node show data-1",
    "wmall node ok-to-stop data-1 data-2",
    "wmall node drain data-1 --wait",
    "wmall node undrain data-1",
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
    "wmall pg ls 3x --all",
    "wmall pg show 3x 17",
    "wmall job ls",
    "wmall job show 3",
    "wmall job watch 3 --wait 2h",
    "wmall job pause 3",
    "wmall job resume 3",
    "wmall job cancel 3",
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
    "wmall share blocks/0001 --ttl 1h",
    "wmall key create --user archiver --scope blocks:write --ttl 90d",
    "wmall key ls",
    "wmall key rm WM0123456789ABCDEF01",
    "WMALL_TOKEN=TOKEN wmall gateway init --dir gateway-1 --listen 127.0.0.1:9000",
    "wmall --config gateway.toml gateway run",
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
    "wmall meta member rm 1",
    "wmall meta rebuild metadata.snapshot --data data-1=data-1.example.net:7500",
    "wmall --config metadata-node.toml meta recover --from-survivor --dry-run",
    "wmall meta allow-access --dry-run",
    "wmall meta allow-deletion",
    "wmall cluster init --dir net --metadata metadata-1=meta-1.example.net:7400 --data data-1=data-1.example.net:7500@hall-a",
    "wmall cluster issue --dir net --role client --name alice --out alice",
    "WMALL_TOKEN=$TOKEN wmall metadata-node init --dir /srv/wmall --id 4 --listen 0.0.0.0:7400 --advertise meta-4.example.net:7400",
    "wmall --config metadata-node.toml metadata-node run",
    "wmall --config metadata-node.toml metadata-node check-config",
    "wmall --config metadata-node.toml metadata-node show-config",
    "WMALL_TOKEN=$TOKEN wmall data-node init --dir /srv/wmall --zone hall-a --listen 0.0.0.0:7500 --advertise data-4.example.net:7500",
    "wmall --config data-node.toml data-node run",
    "wmall --config data-node.toml data-node check-config",
    "wmall --config data-node.toml data-node show-config",
    "wmall chain status",
    "wmall chain export --height 1000 -O proofs",
    "wmall chain audit --from 1 --to 1000",
    "wmall chain verify --height 1000 --from proofs --tx $TX",
    "wmall chain verify --proof balance-TEA.proof --genesis genesis",
    "wmall chain seats",
    "wmall chain transfer --key alice.key $ACCOUNT 100",
    "wmall chain transfer --key alice.key $ACCOUNT --asset TEA --amount 2.50 --reference order-17",
    "wmall chain reference alice.key order-17",
    "wmall chain hold place --key alice.key $ACCOUNT --asset TEA --amount 10 --ttl 2h",
    "wmall chain hold capture --key shop.key 1",
    "wmall chain hold capture --key shop.key 1 --amount 7.50",
    "wmall chain hold void --key shop.key 1",
    "wmall chain hold show 1",
    "wmall chain hold ls alice.key",
    "wmall chain council upgrade --out decision.bin",
    "wmall chain council permit $ACCOUNT --out decision.bin",
    "wmall chain council spend $ACCOUNT --amount 100 --out decision.bin",
    "wmall asset create --key shop.key TEA --decimals 2 --cap 1000000",
    "wmall asset issue --key shop.key TEA $ACCOUNT --amount 25",
    "wmall asset burn --key shop.key TEA --amount 2.50",
    "wmall asset set --key shop.key TEA --issuer $ACCOUNT",
    "wmall asset ls",
    "wmall asset show TEA",
    "wmall member admit $ACCOUNT --name Teahouse --role merchant --deposit 5000 --out decision.bin",
    "wmall member suspend TEA --out decision.bin",
    "wmall member resume TEA --out decision.bin",
    "wmall member revoke $ACCOUNT --out decision.bin",
    "wmall member ls",
    "wmall member show TEA",
    "wmall member staff set --key shop.key $ACCOUNT --right till --daily-limit 50000",
    "wmall member staff rm --key shop.key $ACCOUNT",
    "wmall member staff ls TEA",
    "wmall points create --key shop.key TEA",
    "wmall points ls",
    "wmall points show TEA",
    "wmall points award --key shop.key --to $ACCOUNT --points 120 --reference receipt-17",
    "wmall points award --key shop.key --member 1001 --points 120 --reference receipt-18",
    "wmall points reverse --key shop.key --sale receipt-17 --points 20 --reference refund-3",
    "wmall points redeem --key alice.key --merchant TEA --points 100 --reference lunch-1",
    "wmall points balance --key shop.key --member 1001",
    "wmall points link offer --key shop.key --member 1001 $ACCOUNT",
    "wmall points link accept --key alice.key TEA",
    "wmall points link return --key alice.key TEA --points 10",
    "wmall points import sales.csv --per 1.00 --key shop.key",
    "wmall points import sales.csv --per 1.00 --columns reference=invoice,amount=total --dry-run",
    "wmall points connector run --key shop.key --per 1.00 --dir queue --webhook-secret webhook.secret",
    "wmall points secret --key shop.key -O member.secret",
    "wmall reserve show",
    "wmall reserve open --out decision.bin",
    "wmall reserve list TEA --ceiling 10000 --haircut 20 --out decision.bin",
    "wmall reserve attest --key gateway.key $ACCOUNT --amount 5000 --reference bank-4711",
    "wmall reserve withdraw --key alice.key $ACCOUNT --amount 20 --reference payout-1",
    "wmall reserve withdrawals gateway.key",
    "wmall reserve pay --key gateway.key 1",
    "wmall reserve decline --key gateway.key 1",
    "wmall reserve mint --key alice.key TEA --points 1000",
    "wmall reserve redeem --key alice.key TEA --points 1000",
    "wmall exchange rate --key shop.key 0.01 --valid 30days",
    "wmall exchange mode --key shop.key spread",
    "wmall exchange quote TEA NOODLE --points 500",
    "wmall exchange sell --key alice.key TEA --points 500",
    "wmall exchange buy --key alice.key TEA --points 500 --limit 5.10",
    "wmall exchange convert --key alice.key TEA NOODLE --points 500 --reference swap-1",
    "wmall settlement deposit --key shop.key --amount 5000",
    "wmall settlement withdraw --key shop.key --amount 100",
    "wmall settlement ls TEA",
    "wmall settlement show TEA --period 1",
    "wmall settlement export TEA --period 1 -O march.csv",
    "wmall settlement verify march.csv",
    "wmall settlement dispute --key shop.key --period 1 --reason fee",
    "wmall settlement disputes",
    "wmall settlement rule --key arbiter.key TEA --period 1 --refund 1.20 --reason agreed",
    "wmall chain record --key alice.key --topic invoices invoice.json",
    "wmall chain ingest --key alice.key --check blk00000.dat",
    "wmall chain submit transaction.bin --until ordered",
    "wmall chain account alice.key",
    "wmall chain history --topic invoices --follow",
    "wmall chain statement alice.key --asset 0",
    "wmall chain tx $TX",
    "wmall chain block 1000",
    "wmall chain key new alice.key",
    "wmall chain key show alice.key",
    "wmall chain key export alice.key alice.sealed",
    "wmall chain key import alice.sealed alice.key",
    "wmall chain council seats --add validator-5.ready --out decision.bin",
    "wmall chain council parameters --set fees.base=10 --out decision.bin",
    "wmall chain council show decision.bin",
    "wmall chain council sign --key member.key decision.bin",
    "wmall chain ready --key validator.key --address validator-5.example.net:7700 --out validator-5.ready",
    "wmall chain token /etc/wmall/tokens gateway",
    "wmall chain token /etc/wmall/tokens till-7 --role staff --account $ACCOUNT",
    "wmall explorer run --auditor $ACCOUNT",
    "wmall explorer sign --key alice.key https://explorer.example.net/login#5f0c1d2e3a4b5c6d7e8f90a1b2c3d4e5",
    "wmall chain draft show swap.bin",
    "wmall chain draft sign swap.bin --key bob.key",
    "wmall equity show",
    "wmall equity earnings alice.key",
    "wmall equity claim --key alice.key",
    "wmall equity community $ACCOUNT --key shop.key",
    "wmall equity create --financing $ACCOUNT --community $ACCOUNT --research $ACCOUNT --business $ACCOUNT --marketing $ACCOUNT --team $ACCOUNT --committee $KEY --out decision.bin",
    "wmall equity list --out decision.bin",
    "wmall equity spend $ACCOUNT --amount 500 --out decision.bin",
    "wmall equity committee --committee $KEY --out decision.bin",
    "wmall equity budget --trade 1000 --storage 500 --out decision.bin",
    "wmall equity attestors $ACCOUNT --out decision.bin",
    "wmall market buy WMALL --amount 1000 --price 0.25 --key alice.key",
    "wmall market sell TEA --amount 500 --price 0.011 --valid-for 7d --key alice.key",
    "wmall market cancel 17 --key alice.key",
    "wmall market orders alice.key",
    "wmall market book WMALL",
    "wmall market swap $ACCOUNT --give 1000 WMALL --take 250 POINT --draft swap.bin --key alice.key",
    "wmall market treasury",
    "wmall market subscribe --amount 100 --key alice.key",
    "wmall market redeem --amount 100 --key alice.key",
    "wmall market offer --subscription-limit 10000 --redemption-limit 10000 --floor 0.2 --ceiling 0.3 --out decision.bin",
    "wmall mall open --address-bucket addresses --referral 5 --earn 1 --key shop.key",
    "wmall mall close --key shop.key",
    "wmall mall unstake --key shop.key",
    "wmall mall shop TEA",
    "wmall mall secret --key shop.key -O address.secret",
    "wmall mall import catalogue.csv --bucket products --key shop.key",
    "wmall mall ls TEA",
    "wmall mall stock MUG --add 50 --reference delivery-7 --key shop.key",
    "wmall mall delist MUG --key shop.key",
    "wmall mall search green tea --category Drinks",
    "wmall mall product 1",
    "wmall mall sales TEA --from 2026-01-01 --by product -O sales.csv",
    "wmall mall report ls TEA",
    "wmall mall report buy --key shop.key",
    "wmall mall report show TEA",
    "wmall order place TEA GREEN-100=2 MUG --address home.txt --convert TEA=500 --key alice.key",
    "wmall order show 7",
    "wmall order ls --shop TEA --open",
    "wmall order accept 7 --key shop.key",
    "wmall order reject 7 --reason discontinued --key shop.key",
    "wmall order cancel 7 --key alice.key",
    "wmall order ship 7 --tracking RR123456785GB --key shop.key",
    "wmall order receive 7 --key alice.key",
    "wmall order return 7 MUG=1 --reason chipped --key alice.key",
    "wmall order refund 7 --key shop.key",
    "wmall order dispute 7 --reason lost --key alice.key",
    "wmall order rule 7 --refund 4.50 --reason undelivered --key arbiter.key",
    "wmall order close 7 --key alice.key",
    "wmall order rate 7 MUG --stars 5 --key alice.key",
    "wmall order address 7 --key shop.key",
    "wmall order forget 7",
    "wmall ads bid GREEN --keyword tea --amount 25 --key shop.key",
    "wmall ads show --banner",
    "wmall ads ls TEA",
    "wmall gov show",
    "wmall gov lock --total 250000 --key shop.key",
    "wmall gov power shop.key",
    "wmall gov ready --key validator.key --member $ACCOUNT --address v5.example.net:7500 --out node.bin",
    "wmall gov stand node.bin --key shop.key",
    "wmall gov follow node.bin --key shop.key",
    "wmall gov retire --key shop.key",
    "wmall gov elect TEA NOODLE $ACCOUNT --key shop.key",
    "wmall gov propose decision.bin --title Admission --key shop.key",
    "wmall gov proposals 3",
    "wmall gov vote 3 yes --key shop.key",
    "wmall gov group TEA Teahouses --out decision.bin",
    "wmall gov hand-over --out decision.bin",
    "wmall node payout $ACCOUNT --node-config /etc/wmall/data-1.toml --key operator.key",
    "wmall node rewards data-1",
    "wmall node attest --key attestor.key --state attestor.state",
    "wmall wallet open",
    "wmall wallet open --key shop.key",
    "wmall chain init --dir net --validator v1=v1:7600 --validator v2=v2:7600 --validator v3=v3:7600 --validator v4=v4:7600",
    "wmall chain genesis new --dir genesis --council $KEY --archive",
    "wmall chain genesis add --dir genesis --key validator.key --address validator-1.example.net:7700",
    "wmall chain genesis verify --dir genesis",
    "wmall --config validator.toml validator init",
    "wmall --config validator.toml validator run",
    "wmall --config validator.toml validator check-config",
    "wmall --config validator.toml validator show-config",
    "wmall --config validator.toml validator snapshot",
    "wmall --config validator.toml validator resume --height 5120",
    "wmall devnet up --dir net --data 6 --validators 4 --detach",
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
    let words = example.split(' ').skip_while(|word| *word != "wmall").skip(1);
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
    let all =
        Vec::from_iter(EXAMPLES.iter().map(|text| Example { text, words: command_words(text).collect() }));
    add_examples(root, 0, &Vec::from_iter(&all))
}

struct Example {
    text: &'static str,
    words: Vec<&'static str>,
}

fn add_examples(command: clap::Command, depth: usize, examples: &[&Example]) -> clap::Command {
    if let Some(example) = examples.first().filter(|_| !command.has_subcommands()) {
        return command.after_help(format!("Example:\n  {}", example.text));
    }
    command.mut_subcommands(|inner| {
        let name = inner.get_name();
        let mut own = examples.to_vec();
        own.retain(|example| example.words.get(depth) == Some(&name));
        add_examples(inner, depth + 1, &own)
    })
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use clap::FromArgMatches;
    use wmall_proto::Role;
    use wmall_proto::ids::ClusterId;
    use wmall_proto::join::{JoinAddress, JoinToken};

    use super::super::Args;
    use super::*;

    static COMMAND: LazyLock<clap::Command> = LazyLock::new(crate::args::command);
    /// With the global options copied into each subcommand.
    static BUILT: LazyLock<clap::Command> = LazyLock::new(|| {
        let mut command = COMMAND.clone();
        command.build();
        command
    });

    /// Returns the full name of every command that has no subcommands.
    fn leaves(command: &clap::Command, path: &str) -> Vec<String> {
        if !command.has_subcommands() {
            return vec![path.trim().to_string()];
        }
        command
            .get_subcommands()
            .flat_map(|inner| leaves(inner, &format!("{path} {}", inner.get_name())))
            .collect()
    }

    fn token() -> String {
        let address = || "127.0.0.1:1".parse().unwrap();
        let token = JoinToken {
            cluster: ClusterId([0; 16]),
            ca: [0; 32],
            secret: [0; 32],
            role: Role::Client,
            name: None,
            metadata: vec![JoinAddress { name: "m".parse().unwrap(), address: address(), join: address() }],
        };
        token.to_string()
    }

    /// Asserts that a command line parses, after replacing its placeholders with valid values. Shell
    /// redirections and comments are ignored.
    fn assert_parses(line: &str) {
        let (ids, token) = ("0".repeat(64), token());
        let value = |word: &str| match word {
            "$READER" => wmall_client::ReaderKey::generate().id().to_string(),
            "$CID" | "$ACCOUNT" | "$ID" | "$TX" | "$KEY" | "ACCOUNT" | "KEY" => ids.clone(),
            "HEX" => ids[..32].to_string(),
            "TOKEN" => token.clone(),
            "HOST:PORT" => "h:1".into(),
            word => word.to_string(),
        };
        let (before, command) = line.split_once("wmall ").unwrap();
        let command = command.split(" > ").next().unwrap().split(" # ").next().unwrap();
        let mut words: Vec<String> = command.split_whitespace().map(value).collect();
        // The token comes from the environment, set on this line or an earlier one.
        let joins = words.iter().any(|word| word == "init") && words.iter().any(|word| word == "--dir");
        if before.contains("WMALL_TOKEN") || (joins && command.contains("-node init")) {
            words.extend(["--join".into(), token.clone()]);
        }
        // The key may come from the environment too, through `export WMALL_KEY=…`.
        words.insert(0, "wmall".into());
        let found = COMMAND.clone().try_get_matches_from(&words).or_else(|error| {
            let lacks_key = error.kind() == clap::error::ErrorKind::MissingRequiredArgument;
            words.extend(["--key".into(), "k".into()]);
            if lacks_key { COMMAND.clone().try_get_matches_from(words) } else { Err(error) }
        });
        let parsed = found.and_then(|found| Args::from_arg_matches(&found));
        assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
    }

    /// Asserts that the subcommands and options in `line` exist. A command quoted in prose may omit arguments
    /// or list alternatives, so it is not parsed in full.
    fn assert_words_are_known(line: &str) {
        let mut command = &*BUILT;
        let mut is_value = false;
        for word in line.split_whitespace().take_while(|word| !word.contains('|')) {
            if let Some(long) = word.strip_prefix("--") {
                assert!(
                    command.get_arguments().any(|known| known.get_long() == Some(long)),
                    "{line}: {word}"
                );
            } else if !is_value && command.has_subcommands() && word.starts_with(char::is_lowercase) {
                command = command.find_subcommand(word).unwrap_or_else(|| panic!("{line}: {word}"));
            }
            is_value = word.starts_with('-') || word == "ROLE";
        }
    }

    /// Returns the `wmall` commands in a Markdown document's code blocks, one per element.
    fn commands_in(text: &str) -> Vec<String> {
        let blocks = text.split("```").skip(1).step_by(2);
        let lines = blocks.flat_map(|block| {
            let whole = block.replace("\\\n", " ");
            whole.lines().map(String::from).collect::<Vec<_>>()
        });
        let commands = lines.flat_map(|line| line.split(" && ").map(String::from).collect::<Vec<_>>());
        commands.filter(|line| line.trim().starts_with("wmall ")).collect()
    }

    #[test]
    fn documented_commands_parse() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut count = 0;
        for folder in ["", "docs", "docs/guides", "deploy/helm"] {
            for entry in std::fs::read_dir(root.join(folder)).unwrap() {
                let path = entry.unwrap().path();
                if path.extension().is_none_or(|extension| extension != "md") {
                    continue;
                }
                let text = std::fs::read_to_string(&path).unwrap();
                let in_sentences = text.split('`').filter_map(|span| span.strip_prefix("wmall "));
                // formats.md is skipped: its file headers and hash contexts also start with "wmall ".
                in_sentences.filter(|_| !path.ends_with("formats.md")).for_each(assert_words_are_known);
                let commands = commands_in(&text);
                commands.iter().for_each(|line| assert_parses(line));
                count += commands.len();
            }
        }
        assert!(count > 80, "{count} commands were found");
    }

    #[test]
    fn each_command_has_an_example_that_parses() {
        EXAMPLES.iter().for_each(|example| assert_parses(example));
        for leaf in leaves(&COMMAND, "") {
            let command = leaf.split(' ').fold(&*COMMAND, |outer, name| outer.find_subcommand(name).unwrap());
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            assert!(help.contains(&format!(" {leaf}")), "{leaf} has no example");
        }
    }
}
