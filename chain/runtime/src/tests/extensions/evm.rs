//! The ledger's side of the EVM bridge.

use wmall_ledger::TransactionId;

use crate::evm::Attestation::{self, *};
use crate::evm::{
    Act as Evm, BRIDGE, Bridge, EvmAddress, Mandate, OpenTransfer, Outbound, Signatory, Token,
    problems,
};
use crate::tests::fixtures::upgrades::*;

pub(crate) const TOKEN: Token = Token {
    evm_chain: 1,
    address: EvmAddress([9; 20]),
    deployment: [0; 32],
};
pub(crate) const HONEST_SIGNERS: [u8; 3] = [50, 51, 52];
const LYING_SIGNER: u8 = 53;
const LIMIT: u64 = 100;

pub(crate) fn committee_mandate(number: u64, signers: &[u8]) -> Mandate {
    let signers = signers.iter().map(|who| Signatory {
        account: account(*who),
        address: EvmAddress([*who; 20]),
    });
    Mandate {
        number,
        signers: signers.collect(),
        daily_limit: LIMIT,
        minimum: 2,
    }
}

pub(crate) fn appoint_committee_action(mandate: Mandate) -> Body {
    Evm::Appoint {
        token: TOKEN,
        mandate,
    }
    .body()
}

fn send_to_evm_action(units: u64) -> Body {
    Evm::Send {
        to: EvmAddress([1; 20]),
        units,
        timeout_s: 3600,
        reference: String::new(),
    }
    .body()
}

pub(crate) fn expiry_attestation(transfer: TransactionId, time_s: u64) -> Attestation {
    Expired {
        transfer,
        block: time_s,
        time_s,
    }
}

fn burn_attestation(number: u64, units: u64) -> Attestation {
    Burnt {
        number,
        to: account(CAROL),
        units,
    }
}

impl Chain {
    /// Returns a chain whose bridge has a committee of three honest signers and `LYING_SIGNER`.
    pub(crate) fn with_evm_bridge() -> Self {
        let mut chain = Self::with_listed_wmall(&[TEA_SHOP])
            .upgraded()
            .with_module_parameter("ledger.restricted", 1);
        let first = committee_mandate(1, &[50, 51, 52, LYING_SIGNER]);
        chain.send_ok(COUNCIL, appoint_committee_action(first.clone()));
        chain.fails(TEA_SHOP, send_to_evm_action(5), "no_evm_bridge");

        chain.attest(
            &HONEST_SIGNERS,
            &[Installed {
                token: TOKEN,
                mandate: first,
            }],
        );
        chain
    }

    pub(crate) fn attest(&mut self, signers: &[u8], all: &[Attestation]) {
        signers
            .iter()
            .for_each(|who| self.send_ok(*who, Evm::Attest(all.into()).body()));
    }

    pub(crate) fn evm_bridge_state(&self) -> Bridge {
        Reader(&self.state).get(&BRIDGE, &()).unwrap().unwrap()
    }

    /// Has `TEA_SHOP` send WMALL to the EVM chain. Returns the transfer, or `None` if it was rejected.
    pub(crate) fn send_to_evm(&mut self, units: u64) -> Option<Outbound> {
        let from = self.evm_bridge_state().transfers;
        self.send_for_result_code(TEA_SHOP, send_to_evm_action(units));
        self.query_module::<Vec<OpenTransfer>>("evm", json!({ "open": { "from": from } }))
            .pop()
            .map(|open| open.transfer)
    }
}

#[test]
fn refund_needs_quorum_and_block_past_deadline() {
    let mut chain = Chain::with_evm_bridge();
    let before = chain.balance_of(TEA_SHOP, WMALL);
    let Outbound { id, deadline_s, .. } = chain.send_to_evm(90).unwrap();

    [1, 11]
        .into_iter()
        .for_each(|units| chain.fails(TEA_SHOP, send_to_evm_action(units), "evm_limit"));
    chain.fails(
        TEA_SHOP,
        Evm::Attest(vec![expiry_attestation(id, u64::MAX)]).body(),
        "not_evm_signer",
    );

    chain.advance_time(2 * HOUR);
    chain.attest(
        &HONEST_SIGNERS,
        &[
            Approve {
                transfer: id,
                signature: vec![0; 65],
            },
            expiry_attestation(id, deadline_s),
        ],
    );
    chain.attest(
        &[LYING_SIGNER, LYING_SIGNER, 50],
        &[expiry_attestation(id, deadline_s + 1)],
    );
    assert_eq!(chain.balance_of(TEA_SHOP, WMALL), before - 90);

    chain.send_ok(50, Evm::Report { is_healthy: true }.body());
    assert_eq!(
        problems(Reader(&chain.state), chain.last_block_time_ms())
            .unwrap()
            .len(),
        4,
        "one transfer and three signers"
    );

    chain.attest(
        &[51, 52, 50, LYING_SIGNER],
        &[expiry_attestation(id, deadline_s + 9)],
    );
    assert_eq!(chain.balance_of(TEA_SHOP, WMALL), before);
    chain.send_ok(TEA_SHOP, send_to_evm_action(LIMIT));
}

