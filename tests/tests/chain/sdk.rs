//! Installs the Python and TypeScript SDKs outside the checkout, and runs their README examples and their tests.

use std::process::Command;

use super::assets::{User, assert_contains, enact_council_subcommand};
use super::points::start_chain_with_merchants;
use super::*;

/// A directory in which both packages are installed.
pub(crate) struct InstalledSdks<'a> {
    cluster: &'a Cluster,
    directory: tempfile::TempDir,
}

impl<'a> InstalledSdks<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        Self::from_source(cluster, wmall_tests::repository_root())
    }

    /// Installs the packages of the checkout or the release at `source`.
    pub(crate) fn from_source(cluster: &'a Cluster, source: &Path) -> Self {
        let this = Self {
            cluster,
            directory: tempfile::tempdir().unwrap(),
        };
        std::os::unix::fs::symlink(source, this.directory.path().join("source")).unwrap();
        this.run_shell_script(
            r#"cp "$REPOSITORY"/tests/sdk/*.* .; "$REPOSITORY"/tests/sdk/install.sh source"#,
        );
        this
    }

    /// Runs a script with the variables of the READMEs, and returns its output.
    pub(crate) fn run_shell_script(&self, script: &str) -> String {
        let config = ClientConfig::load(Path::new(&self.cluster.config()))
            .unwrap()
            .chain
            .unwrap();
        let repository = wmall_tests::repository_root();
        let tools = repository.join("target/tools/python/bin");
        let node_tools = repository.join("client/js/node_modules/.bin");
        assert!(tools.exists(), "run `make sdk-tools`");
        let explorer = std::fs::read_to_string(self.cluster.path("net/explorer.url"));

        let output = Command::new("bash")
            .args(["-ec", script])
            .current_dir(&self.directory)
            .env(
                "PATH",
                format!(
                    "{}:{}:{}",
                    tools.display(),
                    node_tools.display(),
                    std::env::var("PATH").unwrap()
                ),
            )
            .envs(explorer.iter().map(|url| ("WMALL_MAILBOX", url.trim())))
            .env("PYTHONPATH", "python")
            .env("REPOSITORY", repository)
            .env(
                "WMALL_VALIDATORS",
                Vec::from_iter(config.validators.iter().map(ToString::to_string)).join(","),
            )
            .env(
                "WMALL_CHAIN",
                Hex::from(chain_client(self.cluster).genesis().id().0).to_string(),
            )
            .env(
                "WMALL_KEY",
                User::from_devnet_account(self.cluster, "merchant-1").key,
            )
            .output()
            .unwrap();

        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(
            output.status.success(),
            "{script}\n{text}{}",
            String::from_utf8_lossy(&output.stderr)
        );
        text
    }

    /// Saves the first example in a package's README under each name.
    fn save_example(&self, package: &str, names: &[&str]) {
        let readme = std::fs::read_to_string(
            wmall_tests::repository_root()
                .join(package)
                .join("README.md"),
        )
        .unwrap();
        let (_, example) = readme
            .split("```")
            .nth(1)
            .unwrap()
            .split_once('\n')
            .unwrap();
        names
            .iter()
            .for_each(|name| std::fs::write(self.directory.path().join(name), example).unwrap());
    }
}

#[test]
#[ignore = "test-all: needs Python and Node.js"]
fn sdks_work_outside_the_checkout() {
    let cluster = &start_chain_with_merchants(&["2", "--equity"]);
    // A new epoch makes the light clients follow the validator sets.
    enact_council_subcommand(cluster, &["seats"]);
    wait_for_all_validators(cluster, "the next epoch has started", |status| {
        status["epoch"] == 1
    });

    let installed = &InstalledSdks::new(cluster);
    installed.save_example("client/python", &["example.py"]);
    installed.save_example("client/js", &["example.mjs", "example.ts"]);

    let languages = [
        (
            "mypy --strict example.py >&2; python example.py",
            "python test_sdk.py",
        ),
        (
            r#"modules=$REPOSITORY/client/js/node_modules
               "$modules/.bin/tsc" --noEmit --strict --skipLibCheck --module nodenext --types node --typeRoots "$modules/@types" example.ts
               node example.mjs"#,
            "node --test sdk.test.mjs",
        ),
    ];
    std::thread::scope(|scope| {
        for (example, tests) in languages {
            scope.spawn(move || {
                let printed = installed.run_shell_script(example);
                ["100 TEA\n", "100 NOODLE\n"]
                    .iter()
                    .for_each(|line| assert_contains(&printed, line));
                installed.run_shell_script(tests);
            });
        }
    });

    // The Rust SDK opens the addresses that the Python and TypeScript SDKs have sealed.
    cluster.run(&["bucket", "create", "addresses"]);
    for language in ["python", "js"] {
        let order = installed.run_shell_script(&format!("read -r order name data <{language}.address || true; echo $data | base64 -d >sealed; echo $order $name"));
        let (order, name) = order.trim().split_once(' ').unwrap();
        let file = installed.directory.path().join("sealed");
        cluster.run(&[
            "put",
            &file.display().to_string(),
            &format!("addresses/{name}"),
        ]);

        let key = User::from_devnet_account(cluster, "merchant-1").key;
        assert_eq!(
            cluster.run_json(&["order", "address", order, "--key", &key])["address"],
            "1 Café Row"
        );
    }
}

