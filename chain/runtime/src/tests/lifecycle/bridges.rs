//! The bridges to a channel and to an EVM chain. The model plays the far side of both.

use super::actions::{PlannedAction, action_that_may_fail, action_that_must_succeed};
use super::*;
use crate::channels::{Act as Channels, CLAIMED, OUTBOX, PEERS, Side as BridgeSide, Transfer};
use crate::evm::{Act as Evm, Attestation, EvmAddress, OpenTransfer};
use crate::tests::extensions::evm::{
    HONEST_SIGNERS, TOKEN, appoint_committee_action, committee_mandate, expiry_attestation,
};
use crate::tests::ledger::light_client::certify_last_block;
use crate::tests::privacy::channels::{numbered_chain, send};

/// The account that relays the channel's proofs.
const RELAY_ACCOUNT: u8 = ARBITER;
const BRIDGE_TRANSFER_AMOUNT: u64 = 4;

fn new_channel_chain() -> Chain {
    numbered_chain(1)
}

pub(super) fn connect(chain: &mut Chain) {
    let connect = Channels::Connect {
        peer: new_channel_chain().id.0.0,
        epoch: 0,
        validators: GENESIS_VALIDATORS.map(test_public_key).into(),
        side: BridgeSide::Lock { asset: POINT },
    };
    chain.send_ok(COUNCIL, connect.body());

    let mandate = committee_mandate(1, &[50, 51, 52, 53]);
    chain.send_ok(COUNCIL, appoint_committee_action(mandate.clone()));
    chain.attest(
        &HONEST_SIGNERS,
        &[Attestation::Installed {
            token: TOKEN,
            mandate,
        }],
    );
}

/// Builds a certified channel state at `at_ms` that contains `entry`, and returns a proof for each of `keys`.
fn channel_proofs(entry: Option<(Key, Vec<u8>)>, at_ms: u64, keys: &[Key]) -> Vec<Vec<u8>> {
    let mut channel = new_channel_chain();
    channel.now = at_ms;
    let done = channel.execute_block(Vec::new());
    channel.state.extend(entry);

    let certified = certify_last_block(&channel, &done, &GENESIS_VALIDATORS);
    let leaves = Vec::from_iter(channel.state.clone());
    keys.iter()
        .map(|key| encode(&(&certified, prove_key(&leaves, key))))
        .collect()
}

impl World {
    fn outbox(&self) -> Vec<Transfer> {
        let all = self
            .state()
            .scan(&OUTBOX, 0..=u128::MAX, usize::MAX)
            .unwrap();
        all.into_iter().map(|(_, transfer)| transfer).collect()
    }

    /// Returns the units that a party has in transit to the channel. The channel can claim them
    /// without asking this chain.
    pub(super) fn units_sent_to_channel(&self, who: u8) -> u64 {
        let own = self
            .outbox()
            .into_iter()
            .filter(|transfer| transfer.from == account(who));
        own.map(|transfer| transfer.units).sum()
    }

    /// Returns the ids that this chain has had, oldest first.
    fn chain_ids(&self) -> Vec<[u8; 32]> {
        let earlier = self.state().get(&wmall_ledger::PREDECESSORS, &()).unwrap();
        earlier
            .into_iter()
            .flatten()
            .chain([self.chain.id.0.0])
            .collect()
    }

    pub(super) fn send_to_channel(&mut self, who: u8) -> Option<PlannedAction> {
        action_that_may_fail(
            who,
            send(new_channel_chain().id, who, BRIDGE_TRANSFER_AMOUNT, HOUR),
        )
    }

    pub(super) fn settle_with_channel(&mut self, is_claimed: bool) -> Option<PlannedAction> {
        let Transfer {
            id, deadline_ms, ..
        } = self.pick(&self.outbox())?;
        let keys = Vec::from_iter(
            self.chain_ids()
                .into_iter()
                .map(|own| CLAIMED.key(&(own, id))),
        );

        let claim = is_claimed.then(|| (keys[0], Vec::new()));
        let proofs = channel_proofs(claim, deadline_ms, &keys);
        let proof = match &proofs[..] {
            [only] => only.clone(),
            _ => encode(&proofs),
        };
        action_that_must_succeed(RELAY_ACCOUNT, Channels::Settle { id, proof }.body(), &[])
    }

    pub(super) fn return_from_channel(&mut self, who: u8) -> Option<PlannedAction> {
        let peer = new_channel_chain().id.0.0;
        let locked = self.state().get(&PEERS, &peer).unwrap()?.locked;
        (locked > self.outbox().len() as u64 * BRIDGE_TRANSFER_AMOUNT).then_some(())?;

        self.last_reference += 1;
        let id = self.last_reference;
        let transfer = Transfer {
            id,
            peer: self.chain_ids()[0],
            from: account(who),
            to: account(who),
            units: BRIDGE_TRANSFER_AMOUNT,
            is_return: true,
            deadline_ms: self.chain.last_block_time_ms() + HOUR,
        };

        let key = OUTBOX.key(&Position(id.into()));
        let proof = channel_proofs(
            Some((key, encode(&transfer))),
            self.chain.last_block_time_ms(),
            &[key],
        )
        .remove(0);
        action_that_must_succeed(
            RELAY_ACCOUNT,
            Channels::Claim { peer, id, proof }.body(),
            &[],
        )
    }

    pub(super) fn send_to_evm(&mut self, who: u8) -> Option<PlannedAction> {
        let send = Evm::Send {
            to: EvmAddress([1; 20]),
            units: BRIDGE_TRANSFER_AMOUNT,
            timeout_s: 7 * 86_400,
            reference: self.next_reference(),
        };
        action_that_may_fail(who, send.body())
    }

    fn evm_transfers(&self) -> Vec<OpenTransfer> {
        self.chain
            .query_module("evm", json!({ "open": { "from": 0 } }))
    }

    /// Sends the attestations of a quorum of signers, except the last. Returns the last attestation
    /// as a planned action that must succeed.
    fn attest_by_quorum(&mut self, attestation: Attestation) -> Option<PlannedAction> {
        let body = Evm::Attest(vec![attestation]).body();
        for signer in &HONEST_SIGNERS[1..] {
            self.send_ok(*signer, body.clone());
        }
        action_that_must_succeed(HONEST_SIGNERS[0], body, &[])
    }

    /// Has the signers approve the newest transfer. The token mints it if the ledger has kept their signatures.
    pub(super) fn mint_on_evm(&mut self, _: u8) -> Option<PlannedAction> {
        let transfer = self.evm_transfers().pop()?.transfer.id;
        let last = self.attest_by_quorum(Attestation::Approve {
            transfer,
            signature: vec![0; 65],
        })?;
        self.send_ok(last.sender, last.body);

        (self.evm_transfers().pop()?.votes.len() == HONEST_SIGNERS.len()).then_some(())?;
        self.attest_by_quorum(Attestation::Minted { transfer })
    }

    pub(super) fn expire_on_evm(&mut self, _: u8) -> Option<PlannedAction> {
        let transfer = self.evm_transfers().into_iter().next()?.transfer;
        self.attest_by_quorum(expiry_attestation(transfer.id, transfer.deadline_s + 1))
    }

    pub(super) fn burn_on_evm(&mut self, who: u8) -> Option<PlannedAction> {
        let bridge = self.chain.evm_bridge_state();
        let number = bridge.next_burn;
        (number * BRIDGE_TRANSFER_AMOUNT < bridge.minted).then_some(())?;

        self.attest_by_quorum(Attestation::Burnt {
            number,
            to: account(who),
            units: BRIDGE_TRANSFER_AMOUNT,
        })
    }
}