#[test]
fn each_valid_burn_unlocks_once_within_daily_limit() {
    let mut chain = Chain::with_evm_bridge();
    let first = chain.send_to_evm(LIMIT).unwrap().id;
    chain.advance_time(DAY);
    let second = chain.send_to_evm(LIMIT).unwrap().id;

    let all = [
        Burnt {
            number: 0,
            to: AccountId(BRIDGE.key(&())),
            units: 5,
        },
        burn_attestation(2, 60),
        burn_attestation(1, 70),
        burn_attestation(99, 1),
    ];
    chain.attest(&HONEST_SIGNERS, &all);
    assert_eq!(
        chain.balance_of(CAROL, WMALL),
        0,
        "open transfers can still be refunded"
    );

    chain.attest(
        &HONEST_SIGNERS,
        &[Minted { transfer: first }, Minted { transfer: second }],
    );
    assert_eq!(
        (chain.balance_of(CAROL, WMALL), chain.allowance(CAROL)),
        (LIMIT, 256)
    );

    chain.advance_time(DAY);
    chain.attest(&HONEST_SIGNERS, &all);
    assert_eq!(
        (
            chain.balance_of(CAROL, WMALL),
            chain.evm_bridge_state().next_burn
        ),
        (130, 3)
    );

    chain.advance_time(DAY);
    chain.attest(&HONEST_SIGNERS, &[burn_attestation(3, 80)]);
    assert_eq!(chain.balance_of(CAROL, WMALL), 200);

    chain.send_ok(TEA_SHOP, Evm::Cover { units: 10 }.body());
    assert_eq!(chain.balance_of(CAROL, WMALL), 210);
}

#[test]
fn one_signer_pauses_and_the_next_committee_resumes() {
    let mut chain = Chain::with_evm_bridge();
    let resume = |pause| {
        [Resume {
            pause,
            signature: vec![0; 65],
        }]
    };

    chain.fails(TEA_SHOP, Evm::Pause.body(), "not_evm_signer");
    (0..2).for_each(|_| chain.send_ok(LYING_SIGNER, Evm::Pause.body()));
    chain.attest(&HONEST_SIGNERS, &resume(1));
    chain.attest(&HONEST_SIGNERS[..2], &resume(2));
    chain.fails(TEA_SHOP, send_to_evm_action(5), "evm_paused");

    for weak in [
        &[][..],
        &HONEST_SIGNERS,
        &[50, 51, 52, 52],
        &[0, 50, 51, 52],
    ] {
        chain.fails(
            COUNCIL,
            appoint_committee_action(committee_mandate(2, weak)),
            "weak_committee",
        );
    }

    let next = committee_mandate(2, &[50, 51, 52, 54]);
    chain.send_ok(COUNCIL, appoint_committee_action(next.clone()));
    chain.attest(
        &[50, 51, 54],
        &[Endorse {
            signature: vec![0; 65],
        }],
    );
    chain.attest(
        &[52],
        &[Endorse {
            signature: vec![0; 65],
        }],
    );
    chain.fails(
        COUNCIL,
        appoint_committee_action(committee_mandate(2, &[50, 51, 52, 55])),
        "out_of_bounds",
    );

    chain.attest(
        &[50, 51, 54],
        &[Installed {
            token: TOKEN,
            mandate: next,
        }],
    );
    chain.fails(LYING_SIGNER, Evm::Pause.body(), "not_evm_signer");

    chain.send_ok(COUNCIL, Evm::Halt { is_halted: true }.body());
    chain.attest(&[50, 51, 54], &resume(2));
    chain.fails(TEA_SHOP, send_to_evm_action(5), "evm_paused");
    chain.send_ok(COUNCIL, Evm::Halt { is_halted: false }.body());
    chain.send_ok(TEA_SHOP, send_to_evm_action(5));

    let vault = Evm::OpenVault {
        evm_chain: 1,
        address: TOKEN.address,
        quote: Default::default(),
    }
    .body();
    chain.fails(TEA_SHOP, vault.clone(), "wrong_role");
    chain.send_ok(GATEWAY, vault.clone());
    chain.fails(GATEWAY, vault, "has_vault");

    chain.continue_as_successor_chain(20..24);
    assert_eq!(chain.evm_bridge_state().state(), "halted");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// The test models the token contract. Honest signers attest its state at random times, and one
    /// signer attests the opposite.
    #[test]
    fn supply_never_exceeds_the_locked_wmall(steps in prop::collection::vec((0..7, 2..40u64), 60)) {
        let mut chain = Chain::with_evm_bridge();
        let mut transfers = Vec::<(Outbound, bool)>::new();
        let mut burns = Vec::new();
        let mut supply = 0;

        let settle = [(6, 500), (4, 0), (4, 1), (4, 2)].repeat(8);
        for (kind, number) in steps.into_iter().chain(settle) {
            let now_s = chain.last_block_time_ms() / 1000;
            match kind {
                0 => transfers.extend(chain.send_to_evm(number).map(|sent| (sent, false))),
                1 => if let Some((sent, is_minted)) = transfers.iter_mut().find(|(sent, is_minted)| !is_minted && now_s <= sent.deadline_s) {
                    *is_minted = true;
                    supply += sent.units;
                }
                2 if number <= supply => {
                    burns.push(number);
                    supply -= number;
                }
                3..=5 => {
                    let lies = kind == 3;
                    let outcomes = transfers.iter().map(|(sent, is_minted)| match *is_minted != lies {
                        true => Minted { transfer: sent.id },
                        false => expiry_attestation(sent.id, if lies { u64::MAX } else { now_s }),
                    });
                    let all = Vec::from_iter(outcomes.chain((0..).zip(&burns).map(|(at, units)| burn_attestation(at, units + u64::from(lies)))));
                    all.chunks(32).for_each(|some| chain.attest(&[if lies { LYING_SIGNER } else { HONEST_SIGNERS[number as usize % 3] }], some));
                }
                _ => chain.advance_time(number * 3 * MINUTE),
            }
            prop_assert!(supply <= chain.account_balance(&pot(25, "locked"), WMALL));
        }

        prop_assert_eq!((chain.account_balance(&pot(25, "locked"), WMALL), chain.balance_of(CAROL, WMALL)), (supply, burns.iter().sum()));
    }
}
