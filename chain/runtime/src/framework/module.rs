//! The interface that a module implements. Dispatch, admission, JSON and the OpenRPC document are
//! derived from it.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use wmall_ledger::{
    AccountId, AssetId, BadGenesis, Context, Fault, Genesis, Key, Launch, ModuleParameter, Reader,
    Receipt, StateError, Table, TableKey, TransactionId, Unsigned,
};
use wmall_proofs::Binding;

use super::audience::{Audience, Visibility};
use super::description::{Description, Message};
use super::error::{Code, Failure, Outcome, ResultCode};
use super::positions::Positions;
use super::proof::ProofClaim;

/// A module that executes one family of transactions.
pub(crate) trait Module: Sync {
    /// The module's number in transaction bodies, and its name in JSON. Neither may ever change.
    const NUMBER: u16;
    const NAME: &'static str;
    /// The first protocol version that has the module.
    const SINCE: u16;
    /// The module's own result codes, which start at `100 * NUMBER`.
    const ERRORS: &'static [ResultCode] = &[];
    const PARAMETERS: &'static [ModuleParameter] = &[];
    /// Whether clients can list the module's events by their topic. These topics share one
    /// namespace with the topics of the `records` module.
    const HAS_TOPICS: bool = false;
    /// Whether any of the module's actions carries a zero-knowledge proof; see [`Action::claim`].
    const HAS_PROOFS: bool = false;
    /// Whether any of the module's actions is a governance decision, which the council sends.
    const HAS_DECISIONS: bool = false;
    /// Whether the module's requests to other modules are [`ProposalRequest`]s.
    const ENACTS_PROPOSALS: bool = false;
    /// Whether one of the module's scheduled actions can pay several unrelated accounts. Each
    /// recipient then sees only its own part of the receipt.
    const DUE_IS_BATCH: bool = true;
    /// The tables whose entries anyone may read with a proof.
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[];

    /// The actions that the module accepts. New variants go at the end.
    type Act: Action + Encode + Decode<()> + Serialize + JsonSchema;
    /// The actions that the module schedules. New variants go at the end.
    type Due: Decode<()>;
    /// The data of the module's events.
    type Event: Encode + Decode<()> + Serialize + JsonSchema;
    type Query: ModuleQuery;
    /// What an account can hold or owe in the module, and the module's own accounts.
    type Positions: Positions;
    /// The module's section in `chain.toml`, without its parameters.
    type Section: DeserializeOwned + JsonSchema;

    /// Executes an action.
    fn run(act: Self::Act, context: &mut Context<'_, '_>) -> Outcome;

    /// Runs an action that the module scheduled earlier.
    fn run_due(_: Self::Due, _: &mut Context<'_, '_>) -> Outcome {
        Err(Code::Malformed.into())
    }

    /// Serves a request that the module `caller` has sent with `call`. It must check that the caller may send it.
    fn serve(_caller: u16, _request: &[u8], _: &mut Context<'_, '_>) -> Outcome {
        Err(Fault::Forbidden.into())
    }

    /// Initialises the module's genesis state. This does not run on a chain that gains the module
    /// in an upgrade, so the module must also work without it.
    fn launch(_: Self::Section, _: &Genesis, _: &mut Launch<'_>) -> Result<(), BadGenesis> {
        Ok(())
    }

    /// Returns the encoded scheduled action that migrates the module's state from an earlier
    /// protocol version, if a migration is needed.
    fn migration(_from: u16) -> Option<Vec<u8>> {
        None
    }

    /// Returns a description of the first of the module's invariants that does not hold.
    fn broken_invariant(_: Reader<'_>) -> Result<Option<String>, StateError> {
        Ok(None)
    }

    /// Counts the open disputes for which more than half of the time allowed for a ruling has
    /// passed. Only a bounded number of open disputes is examined.
    fn late_disputes(_: Reader<'_>, _now_ms: u64) -> Result<usize, StateError> {
        Ok(0)
    }

