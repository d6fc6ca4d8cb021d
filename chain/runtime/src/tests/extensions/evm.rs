//! The ledger's side of the EVM bridge.

use proptest::prelude::*;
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
pub(crate) const HONEST: [u8; 3] = [50, 51, 52];
const LIAR: u8 = 53;
const LIMIT: u64 = 100;

pub(crate) fn mandate(number: u64, signers: &[u8]) -> Mandate {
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

pub(crate) fn appoint(mandate: Mandate) -> Body {
    Evm::Appoint {
        token: TOKEN,
        mandate,
    }
    .body()
}

fn send(units: u64) -> Body {
    Evm::Send {
        to: EvmAddress([1; 20]),
        units,
        timeout_s: 3600,
        reference: String::new(),
    }
    .body()
}

pub(crate) fn expired(transfer: TransactionId, time_s: u64) -> Attestation {
    Expired {
        transfer,
        block: time_s,
        time_s,
    }
}

fn burnt(number: u64, units: u64) -> Attestation {
    Burnt {
        number,
        to: account(CAROL),
        units,
    }
}

impl Chain {
    /// Returns a chain whose bridge has a committee of three honest signers and `LIAR`.
    pub(crate) fn bridged() -> Self {
        let mut chain = Self::listed(&[TEA]).upgraded().with("ledger.restricted", 1);
        let first = mandate(1, &[50, 51, 52, LIAR]);
        chain.ok(COUNCIL, appoint(first.clone()));
        chain.fails(TEA, send(5), "no_evm_bridge");

        chain.attest(
            &HONEST,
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
            .for_each(|who| self.ok(*who, Evm::Attest(all.into()).body()));
    }

    pub(crate) fn bridge(&self) -> Bridge {
        Reader(&self.state).get(&BRIDGE, &()).unwrap().unwrap()
    }

    /// Has `TEA` send WMALL to the EVM chain. Returns the transfer, or `None` if it was rejected.
    pub(crate) fn send_to_evm(&mut self, units: u64) -> Option<Outbound> {
        let from = self.bridge().transfers;
        self.code(TEA, send(units));
        self.ask::<Vec<OpenTransfer>>("evm", json!({ "open": { "from": from } }))
            .pop()
            .map(|open| open.transfer)
    }
}

#[test]
fn refund_needs_quorum_and_block_past_deadline() {
    let mut chain = Chain::bridged();
    let before = chain.has(TEA, WMALL);
    let Outbound { id, deadline_s, .. } = chain.send_to_evm(90).unwrap();

    [1, 11]
        .into_iter()
        .for_each(|units| chain.fails(TEA, send(units), "evm_limit"));
    chain.fails(
        TEA,
        Evm::Attest(vec![expired(id, u64::MAX)]).body(),
        "not_evm_signer",
    );

    chain.pass(2 * HOUR);
    chain.attest(
        &HONEST,
        &[
            Approve {
                transfer: id,
                signature: vec![0; 65],
            },
            expired(id, deadline_s),
        ],
    );
    chain.attest(&[LIAR, LIAR, 50], &[expired(id, deadline_s + 1)]);
    assert_eq!(chain.has(TEA, WMALL), before - 90);

    chain.ok(50, Evm::Report { is_healthy: true }.body());
    assert_eq!(
        problems(Reader(&chain.state), chain.time()).unwrap().len(),
        4,
        "one transfer and three signers"
    );

    chain.attest(&[51, 52, 50, LIAR], &[expired(id, deadline_s + 9)]);
    assert_eq!(chain.has(TEA, WMALL), before);
    chain.ok(TEA, send(LIMIT));
}

#[test]
fn burns_release_once_within_limit_despite_bad_burn() {
    let mut chain = Chain::bridged();
    let first = chain.send_to_evm(LIMIT).unwrap().id;
    chain.pass(DAY);
    let second = chain.send_to_evm(LIMIT).unwrap().id;

    let all = [
        Burnt {
            number: 0,
            to: AccountId(BRIDGE.key(&())),
            units: 5,
        },
        burnt(2, 60),
        burnt(1, 70),
        burnt(99, 1),
    ];
    chain.attest(&HONEST, &all);
    assert_eq!(
        chain.has(CAROL, WMALL),
        0,
        "open transfers can still be refunded"
    );

    chain.attest(
        &HONEST,
        &[Minted { transfer: first }, Minted { transfer: second }],
    );
    assert_eq!(
        (chain.has(CAROL, WMALL), chain.allowance(CAROL)),
        (LIMIT, 256)
    );

    chain.pass(DAY);
    chain.attest(&HONEST, &all);
    assert_eq!(
        (chain.has(CAROL, WMALL), chain.bridge().next_burn),
        (130, 3)
    );

    chain.pass(DAY);
    chain.attest(&HONEST, &[burnt(3, 80)]);
    assert_eq!(chain.has(CAROL, WMALL), 200);

    chain.ok(TEA, Evm::Cover { units: 10 }.body());
    assert_eq!(chain.has(CAROL, WMALL), 210);
}

#[test]
fn one_signer_pauses_and_the_next_committee_resumes() {
    let mut chain = Chain::bridged();
    let resume = |pause| {
        [Resume {
            pause,
            signature: vec![0; 65],
        }]
    };

    chain.fails(TEA, Evm::Pause.body(), "not_evm_signer");
    (0..2).for_each(|_| chain.ok(LIAR, Evm::Pause.body()));
    chain.attest(&HONEST, &resume(1));
    chain.attest(&HONEST[..2], &resume(2));
    chain.fails(TEA, send(5), "evm_paused");

    for weak in [&[][..], &HONEST, &[50, 51, 52, 52], &[0, 50, 51, 52]] {
        chain.fails(COUNCIL, appoint(mandate(2, weak)), "weak_committee");
    }

    let next = mandate(2, &[50, 51, 52, 54]);
    chain.ok(COUNCIL, appoint(next.clone()));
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
        appoint(mandate(2, &[50, 51, 52, 55])),
        "out_of_bounds",
    );

    chain.attest(
        &[50, 51, 54],
        &[Installed {
            token: TOKEN,
            mandate: next,
        }],
    );
    chain.fails(LIAR, Evm::Pause.body(), "not_evm_signer");

    chain.ok(COUNCIL, Evm::Halt { is_halted: true }.body());
    chain.attest(&[50, 51, 54], &resume(2));
    chain.fails(TEA, send(5), "evm_paused");
    chain.ok(COUNCIL, Evm::Halt { is_halted: false }.body());
    chain.ok(TEA, send(5));

    let vault = Evm::OpenVault {
        evm_chain: 1,
        address: TOKEN.address,
        quote: Default::default(),
    }
    .body();
    chain.fails(TEA, vault.clone(), "wrong_role");
    chain.ok(GATEWAY, vault.clone());
    chain.fails(GATEWAY, vault, "has_vault");

    chain.succeed(20..24);
    assert_eq!(chain.bridge().state(), "halted");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// The test models the token contract. Honest signers attest its state at random times, and one
    /// signer attests the opposite.
    #[test]
    fn supply_never_exceeds_the_locked_wmall(steps in prop::collection::vec((0..7, 2..40u64), 60)) {
        let mut chain = Chain::bridged();
        let mut transfers = Vec::<(Outbound, bool)>::new();
        let mut burns = Vec::new();
        let mut supply = 0;

        let settle = [(6, 500), (4, 0), (4, 1), (4, 2)].repeat(8);
        for (kind, number) in steps.into_iter().chain(settle) {
            let now_s = chain.time() / 1000;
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
                        false => expired(sent.id, if lies { u64::MAX } else { now_s }),
                    });
                    let all = Vec::from_iter(outcomes.chain((0..).zip(&burns).map(|(at, units)| burnt(at, units + u64::from(lies)))));
                    all.chunks(32).for_each(|some| chain.attest(&[if lies { LIAR } else { HONEST[number as usize % 3] }], some));
                }
                _ => chain.pass(number * 3 * MINUTE),
            }
            prop_assert!(supply <= chain.held(&pot(25, "locked"), WMALL));
        }

        prop_assert_eq!((chain.held(&pot(25, "locked"), WMALL), chain.has(CAROL, WMALL)), (supply, burns.iter().sum()));
    }
}
