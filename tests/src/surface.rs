//! Lists a binary's machine-facing interface, one line per command, flag, variable, JSON field, setting, RPC
//! method and metric.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use wmall_chain_api::ChainApiClient;
use wmall_client::{ChainClient, ClientConfig};

use crate::{Cluster, http_get, wmall};

type InterfaceLines = BTreeSet<String>;

fn stdout_if_successful(args: &[&str]) -> Option<String> {
    let output = wmall(args);
    output
        .status
        .success()
        .then(|| String::from_utf8(output.stdout).unwrap())
}

/// Adds the command at `path` to `lines`, with its options and all its subcommands. The top-level
/// options in `global` are not repeated for each subcommand.
fn add_command(path: &[&str], global: &InterfaceLines, lines: &mut InterfaceLines) {
    let Some(help) = stdout_if_successful(&[path, &["--help"]].concat()) else {
        return;
    };
    let name = [&["wmall"], path].concat().join(" ");
    if path.last().is_some_and(|last| {
        !help
            .lines()
            .any(|line| line.starts_with("Usage:") && line.contains(last))
    }) {
        return;
    }

    let mut own = InterfaceLines::new();
    let mut subcommands = Vec::new();
    for line in help.lines().skip_while(|line| !line.starts_with("Usage:")) {
        let indent = line.len() - line.trim_start().len();
        let mut words = line.split_whitespace();
        if indent <= 6 && line.trim_start().starts_with('-') {
            own.extend(
                words
                    .take_while(|word| word.starts_with('-'))
                    .map(|flag| flag.trim_matches([',', '.']).into()),
            );
        } else if indent == 2
            && line
                .trim_start()
                .starts_with(|c: char| c.is_ascii_lowercase())
        {
            subcommands.extend(
                words
                    .next()
                    .filter(|word| !["wmall", "help"].contains(word)),
            );
        }
        own.extend(
            line.split_once("[env: ")
                .and_then(|(_, rest)| rest.split_once('='))
                .map(|(name, _)| format!("${name}")),
        );
    }

    lines.extend(own.difference(global).map(|flag| format!("{name} {flag}")));
    for subcommand in subcommands {
        add_command(
            &[path, &[subcommand]].concat(),
            if path.is_empty() { &own } else { global },
            lines,
        );
    }
    lines.insert(name);
}

/// Adds a line for every field, type and enumerated value that a JSON schema allows. `within` lists
/// the `$ref` targets that are already being expanded, so that a recursive schema does not loop
/// forever.
fn add_schema(
    document: &Value,
    schema: &Value,
    path: &str,
    within: &[&str],
    lines: &mut InterfaceLines,
) {
    if let Some(target) = schema["$ref"]
        .as_str()
        .filter(|target| !within.contains(target))
    {
        add_schema(
            document,
            document.pointer(&target[1..]).unwrap(),
            path,
            &[within, &[target]].concat(),
            lines,
        );
    }

    let list = |key: &str| schema[key].as_array().into_iter().flatten();
    ["anyOf", "oneOf", "allOf"]
        .into_iter()
        .flat_map(list)
        .for_each(|case| add_schema(document, case, path, within, lines));

    let types = list("type")
        .chain([&schema["type"]])
        .filter_map(Value::as_str);
    lines.extend(
        types
            .filter(|name| !["null", "object", "array"].contains(name))
            .map(|name| format!("{path}: {name}")),
    );
    lines.extend(
        list("enum")
            .chain(schema.get("const"))
            .map(|value| format!("{path} = {value}")),
    );

    for (field, schema) in schema["properties"].as_object().into_iter().flatten() {
        add_schema(document, schema, &format!("{path}.{field}"), within, lines);
    }
    for item in list("prefixItems").chain(
        ["items", "additionalProperties"]
            .iter()
            .filter_map(|key| schema.get(key)),
    ) {
        add_schema(document, item, &format!("{path}[]"), within, lines);
    }
}

fn add_rpc_methods(cluster: &Cluster, lines: &mut InterfaceLines) {
    let Some(config) = ClientConfig::load(Path::new(&cluster.config()))
        .unwrap()
        .chain
    else {
        return;
    };

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let chain = ChainClient::new(&config, Duration::from_secs(60)).unwrap();
    let document = runtime.block_on(async { chain.any().await.unwrap().discover().await.unwrap() });

    for method in document["methods"].as_array().unwrap() {
        let name = format!("rpc {}", method["name"].as_str().unwrap());
        for (position, parameter) in method["params"].as_array().unwrap().iter().enumerate() {
            let path = format!("{name} {position} {}", parameter["name"].as_str().unwrap());
            add_schema(&document, &parameter["schema"], &path, &[], lines);
        }
        add_schema(
            &document,
            &method["result"]["schema"],
            &format!("{name} result"),
            &[],
            lines,
        );
        lines.insert(name);
    }
}

/// Lists the interface of the binary under test. The cluster must run that binary.
pub fn list_public_interface(cluster: &Cluster) -> InterfaceLines {
    let mut lines = InterfaceLines::new();
    add_command(&[], &InterfaceLines::new(), &mut lines);

    let document: Value = stdout_if_successful(&["schemas"])
        .map_or(Value::Null, |text| serde_json::from_str(&text).unwrap());
    for (command, schema) in document["properties"].as_object().into_iter().flatten() {
        add_schema(
            &document,
            schema,
            &format!("json {command} "),
            &[],
            &mut lines,
        );
    }

    add_rpc_methods(cluster, &mut lines);

    for node in cluster.nodes() {
        let metrics = http_get(&cluster.ops_address(&node), "/metrics").unwrap();
        let types = metrics
            .lines()
            .filter_map(|line| line.strip_prefix("# TYPE wmall_"));
        lines.extend(types.map(|metric| format!("metric wmall_{metric}")));

        let config = cluster.node_config(&node).display().to_string();
        let shown =
            stdout_if_successful(&["--config", &config, "config", "show"]).unwrap_or_default();
        let keys = shown
            .lines()
            .skip(1)
            .filter_map(|line| line.split_whitespace().next());
        lines.extend(keys.map(|key| format!("setting {} {key}", crate::role_of(&node))));
    }

    lines
}
