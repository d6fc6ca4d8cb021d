//! Describes the RPC API as an OpenRPC document (spec.open-rpc.org, version 1.3), for clients in other
//! languages.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Value, json};
use wmall_chain_base::ApiCode::{
    self, Denied, NotFound, OutOfBounds, Pending, Timeout, Unavailable,
};
use wmall_chain_base::{BlockView, Bytes, Hex, ParametersView, ReportView, StatusView};

use crate::activity::{ActivityFilter, ActivityView, Feed};
use crate::decoded::DecodedView;
use crate::inherited::InheritedBalancesView;
use crate::views::{
    AccountView, EntryView, EstimateView, HistoryView, LookupView, ModuleParameterView, PlaceView,
    PreviewView, ProofView, SimulationView, Stage, Subject, Submitted, TransactionView,
    ValidatorsView,
};

/// The OpenRPC description of a method's parameter, and the value that the parameter has in the
/// method's example call.
type ParameterWithExample = (Value, Value);

/// Collects methods, and the schemas that they share.
struct DocumentBuilder {
    schemas: SchemaGenerator,
    methods: Vec<Value>,
}

fn describe_error(code: ApiCode) -> Value {
    let message = match code {
        NotFound => "this validator does not have the block, checkpoint or transaction",
        OutOfBounds => "the request exceeds a limit, or has an invalid argument",
        Timeout => "the transaction did not reach the stage in time; data.state has its state",
        Unavailable => {
            "the validator cannot serve the request now; retry, or use another validator"
        }
        Denied => "the token's role may not make this call",
        Pending => "the transaction has not been executed yet",
    };
    json!({ "code": code as i32, "message": message })
}

impl DocumentBuilder {
    /// Describes a parameter of type `T`, which is required unless `T` is an `Option`.
    fn describe_parameter<T: JsonSchema>(
        &mut self,
        name: &str,
        example: impl Into<Value>,
    ) -> ParameterWithExample {
        let required = !T::schema_name().starts_with("Nullable");
        (
            json!({ "name": name, "required": required, "schema": self.schemas.subschema_for::<T>() }),
            example.into(),
        )
    }

    /// Adds a method that returns `T`, and returns its descriptor so that the caller can amend it.
    fn add_method<T: JsonSchema>(
        &mut self,
        name: &str,
        parameters: &[&ParameterWithExample],
        errors: &[ApiCode],
        summary: &str,
    ) -> &mut Value {
        let example: Vec<_> = parameters
            .iter()
            .map(|(about, value)| json!({ "name": about["name"], "value": value }))
            .collect();

        self.methods.push_mut(json!({
            "name": format!("chain_{name}"),
            "summary": summary,
            "paramStructure": "either",
            "params": Vec::from_iter(parameters.iter().map(|(about, _)| about)),
            "result": { "name": "result", "schema": self.schemas.subschema_for::<T>() },
            "errors": Vec::from_iter(errors.iter().copied().chain([Unavailable]).map(describe_error)),
            "examples": [{ "name": name, "params": example }],
        }))
    }

    /// Adds the methods that start and end a subscription. `x-notification` describes the messages in between.
    fn add_subscription<T: JsonSchema>(
        &mut self,
        subject: &str,
        notification: &str,
        parameters: &[&ParameterWithExample],
        summary: &str,
    ) {
        let schema = self.schemas.subschema_for::<T>();
        let summary =
            format!("{summary} Needs a WebSocket, and returns the id of the subscription.");
        self.add_method::<u64>(&format!("subscribe{subject}"), parameters, &[], &summary)["x-notification"] =
            json!({ "method": format!("chain_{notification}"), "result": schema });

        let id = self.describe_parameter::<u64>("subscription", 1);
        self.add_method::<bool>(
            &format!("unsubscribe{subject}"),
            &[&id],
            &[],
            "Ends a subscription. Takes its id by position.",
        )["paramStructure"] = "by-position".into();
    }
}