    /// Returns the execution cost that an encoded action pays for in advance; see
    /// [`wmall_ledger::Runtime::declared_work`].
    fn declared_work(_payload: &[u8]) -> u64 {
        0
    }

    /// Whether this is a system transaction; see [`wmall_ledger::Runtime::is_duty`].
    fn is_duty(unsigned: &Unsigned) -> bool {
        Self::HAS_DECISIONS && unsigned.sender == wmall_ledger::council()
    }

    /// Returns the error that the council gets for using a [power](Action::is_power), if this
    /// module has taken over the council's powers.
    fn overrule_council(_: &Context<'_, '_>) -> Option<Failure> {
        None
    }

    /// Returns who besides auditors may read a state key, if the key is in one of the module's
    /// non-public tables.
    fn readers(_: &Key, _: Reader<'_>) -> Result<Vec<Audience>, StateError> {
        Ok(Vec::new())
    }

    /// Returns the accounts that may see an event, even without the rest of its transaction.
    fn event_readers(_data: &[u8]) -> Vec<AccountId> {
        Vec::new()
    }

    /// If this module issues the asset on another account's behalf, returns that account, such as
    /// the merchant behind a loyalty point.
    fn owner_of(_: AssetId, _: Reader<'_>) -> Result<Option<AccountId>, StateError> {
        Ok(None)
    }

    /// If the receipt belongs to a retry that had no effect, returns the original transaction: the
    /// first that used the same reference (the sender's idempotency key).
    fn first_use(_: &Receipt) -> Option<TransactionId> {
        None
    }

    /// Describes an event. Without a description, its name is shown.
    fn describe_event(_: Self::Event) -> Option<Message> {
        None
    }
}

/// The properties of an action that do not depend on the state.
pub(crate) trait Action: 'static {
    /// Describes the action. `done` is its receipt, if it has succeeded.
    fn describe(&self, done: Option<&Receipt>) -> Description;

    /// Returns the one-line description of the action for the JSON fields `act` and `summary`. The
    /// modules of protocol 1 must not change this wording, because it is the only form in which
    /// programs written for that release can read an action.
    fn summary(&self) -> String {
        self.describe(None)
            .with_verb_tense(false)
            .render(&mut |_| None)
    }

    /// Returns who may see the action besides its parties. `None` means only auditors or, if the
    /// council sent the action, also the council's members and arbiters.
    fn visibility(&self) -> Option<Visibility> {
        None
    }

    /// Returns an account besides the sender that the action debits, and that must therefore sign.
    fn cosigner(&self) -> Option<AccountId> {
        None
    }

    /// Returns the first protocol version that has this action, if it is newer than its module.
    fn since(&self) -> u16 {
        0
    }

    /// Returns the accounts that an action involves, other than the sender.
    fn named(self) -> Vec<AccountId>
    where
        Self: Sized,
    {
        Vec::new()
    }

    /// Returns how many units of an asset the action can take from its sender.
    fn outgoing(&self, _: AssetId) -> u64 {
        0
    }

    /// Whether a restricted chain skips the action unless it comes with a fee or a permit.
    fn needs_permit(&self) -> bool {
        false
    }

    /// Whether the action is a later step of a process whose first step needed a fee or a permit. A
    /// restricted chain lets such an action add state entries for free, so the module must limit
    /// how often it can succeed.
    fn is_follow_up(&self) -> bool {
        false
    }

    /// Whether the action claims, cashes out or protects what the sender owns, and therefore needs no allowance.
    fn is_exit(&self) -> bool {
        false
    }

    /// Returns the account that the action pays on another chain.
    ///
    /// If that is not the sender, the action always uses the sender's allowance (its quota of free
    /// use), and cannot use a daily exemption. Otherwise an exempt payment could create a new
    /// account, which would get exemptions of its own.
    fn remote_payee(&self) -> Option<AccountId> {
        None
    }

    /// Whether the action is a task of an account that was appointed to perform it. Such an action
    /// needs no allowance, so the module must bound how much state it adds.
    fn is_appointed_duty(&self) -> bool {
        false
    }

    /// Whether the action only stops an activity, as suspending a member does. A proposal for such
    /// an action takes effect as soon as two thirds of the validators agree.
    fn is_protective(&self) -> bool {
        false
    }

    /// Returns the action's zero-knowledge proof, if it has one.
    fn proof(&mut self) -> Option<&mut Vec<u8>> {
        None
    }

    /// Returns the statement that the action's zero-knowledge proof must prove on this chain.
    ///
    /// The ledger verifies the proof before [`Module::run`], without reading the state. `run` must
    /// therefore check that the statement's inputs match the state.
    fn claim(self, _chain: &[u8; 32], _: Binding) -> Option<ProofClaim>
    where
        Self: Sized,
    {
        None
    }

    /// Returns who votes on this council action when it is put in a governance proposal, or `None`
    /// if it cannot be proposed.
    fn electorate(&self) -> Option<Electorate> {
        None
    }

    /// Whether the council may no longer send this action once it has handed its powers to the
    /// members' association.
    fn is_power(&self) -> bool {
        self.electorate().is_some()
    }
}