#[test]
#[ignore = "test-all: needs Python and Node.js"]
fn sdks_support_rotated_keys_and_tills() {
    let cluster = &super::points::start_production_style_chain(&["1", "--explorer"]);
    let installed = InstalledSdks::new(cluster);
    let alice = User::new(cluster, "alice");
    let shop = KeyFile::load(
        User::from_devnet_account(cluster, "merchant-1")
            .key
            .as_ref(),
    )
    .unwrap();
    let batch = wmall_chain_runtime::assets::Act::Transfer {
        asset: wmall_ledger::AssetId(1),
        outputs: vec![(alice.id(), 9), (shop.account(), 1)],
    };
    let paid = tokio::runtime::Runtime::new()
        .unwrap()
        .block_on(chain_client(cluster).act(&shop, batch.body()))
        .unwrap();
    wait_for_receipt(
        cluster,
        &serde_json::json!({ "height": paid.header.sequence.0 }),
    );

    let key = cluster.path("rotated");
    alice.send_and_wait(cluster, &["chain", "key", "rotate", "-O", &key]);

    let token = cluster
        .signer_config(&["--key", &key])
        .replace("client.toml", "rpc.token");
    let authority = cluster.path("net/rpc/rpc.pem");
    let party = cluster.path("net/parties/merchant-1");
    let printed = installed.run_shell_script(&format!(
        r#"export WMALL_KEY={key} WMALL_TOKEN=$(cat {token}) WMALL_CA={authority}
export SHOP_KEY={party}/account.key SHOP_TOKEN=$(cat {party}/rpc.token) STAMP_CARD=$REPOSITORY/client/contracts/build/stamp-card.wasm
cp "$REPOSITORY"/tests/sdk/holder.* . && python holder.py && NODE_EXTRA_CA_CERTS=$WMALL_CA node holder.mjs"#
    ));
    assert_eq!(printed, "1 partial\n1 partial\n");

    let net = cluster.path("net");
    cluster.run(&["devnet", "party", "till", "--staff", "--dir", &net]);
    let till = User::from_key_file(cluster, format!("{net}/parties/till/account.key"));
    let shop = User::from_devnet_account(cluster, "merchant-1");
    shop.send_and_wait(
        cluster,
        &[
            "member",
            "staff",
            "set",
            &till.address,
            "--right",
            "till",
            "--daily-limit",
            "9000",
            "--daily-refunds",
            "100",
        ],
    );
    cluster.run(&[
        "points",
        "secret",
        "--key",
        &shop.key,
        "-O",
        &format!("{net}/member.secret"),
    ]);

    installed.run_shell_script(&format!(
r#"export WMALL_KEY={net}/parties/till/account.key WMALL_TOKEN=$(cat {net}/parties/till/rpc.token) WMALL_MERCHANT=TEA
export WMALL_CA={authority} NODE_EXTRA_CA_CERTS={authority} WMALL_MEMBER_SECRET={net}/member.secret WMALL_EXPLORER=$(cat {net}/explorer.url)
cp source/client/*/examples/till.* .
tsc --strict --skipLibCheck --module nodenext --types node --typeRoots js/node_modules/@types till.ts
node customer.mjs python till.py && node customer.mjs node till.js"#));
}

#[test]
#[ignore = "test-all: needs Python and Node.js"]
fn shop_and_buyer_use_sdks_and_duckdb() {
    let scene = super::commerce::ShopFixture::new();
    let cluster = &scene.cluster;
    InstalledSdks::new(cluster)
        .run_shell_script(&(scene.export_variables() + "; python commerce.py; node commerce.mjs"));
    assert_eq!(
        scene.message_texts(&scene.shop, "--order 1"),
        serde_json::json!(["from JS 好", "from Python 好"])
    );

    scene.json_as(
        &scene.shop,
        &format!("data export --shop TEA --dir {}", cluster.path("tables")),
    );
    let guide = include_str!("../../../docs/business/guides/data.md")
        .replace("'tables/", &format!("'{}/", cluster.path("tables")));
    for query in guide
        .split("```sql")
        .skip(1)
        .map(|rest| rest.split("```").next().unwrap())
    {
        assert!(
            !super::insights::run_duckdb_sql(query).is_empty(),
            "{query}"
        );
    }
}