fn add_transaction_methods(document: &mut DocumentBuilder, id: &ParameterWithExample) {
    let transactions = document.describe_parameter::<Vec<Bytes>>("transactions", ["AQ=="]);
    let summary = "Submits up to 100 signed transactions to the mempool, and returns one result for each. Acceptance does \
                   not guarantee execution.";
    document.add_method::<Vec<Submitted>>("submit", &[&transactions], &[OutOfBounds], summary);

    let until = document.describe_parameter::<Stage>("until", "final");
    let timeout = document.describe_parameter::<u64>("timeout_ms", 100);
    let summary = "Waits until a transaction reaches the given stage, for at most 60 seconds.";
    document.add_method::<TransactionView>("wait", &[id, &until, &timeout], &[Timeout], summary);

    let summary = "Returns a recent transaction with its stage and result, and a proof of its receipt if it is final.";
    document.add_method::<TransactionView>("transaction", &[id], &[NotFound], summary);

    let summary = "Returns an executed transaction and its receipt as JSON.";
    document.add_method::<DecodedView>("receipt", &[id], &[NotFound, Pending], summary);

    let summary = "Reports whether a transaction is pending, ordered, final, dropped, expired or unknown at this validator.";
    document.add_method::<LookupView>("lookup", &[id], &[], summary);

    let summary = "Returns a proof that a transaction is in a committed block. Available only until it is final.";
    document.add_method::<Bytes>("orderProof", &[id], &[NotFound], summary);

    let draft = document.describe_parameter::<Bytes>("transaction", "AQ==");
    let summary = "Simulates a transaction against the current state and returns its fee and result code. Signatures are \
                   not verified.";
    document.add_method::<EstimateView>("estimate", &[&draft], &[OutOfBounds], summary);

    let summary = "Like `chain_estimate`, and adds a human-readable reason for a failure.";
    document.add_method::<SimulationView>("simulate", &[&draft], &[OutOfBounds], summary);

    let summary = "Like `chain_simulate`, and adds the name, hint and data of a failure.";
    document.add_method::<PreviewView>("preview", &[&draft], &[OutOfBounds], summary);
}

fn add_state_methods(document: &mut DocumentBuilder, id: &ParameterWithExample) {
    let after = document.describe_parameter::<Option<u32>>("after", Value::Null);
    let summary = "Returns an account's nonces and up to 1,000 balances. Pass the result's `next` as `after` for the next \
                   page.";
    document.add_method::<AccountView>("account", &[id, &after], &[], summary);

    let summary = "Returns a proof of all balances of an account that holds at most 10,000 assets.";
    document.add_method::<ProofView>("accountProof", &[id], &[NotFound, OutOfBounds], summary);

    let from = document.describe_parameter::<Option<Hex>>("from", Value::Null);
    let summary = "Returns a proof of up to 4,096 state entries of an account, starting at the state key `from`.";
    document.add_method::<ProofView>("accountPage", &[id, &from], &[NotFound], summary);

    let asset = document.describe_parameter::<Option<u32>>("asset", 0);
    let summary = "Returns a proof of an account's balance of one asset, or of its keys and nonces without an asset.";
    document.add_method::<ProofView>("entryProof", &[id, &asset], &[NotFound], summary);

    let summary = "Returns an account's encoded holding of one asset, or of all, as inherited from the predecessor chain.";
    document.add_method::<Vec<Bytes>>("inheritedHoldings", &[id, &asset], &[OutOfBounds], summary);

    let summary = "Returns a page of all inherited balances. Pass the result's `next` as `from` for the next page.";
    document.add_method::<InheritedBalancesView>("inheritedBalances", &[&from], &[], summary);

    let summary = "Returns the encoded checkpoint of the predecessor chain from which this chain starts, or null.";
    document.add_method::<Option<Bytes>>("inheritedCheckpoint", &[], &[], summary);

    let key = document.describe_parameter::<Hex>("key", id.1.clone());
    let summary = "Returns a proof of the value at any state key, such as a table entry, or that the key is absent.";
    document.add_method::<ProofView>("stateProof", &[&key], &[NotFound], summary);

    let module = document.describe_parameter::<String>("module", "issuers");
    let query = document.describe_parameter::<Value>("query", json!({ "symbol": "POINTS" }));
    let summary =
        "Runs a module's query on the latest state, without a proof. `x-modules` has the schemas.";
    document.add_method::<Value>("query", &[&module, &query], &[OutOfBounds], summary);

    let asset = document.describe_parameter::<u32>("asset", 0);
    let after = document.describe_parameter::<Option<Hex>>("after", Value::Null);
    document.add_method::<crate::views::HoldersView>(
        "holders",
        &[&asset, &after],
        &[],
        "Returns up to 1,000 holders of an asset.",
    );

    document.add_method::<ValidatorsView>(
        "validators",
        &[],
        &[],
        "Returns the validator set of the current epoch.",
    );
    document.add_method::<Vec<wmall_chain_base::LinkView>>(
        "links",
        &[],
        &[],
        "Returns the round trip, loss and MTU of this node's connection to each validator.",
    );
    document.add_method::<Vec<wmall_chain_base::PeerView>>(
        "peers",
        &[],
        &[],
        "Returns this node, the validators and the connected followers, and whether each responds now.",
    );
    document.add_method::<wmall_chain_base::BacklogView>(
        "backlog",
        &[],
        &[],
        "Returns the ledger's late and failed work.",
    );
    document.add_method::<Option<String>>(
        "invariants",
        &[],
        &[OutOfBounds],
        "Returns the first broken invariant, or null.",
    );
    document.add_method::<ParametersView>(
        "parameters",
        &[],
        &[],
        "Returns the chain parameters in force, including fees.",
    );
    document.add_method::<Vec<ModuleParameterView>>(
        "moduleParameters",
        &[],
        &[],
        "Returns the module parameters in force.",
    );
}