/// A module's read-only queries.
pub(crate) trait ModuleQuery: DeserializeOwned + JsonSchema {
    type Response: Serialize + JsonSchema;

    /// Returns who may run the query.
    fn audience(&self) -> Audience;

    /// Responds to the query. The work must be bounded.
    fn run(self, state: Reader<'_>) -> Result<Self::Response, StateError>;
}

/// A [`Table`] with any keys and values.
pub(crate) trait AnyTable {
    fn contains(&self, key: &Key) -> bool;
}

impl<K: TableKey, V: Encode + Decode<()>> AnyTable for Table<K, V> {
    fn contains(&self, key: &Key) -> bool {
        Table::contains(self, key)
    }
}

/// Who decides on a proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Electorate {
    /// The validators decide, and two thirds of them must agree. Used for matters of the protocol.
    Seats,
    /// The members decide by a majority of their voting weight, and a quorum must take part. Used
    /// for community proposals.
    Weight,
}

/// A request to check or execute an action that a governance proposal contains. Every module
/// accepts it.
#[derive(Encode, Decode)]
pub(crate) enum ProposalRequest {
    /// Fails unless the payload is an action that this electorate decides on.
    Check(Electorate, Vec<u8>),
    /// Executes the action. The sender is the council.
    Enact(Vec<u8>),
}

/// The modules' sections of a genesis, by module name.
pub type Sections = std::collections::BTreeMap<String, serde_json::Map<String, Value>>;

/// A placeholder type for modules that never schedule an action.
#[derive(Decode)]
pub(crate) enum NoScheduledAction {}

/// A placeholder type for modules that have no queries.
#[derive(Deserialize, JsonSchema)]
pub(crate) enum NoQuery {}

impl ModuleQuery for NoQuery {
    type Response = ();

    fn audience(&self) -> Audience {
        match *self {}
    }

    fn run(self, _: Reader<'_>) -> Result<(), StateError> {
        match self {}
    }
}

/// A placeholder type for modules that have no section in the genesis file.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoSection {}

/// Why a query failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The module or the query is unknown, or an argument is invalid.
    #[error("invalid query: {0}")]
    Invalid(String),
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] StateError),
}

/// Declares parameters, grouped by their first protocol version, and the list `ALL`. Each has a name, a default, a range
/// and a description.
macro_rules! parameters {
    ($([since $since:literal] $($NAME:ident = $name:literal, $default:expr, $range:expr, $about:literal;)*)*) => {
        $($(
            #[doc = $about]
            pub const $NAME: ModuleParameter =
                ModuleParameter { name: $name, about: $about, default: $default, range: $range, since: $since };
        )*)*
        pub(super) const ALL: &[ModuleParameter] = &[$($($NAME,)*)*];
    };
}
pub(crate) use parameters;
