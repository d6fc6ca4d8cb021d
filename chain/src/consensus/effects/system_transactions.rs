//! Submits a validator's own system transactions.

use wmall_chain_runtime::{Modules, duties, gov};
use wmall_ledger::{Body, REMEMBERED, Reader, Signed, Transaction, Unsigned, estimate};
use wmall_rbft::{Evidence, Time};

use crate::consensus::{Engine, EngineParts};
use crate::error::RunError;
use crate::storage::view::NextRules;

/// Validity period of this validator's system transactions, in milliseconds.
const SYSTEM_TRANSACTION_VALIDITY_MS: u64 = 60_000;

/// Interval between checks for an open roll call, in milliseconds.
const ROLL_CALL_POLL_MS: u64 = 1000;

/// Interval between attempts to answer a roll call, in milliseconds.
const ROLL_CALL_RETRY_MS: u64 = 4000;

/// Nonce lane of this validator's system transactions.
const SYSTEM_TRANSACTION_NONCE_LANE: u8 = 15;

impl Engine {
    /// Signs a system transaction and adds it to the mempool, unless a simulation shows that it would fail.
    pub(super) fn submit_system_transaction(&self, body: Body) -> Result<(), RunError> {
        let EngineParts {
            ledger,
            clock,
            mempool,
            key,
            ..
        } = &self.parts;

        let lane = (key.key.account(), SYSTEM_TRANSACTION_NONCE_LANE);
        let next = ledger.next_nonce(&lane)?;
        // Use the later time: the chain's time lags while it is idle, and is ahead after clocks were set
        // back.
        let now = clock.now().max(ledger.state().head().time.plus(1));
        let until = now.0 + SYSTEM_TRANSACTION_VALIDITY_MS;
        let unsigned = Unsigned::new(&ledger.chain, lane.0, next, until, body);
        let mut transaction = Transaction {
            unsigned: Unsigned {
                lane: SYSTEM_TRANSACTION_NONCE_LANE,
                signatures: 1,
                ..unsigned
            },
            // The simulation does not verify signatures.
            signatures: vec![Signed {
                key: key.public(),
                signature: [0; 64],
            }],
        };

        let expected = {
            let state = ledger.state();
            let place = (state.head().sequence.next(), now);
            state.with_next_rules(|state| estimate(&Modules, state, &transaction, place))?
        };
        // A failed transaction would still count against the allowance of free transactions.
        if !expected.is_ok_and(|receipt| receipt.code == 0) {
            return Ok(());
        }

        // Every caller repeats its transaction, so a failed signature needs no retry here.
        let mempool = mempool.clone();
        let id = transaction.unsigned.id();
        key.key.sign_in_background(&id.0, move |signed| {
            if let Ok(signature) = signed {
                transaction.signatures[0].signature = signature;
                mempool.add_system_transaction(transaction, next);
            }
        });
        Ok(())
    }

    /// Submits all evidence of double voting that the chain has not recorded yet. Called repeatedly, because
    /// a transaction may expire while the chain is stalled, and only one at a time can take the lane's next
    /// nonce.
    pub(in crate::consensus) fn submit_evidence(&mut self) -> Result<(), RunError> {
        let state = self.parts.ledger.state();
        let epoch = self.replica.epoch();
        let is_old = |evidence: &Evidence| evidence.first.vote.epoch.0 + REMEMBERED < epoch.0;

        let mut open = Vec::new();
        for evidence in std::mem::take(&mut self.evidence) {
            if !is_old(&evidence) && !duties::is_noted(&*state, &evidence)? {
                open.push(evidence);
            }
        }
        drop(state);
        self.evidence = open;

        self.evidence.iter().try_for_each(|e| {
            self.submit_system_transaction(duties::Act::Evidence(e.encode()).body())
        })
    }

    /// Answers the open roll call, and schedules a retry in case the chain does not record the
    /// answer.
    pub(in crate::consensus) fn answer_roll_call(&mut self, now: Time) -> Result<(), RunError> {
        self.roll_call_at = now.plus(ROLL_CALL_POLL_MS);

        let EngineParts {
            ledger,
            status,
            key,
            peers,
            ..
        } = &self.parts;
        let open = gov::unanswered(Reader(&*ledger.state()), &key.public())?;
        let Some((roll_call, mut connected)) =
            open.filter(|_| status.is_in_validator_set() && self.syncing.is_none())
        else {
            return Ok(());
        };

        let links = [peers.connected_validators(), peers.connected_followers()].concat();
        connected.retain(|key| links.contains(key));
        self.roll_call_at = now.plus(ROLL_CALL_RETRY_MS);
        self.submit_system_transaction(
            gov::Act::Answer {
                roll_call,
                connected,
            }
            .body(),
        )
    }

    /// Publishes this validator's advertised address on the chain if the state has a different one.
    pub(in crate::consensus) fn publish_address(&self) -> Result<(), RunError> {
        let EngineParts {
            ledger,
            status,
            key,
            advertise,
            ..
        } = &self.parts;

        let known = Reader(&*ledger.state()).address(&key.public())?;
        match advertise {
            Some(address) if status.is_in_validator_set() && known.as_ref() != Some(address) => {
                self.submit_system_transaction(duties::Act::Address(address.clone()).body())
            }
            _ => Ok(()),
        }
    }
}