fn add_history_methods(document: &mut DocumentBuilder) {
    let height = document.describe_parameter::<Option<u64>>("height", 1);
    let summary = "Returns the block at a height, or the latest block if the height is omitted.";
    document.add_method::<BlockView>("block", &[&height], &[NotFound], summary);

    let height = document.describe_parameter::<u64>("height", 1);
    document.add_method::<Bytes>(
        "blockProof",
        &[&height],
        &[NotFound],
        "Returns a complete final block with its proof.",
    );

    let from = document.describe_parameter::<u64>("from", 1);
    let limit = document.describe_parameter::<u32>("limit", 10);
    let summary = "Returns up to 100 consecutive blocks, starting at a height.";
    document.add_method::<Vec<BlockView>>("blocks", &[&from, &limit], &[], summary);
    document.add_subscription::<BlockView>(
        "Blocks",
        "newBlock",
        &[&from],
        "Streams final blocks without gaps.",
    );

    let ends = document.describe_parameter::<Option<u64>>("ends", Value::Null);
    let summary = "Returns the last checkpoint of epoch `ends`, or the latest stable checkpoint if it is omitted.";
    document.add_method::<Bytes>("checkpoint", &[&ends], &[NotFound], summary);

    let of = document.describe_parameter::<Subject>("of", json!({ "topic": "invoices" }));
    let from = document.describe_parameter::<PlaceView>("from", json!(PlaceView::default()));
    let summary = "Returns up to 100 final transactions of an account or topic, starting at a position. Requires a \
                   validator with a transaction index.";
    document.add_method::<HistoryView>("history", &[&of, &from, &limit], &[], summary);
    document.add_subscription::<EntryView>(
        "History",
        "newEntry",
        &[&of, &from],
        "Streams a history without gaps.",
    );

    let of = document.describe_parameter::<Feed>("of", json!({ "supply": 0 }));
    let filter =
        document.describe_parameter::<ActivityFilter>("filter", json!({ "direction": "in" }));
    let summary = "Returns up to 100 final entries of a feed, newest first, with running balances. Requires a validator \
                   with a transaction index.";
    document.add_method::<ActivityView>("activity", &[&of, &filter, &limit], &[], summary);

    document.add_method::<Bytes>(
        "genesis",
        &[],
        &[],
        "Returns the encoded genesis, whose hash is the chain id.",
    );
}

/// Returns the OpenRPC document. Its extension `x-modules` describes each module's actions, events and queries, the
/// module parameters, and the result codes of receipts.
pub fn openrpc() -> Value {
    let mut settings = SchemaSettings::draft07();
    settings.definitions_path = "/components/schemas".into();
    let mut document = DocumentBuilder {
        schemas: settings.into_generator(),
        methods: Vec::new(),
    };

    document.add_method::<StatusView>("status", &[], &[], "Returns this validator's status.");
    let id = document.describe_parameter::<Hex>("id", "5a".repeat(32));
    add_transaction_methods(&mut document, &id);
    add_state_methods(&mut document, &id);
    add_history_methods(&mut document);

    let summary =
        "Returns this validator's settings, metrics and recent log lines. Operators only.";
    document.add_method::<ReportView>("report", &[], &[Denied], summary);

    let key = document.describe_parameter::<String>("key", "log.filter");
    let value = document.describe_parameter::<String>("value", "info");
    let summary = "Changes a setting until the validator restarts or reloads its configuration. Operators only.";
    document.add_method::<()>(
        "changeSetting",
        &[&key, &value],
        &[Denied, OutOfBounds],
        summary,
    );

    document.add_method::<Value>("discover", &[], &[], "Returns this OpenRPC document.");

    let modules = wmall_chain_runtime::schemas(&mut document.schemas);
    json!({
        "openrpc": "1.3.2",
        "info": { "title": "Wmall chain", "version": env!("CARGO_PKG_VERSION") },
        "methods": document.methods,
        "components": { "schemas": document.schemas.take_definitions(true) },
        "x-modules": modules,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn document_has_every_method_and_schema() {
        let document = openrpc();
        let text = document.to_string();
        let methods = document["methods"].as_array().unwrap();

        let documented: BTreeSet<&str> = methods
            .iter()
            .map(|m| m["name"].as_str().unwrap().strip_prefix("chain_").unwrap())
            .collect();
        let source = ["name = \"", "unsubscribe = \""]
            .iter()
            .flat_map(|mark| include_str!("rpc.rs").split(*mark).skip(1));
        let declared: BTreeSet<&str> = source.map(|rest| rest.split_once('"').unwrap().0).collect();
        assert_eq!(documented, declared);

        for reference in text.split("\"#/components/schemas/").skip(1) {
            let name = reference.split_once('"').unwrap().0;
            assert!(
                document["components"]["schemas"][name].is_object(),
                "{name} has no schema"
            );
        }

        let block = methods
            .iter()
            .find(|method| method["name"] == "chain_block")
            .unwrap();
        assert_eq!(block["params"][0]["required"], false, "{block}");
    }
}
