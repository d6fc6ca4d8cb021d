//! A ledger in memory, with the validators' own rules, for testing contracts.

use std::collections::BTreeMap;

use wmall_chain_api::KeyFile;
use wmall_chain_runtime::members::{Right, Role};
use wmall_chain_runtime::{
    Modules, Sections, explain, launch, members, points, reserve, settlement,
};
use wmall_client_light::ChainError;
use wmall_ledger::{
    AccountId, Block, Body, Council, FirstValidator, Genesis, Key, NEWEST_PROTOCOL, Parameters,
    Reader, Receipt, Transaction, Unsigned, Writes, council, execute, simulate,
};
use wmall_rbft::{ChainId, Epoch, Sequence, Time};

use crate::planner::error::{PlanError, Rejection};

/// An account's starting balance and a merchant's deposit: 1,000 POINT.
const INITIAL_FUNDS: u64 = 10_000_000;
/// 2027-01-01, at midnight UTC.
const GENESIS_TIME: Time = Time(1_798_761_600_000);

/// An in-memory chain with the POINT asset and no fees. Accounts have names, and each starts with
/// 1,000 POINT.
pub struct Sandbox {
    chain: ChainId,
    state: BTreeMap<Key, Vec<u8>>,
    height: u64,
    time: Time,
    /// The key that acts both as the council's only member and as the payment gateway that funds
    /// accounts.
    operator: KeyFile,
}

fn sandbox_error(why: impl std::fmt::Debug) -> PlanError {
    ChainError::Refused(format!("the sandbox cannot run this: {why:?}")).into()
}

impl Sandbox {
    /// Starts the chain.
    pub fn new() -> Result<Self, PlanError> {
        let operator = KeyFile::of_seed([0; 32]);
        let validator = |seed| FirstValidator {
            key: KeyFile::of_seed([seed; 32]).public(),
            address: format!("localhost:{seed}"),
        };
        let genesis = Genesis {
            version: Genesis::version_for(NEWEST_PROTOCOL),
            parameters: Parameters::default(),
            time: GENESIS_TIME,
            validators: (1..=4).map(validator).collect(),
            council: Council {
                keys: vec![operator.public()],
                threshold: 1,
            },
            assets: Vec::new(),
            predecessor: None,
            archive: None,
        };

        let mut this = Self {
            chain: genesis.id(),
            state: BTreeMap::new(),
            height: 0,
            time: GENESIS_TIME,
            operator,
        };
        this.apply_writes(launch(&genesis, &Sections::new(), &this.state).map_err(sandbox_error)?);

        this.run(
            &this.operator.for_account(council()),
            reserve::Act::Open {
                symbol: "POINT".into(),
            }
            .body(),
        )?;
        this.admit_member(this.operator.account(), "gateway", Role::Gateway)?;
        Ok(this)
    }

    fn apply_writes(&mut self, writes: Writes) {
        for (key, value) in writes {
            self.state.remove(&key);
            self.state.extend(value.map(|value| (key, value)));
        }
    }

    /// Executes a block of `transactions`, and returns the time of the next scheduled action.
    fn execute_block(&mut self, transactions: Vec<Transaction>) -> Result<Option<Time>, PlanError> {
        self.height += 1;
        let parent = self.chain.0;
        let block = Block {
            sequence: Sequence(self.height),
            epoch: Epoch(0),
            time: self.time,
            parent,
            proposal: parent,
            transactions,
        };

        let done = execute(&Modules, &self.state, &block).map_err(sandbox_error)?;
        self.apply_writes(done.writes);
        Ok(done.wake_at)
    }

    fn admit_member(
        &mut self,
        account: AccountId,
        name: &str,
        role: Role,
    ) -> Result<Receipt, PlanError> {
        let admit = members::Act::Admit {
            account,
            name: name.into(),
            roles: vec![role],
            deposit: INITIAL_FUNDS,
        };
        self.run(&self.operator.for_account(council()), admit.body())
    }

    fn fund_account(&mut self, to: AccountId, purpose: &str) -> Result<Receipt, PlanError> {
        self.run(
            &self.operator.clone(),
            reserve::Act::Attest {
                to,
                units: INITIAL_FUNDS,
                reference: format!("{purpose} {to}"),
            }
            .body(),
        )
    }

    /// Returns the key of the account with this name.
    pub fn account(&mut self, name: &str) -> Result<KeyFile, PlanError> {
        let key = KeyFile::of_seed(blake3::hash(name.as_bytes()).into());
        self.fund_account(key.account(), "start").map(|_| key)
    }

    /// Admits a merchant that has `till` on its staff. The merchant's points have no decimals, and
    /// their symbol is `name` in upper case.
    pub fn merchant(
        &mut self,
        name: &str,
        till: AccountId,
        daily_limit: u64,
    ) -> Result<(), PlanError> {
        let key = self.account(name)?;
        let merchant = key.account();
        self.admit_member(merchant, name, Role::Merchant)?;
        self.fund_account(merchant, "deposit")?;

        let steps = [
            points::Act::Create {
                symbol: name.to_uppercase(),
                name: name.into(),
                decimals: 0,
                fingerprint: [0; 32],
            }
            .body(),
            settlement::Act::Deposit {
                merchant,
                units: INITIAL_FUNDS,
                reference: String::new(),
            }
            .body(),
            members::Act::Delegate {
                account: till,
                right: Right::Till,
                daily_limit,
            }
            .body(),
        ];
        steps
            .into_iter()
            .try_for_each(|body| self.run(&key, body).map(drop))
    }

    /// Runs an action in its own block. Returns [`PlanError::Rejected`] if the action fails.
    pub fn run(&mut self, key: &KeyFile, body: Body) -> Result<Receipt, PlanError> {
        let nonce = self
            .state()
            .account(&key.account())
            .map_err(sandbox_error)?
            .and_then(|account| account.nonce(0));
        let transaction = key.sign(Unsigned::new(
            &self.chain,
            key.account(),
            nonce.unwrap_or(0),
            self.time.0,
            body,
        ));

        let simulated = simulate(
            &Modules,
            &self.state,
            &transaction,
            (Sequence(self.height + 1), self.time),
        )
        .map_err(sandbox_error)?;
        match simulated.outcome.map_err(sandbox_error)? {
            Receipt {
                code: code @ 1.., ..
            } => Err(PlanError::Rejected(Rejection {
                reason: simulated.reason.unwrap_or_else(|| explain(code)),
                ..Rejection::of(code)
            })),
            receipt => self.execute_block(vec![transaction]).map(|_| receipt),
        }
    }

    /// Advances the time by `ms`, at most ten years, and runs the scheduled actions that become
    /// due.
    pub fn wait(&mut self, ms: u64) -> Result<(), PlanError> {
        if ms > 3660 * wmall_ledger::DAY_MS {
            return Err(sandbox_error("a wait of over ten years"));
        }

        self.time = self.time.plus(ms);
        while self
            .execute_block(Vec::new())?
            .is_some_and(|due| due <= self.time)
        {}
        Ok(())
    }

    /// Returns a read-only view of the ledger's current state.
    pub fn state(&self) -> Reader<'_> {
        Reader(&self.state)
    }
}
