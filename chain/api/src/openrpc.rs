//! Describes the RPC API as an OpenRPC document (spec.open-rpc.org, version 1.3), for clients in other
//! languages.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Value, json};

use crate::encoded::{Bytes, Hex};
use crate::views::{
    AccountView, BlockView, EstimateView, HistoryView, LookupView, ParametersView, PlaceView, ProofView,
    ReportView, SimulationView, Stage, StatusView, Subject, Submitted, TransactionView, ValidatorsView,
};

/// Collects methods, and the schemas that they share.
struct Document {
    schemas: SchemaGenerator,
    methods: Vec<Value>,
}

impl Document {
    fn schema<T: JsonSchema>(&mut self) -> Value {
        self.schemas.subschema_for::<T>().into()
    }

    fn parameter<T: JsonSchema>(&mut self, name: &str) -> Value {
        let required = !T::schema_name().starts_with("Nullable");
        json!({ "name": name, "required": required, "schema": self.schema::<T>() })
    }

    fn method<T: JsonSchema>(&mut self, name: &str, summary: &str, parameters: Vec<Value>) {
        let result = json!({ "name": "result", "schema": self.schema::<T>() });
        self.methods.push(json!({
            "name": format!("chain_{name}"), "summary": summary, "paramStructure": "by-position",
            "params": parameters, "result": result,
        }));
    }
}

fn add_account_methods(all: &mut Document, id: Value) {
    let after = vec![id.clone(), all.parameter::<Option<u32>>("after")];
    all.method::<AccountView>(
        "account",
        "Returns an account's nonces and up to 1,000 balances. Pass the result's `next` as `after` for the \
         next page.",
        after,
    );
    all.method::<ProofView>(
        "accountProof",
        "Returns a proof of all balances of an account that holds at most 10,000 assets.",
        vec![id.clone()],
    );
    let page = vec![id.clone(), all.parameter::<Option<Hex>>("from")];
    all.method::<ProofView>(
        "accountPage",
        "Returns a proof of up to 4,096 state entries of an account, starting at the state key `from`.",
        page,
    );
    let entry = vec![id, all.parameter::<Option<u32>>("asset")];
    all.method::<ProofView>(
        "entryProof",
        "Returns a proof of an account's balance of one asset, or of its keys and nonces if the asset is \
         omitted.",
        entry,
    );
}

/// Returns the OpenRPC document.
///
/// OpenRPC cannot describe subscriptions. `chain_subscribeBlocks` takes the first height, and
/// `chain_subscribeHistory` takes the first two parameters of `chain_history`.
pub fn openrpc() -> Value {
    let mut settings = SchemaSettings::draft07();
    settings.definitions_path = "/components/schemas".into();
    let mut all = Document { schemas: settings.into_generator(), methods: Vec::new() };
    all.method::<StatusView>("status", "Returns this validator's status.", vec![]);
    let transactions = all.parameter::<Vec<Bytes>>("transactions");
    all.method::<Vec<Submitted>>(
        "submit",
        "Submits up to 100 signed transactions to the mempool, and returns one result for each. Acceptance \
         does not guarantee execution.",
        vec![transactions],
    );
    let id = all.parameter::<Hex>("id");
    let until = vec![id.clone(), all.parameter::<Stage>("until"), all.parameter::<u64>("timeout_ms")];
    all.method::<TransactionView>(
        "wait",
        "Waits until a transaction reaches the given stage, for at most 60 seconds.",
        until,
    );
    let known =
        "Returns a recent transaction's stage and result, with a proof of its receipt if it is final.";
    all.method::<TransactionView>("transaction", known, vec![id.clone()]);
    let lookup = "Reports whether a transaction is pending, ordered, final, dropped, expired or unknown at this \
         validator.";
    all.method::<LookupView>("lookup", lookup, vec![id.clone()]);
    let ordered = "Returns a proof that a transaction is in a committed block. Available only until the transaction \
         is final.";
    all.method::<Bytes>("orderProof", ordered, vec![id.clone()]);
    let draft = vec![all.parameter::<Bytes>("transaction")];
    all.method::<EstimateView>(
        "estimate",
        "Simulates a transaction against the current state and returns its fee and result code. Signatures \
         are not verified.",
        draft.clone(),
    );
    all.method::<SimulationView>(
        "simulate",
        "Like `chain_estimate`, and adds a human-readable reason for a failure.",
        draft,
    );
    let height = all.parameter::<Option<u64>>("height");
    all.method::<BlockView>(
        "block",
        "Returns the block at a height, or the latest block if the height is omitted.",
        vec![height],
    );
    let height = vec![all.parameter::<u64>("height")];
    all.method::<Bytes>("blockProof", "Returns a complete final block with its proof.", height);
    let range = vec![all.parameter::<u64>("from"), all.parameter::<u32>("limit")];
    all.method::<Vec<BlockView>>(
        "blocks",
        "Returns up to 100 consecutive blocks, starting at a height.",
        range,
    );
    add_account_methods(&mut all, id);
    let ends = all.parameter::<Option<u64>>("ends");
    let checkpoint = "Returns the last checkpoint of epoch `ends`, or the latest stable checkpoint if the epoch is \
         omitted.";
    all.method::<Bytes>("checkpoint", checkpoint, vec![ends]);
    all.method::<ValidatorsView>("validators", "Returns the validator set of the current epoch.", vec![]);
    all.method::<ParametersView>(
        "parameters",
        "Returns the chain parameters in force, including fees.",
        vec![],
    );
    let report = "Returns this validator's settings, metrics and recent log lines. Operators only.";
    all.method::<ReportView>("report", report, vec![]);
    let setting = vec![all.parameter::<String>("key"), all.parameter::<String>("value")];
    all.method::<()>(
        "changeSetting",
        "Changes a setting until the validator restarts or reloads its configuration. Operators only.",
        setting,
    );
    let part = vec![
        all.parameter::<Subject>("of"),
        all.parameter::<PlaceView>("from"),
        all.parameter::<u32>("limit"),
    ];
    let history = "Returns up to 100 final transactions of an account or topic, starting at a position. Requires a \
         validator with a transaction index.";
    all.method::<HistoryView>("history", history, part);
    all.method::<Value>("discover", "Returns this OpenRPC document.", vec![]);
    let schemas = all.schemas.take_definitions(true);
    json!({
        "openrpc": "1.3.2",
        "info": { "title": "Wmall chain", "version": env!("CARGO_PKG_VERSION") },
        "methods": all.methods,
        "components": { "schemas": schemas },
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_document_has_every_method_and_every_schema() {
        let document = openrpc();
        let text = document.to_string();
        let methods = document["methods"].as_array().unwrap();
        let named: BTreeSet<&str> =
            methods.iter().map(|m| m["name"].as_str().unwrap().strip_prefix("chain_").unwrap()).collect();
        let source = include_str!("rpc.rs").split("#[method(name = \"").skip(1);
        let there: BTreeSet<&str> = source.map(|rest| rest.split_once('"').unwrap().0).collect();
        assert_eq!(named, there);
        for reference in text.split("\"#/components/schemas/").skip(1) {
            let name = reference.split_once('"').unwrap().0;
            assert!(document["components"]["schemas"][name].is_object(), "{name} has no schema");
        }
        let block = methods.iter().find(|method| method["name"] == "chain_block").unwrap();
        assert_eq!(block["params"][0]["required"], false, "{block}");
    }
}
