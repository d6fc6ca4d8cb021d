//! Result codes, fees, signatures and proofs of basic transactions, and random histories compared
//! with a naive model.

use crate::tests::*;

fn send_with_nonce(
    chain: &mut Chain,
    sender: u8,
    nonce: u64,
    body: Body,
) -> Result<(u16, u64), Skipped> {
    let unsigned = chain.unsigned_transaction(sender, nonce, body);
    chain.run_single_transaction(sign_transaction(unsigned, &[sender]))
}

#[test]
fn each_failure_has_its_own_result_code() {
    let mut chain = Chain::without_fees();
    let done = Ok((0, 0));
    let code = |code: Code| Ok((code as u16, 0));
    assert_eq!(send_with_nonce(&mut chain, 1, 0, transfer(2, 5)), done);
    assert_eq!(
        (chain.balance(&account(1)), chain.balance(&account(2))),
        (995, 1005)
    );

    // A used nonce, a nonce gap, and an independent lane.
    assert_eq!(
        send_with_nonce(&mut chain, 1, 0, transfer(2, 5)),
        Err(Skipped::Used)
    );
    assert_eq!(
        send_with_nonce(&mut chain, 1, 2, transfer(2, 5)),
        Err(Skipped::Gap { next: 1 })
    );
    let other_lane = Unsigned {
        lane: 15,
        ..chain.unsigned_transaction(1, 0, transfer(2, 5))
    };
    assert_eq!(
        chain.run_single_transaction(sign_transaction(other_lane, &[1])),
        done
    );

    // Expired, or expiring too far in the future.
    for until in [START_TIME_MS, START_TIME_MS + 86_400_000 + 100] {
        let late = Unsigned {
            valid_until_ms: until,
            ..chain.unsigned_transaction(1, 1, transfer(2, 5))
        };
        assert_eq!(
            chain.run_single_transaction(sign_transaction(late, &[1])),
            Err(Skipped::Expired)
        );
    }

    // An unauthorized signer.
    assert_eq!(
        chain.run_single_transaction(sign_transaction(
            chain.unsigned_transaction(1, 1, transfer(2, 5)),
            &[2]
        )),
        Err(Skipped::NotAllowed)
    );

    // Invalid bodies: each consumes a nonce and has no other effect.
    let to_many = |count| {
        Act::Transfer {
            asset: POINTS_ASSET_ID,
            outputs: vec![(account(3), 1); count],
        }
        .body()
    };
    let rising = |count| {
        Vec::from_iter(std::collections::BTreeSet::from_iter(
            (0..count).map(test_public_key),
        ))
    };
    let many_keys = |count| {
        SetKeys {
            keys: rising(count),
            threshold: 1,
        }
        .body()
    };

    let bad = [
        (transfer(2, 0), Code::OutOfBounds),
        (transfer(2, 5000), Code::TooLittle),
        (to_many(0), Code::OutOfBounds),
        (to_many(257), Code::OutOfBounds),
        (many_keys(17), Code::BadKeys),
        (
            Act::Transfer {
                asset: AssetId(7),
                outputs: vec![(account(2), 1)],
            }
            .body(),
            Code::UnknownAsset,
        ),
        (
            Act::Transfer {
                asset: POINTS_ASSET_ID,
                outputs: vec![(account(2), 900), (account(3), 900)],
            }
            .body(),
            Code::TooLittle,
        ),
        (
            Act::Issue {
                asset: POINTS_ASSET_ID,
                to: account(1),
                units: 1,
            }
            .body(),
            Code::NotIssuer,
        ),
        (
            Act::Burn {
                asset: POINTS_ASSET_ID,
                units: 0,
            }
            .body(),
            Code::OutOfBounds,
        ),
        (
            Act::Create {
                name: String::new(),
                decimals: 0,
            }
            .body(),
            Code::OutOfBounds,
        ),
        (
            Record {
                topic: "t".into(),
                data: vec![0; MAX_DATA + 1],
            }
            .body(),
            Code::OutOfBounds,
        ),
        (
            SetKeys {
                keys: vec![test_public_key(2), test_public_key(2)],
                threshold: 1,
            }
            .body(),
            Code::BadKeys,
        ),
        (
            SetKeys {
                keys: vec![test_public_key(2)],
                threshold: 2,
            }
            .body(),
            Code::BadKeys,
        ),
        (
            Body {
                module: 99,
                payload: vec![],
            },
            Code::UnknownModule,
        ),
        (
            Body {
                module: 1,
                payload: vec![1, 2, 3],
            },
            Code::Malformed,
        ),
    ];

    let before = chain.balance(&account(1));
    for (nonce, (body, expected)) in (1..).zip(bad) {
        assert_eq!(
            send_with_nonce(&mut chain, 1, nonce, body),
            code(expected),
            "{expected:?}"
        );
    }
    assert_eq!(chain.balance(&account(1)), before);

    // A transfer to self leaves the balance unchanged. An issue that would overflow fails.
    assert_eq!(send_with_nonce(&mut chain, 3, 0, transfer(3, 10)), done);
    assert_eq!(chain.balance(&account(3)), 1000);
    let most = Act::Issue {
        asset: POINTS_ASSET_ID,
        to: account(0),
        units: u64::MAX,
    }
    .body();
    assert_eq!(
        send_with_nonce(&mut chain, 0, 0, most),
        code(Code::Overflow)
    );

    // The maximum numbers of outputs and keys are accepted.
    for (nonce, body) in (0..).zip([to_many(256), many_keys(16)]) {
        assert_eq!(send_with_nonce(&mut chain, 2, nonce, body), done);
    }
}

#[test]
fn scheduled_transfer_runs_in_first_due_block() {
    let mut chain = Chain::new(FeeRule {
        asset: POINTS_ASSET_ID,
        base: 0,
        per_byte: 0,
        per_leaf: 1,
    });
    let at = |chain: &Chain, blocks: u64| chain.now + chain.sequence + blocks;
    let later = |units, at_ms| {
        Act::Schedule {
            asset: POINTS_ASSET_ID,
            to: account(2),
            units,
            at_ms,
        }
        .body()
    };
    let cheap = |unsigned| Unsigned {
        max_fee: 10,
        ..unsigned
    };

    for (nonce, bad) in (0..).zip([
        later(0, at(&chain, 9)),
        later(5, at(&chain, 0)),
        later(5, u64::MAX),
    ]) {
        let found = chain.run_single_transaction(sign_transaction(
            cheap(chain.unsigned_transaction(1, nonce, bad)),
            &[1],
        ));
        assert_eq!(found.unwrap().0, Code::OutOfBounds as u16);
    }

    // Schedule more actions than one block runs. The last one sent is due first.
    let count = DUE_AT_ONCE as u64 + 10;
    let due = at(&chain, 5);
    let act = |nonce| {
        sign_transaction(
            cheap(chain.unsigned_transaction(
                3,
                nonce,
                later(1, due + u64::from(nonce < count - 1)),
            )),
            &[3],
        )
    };
    let done = chain.execute_block((0..count).map(act).collect());
    assert_eq!(done.wake_at, Some(Time(due)));
    assert_eq!(
        (
            chain.balance(&account(2)),
            chain.balance(&pot(1, "scheduled"))
        ),
        (1000, count)
    );

    while chain.now + chain.sequence + 1 < due {
        assert_eq!(chain.execute_block(vec![]).wake_at, Some(Time(due)));
    }
    let waits = [
        (1, Some(due + 1)),
        (DUE_AT_ONCE as u64 + 1, Some(due + 1)),
        (count, None),
    ];
    for (given, next) in waits {
        // Transactions in the same block can already spend the credited units.
        let nonce = waits.iter().position(|wait| wait.0 == given).unwrap() as u64;
        let spent = sign_transaction(
            cheap(chain.unsigned_transaction(
                2,
                nonce,
                transfer(4, 1000 * u64::from(nonce == 0) + 1),
            )),
            &[2],
        );
        let done = chain.execute_block(vec![spent]);
        assert!(
            matches!(&done.outcomes[0], Outcome::Done(receipt) if receipt.code != 16),
            "{nonce}"
        );
        assert_eq!(
            (done.wake_at, chain.balance(&pot(1, "scheduled"))),
            (next.map(Time), count - given)
        );
    }
}

#[test]
fn estimated_fee_equals_charged_fee() {
    let mut chain = Chain::new(FeeRule {
        asset: POINTS_ASSET_ID,
        base: 0,
        per_byte: 1,
        per_leaf: 20,
    });

    for (nonce, body) in (0..).zip([transfer(11, 5), transfer(11, 5), transfer(2, 5000)]) {
        let mut draft =
            sign_transaction(chain.unsigned_transaction(1, nonce + 7, body.clone()), &[1]);
        draft.signatures[0].signature = [0; 64];
        let place = (Sequence(chain.sequence + 1), Time(START_TIME_MS + 50));
        let told = estimate(&Modules, &chain.state, &draft, place)
            .unwrap()
            .unwrap();

        let max_fee = told.fee;
        let sent = sign_transaction(
            Unsigned {
                max_fee,
                ..chain.unsigned_transaction(1, nonce, body)
            },
            &[1],
        );
        assert_eq!(
            chain.run_single_transaction(sent),
            Ok((told.code, told.fee))
        );
    }

    let poor = sign_transaction(chain.unsigned_transaction(12, 0, transfer(1, 1)), &[12]);
    let place = (Sequence(chain.sequence + 1), Time(START_TIME_MS + 50));
    let told = estimate(&Modules, &chain.state, &poor, place).unwrap();
    assert!(matches!(told, Err(Skipped::CannotPay { .. })), "{told:?}");
}

#[test]
fn multisig_account_enforces_its_threshold() {
    let mut chain = Chain::without_fees();
    let mut keys = vec![test_public_key(5), test_public_key(6), test_public_key(7)];
    keys.sort_unstable();
    let shared = SetKeys { keys, threshold: 2 }.body();
    assert_eq!(send_with_nonce(&mut chain, 1, 0, shared), Ok((0, 0)));

    for (by, expected) in [
        (&[1][..], Err(Skipped::NotAllowed)),
        (&[5], Err(Skipped::NotAllowed)),
        (&[1, 5], Err(Skipped::NotAllowed)),
        (&[5, 7], Ok((0, 0))),
    ] {
        assert_eq!(
            chain.run_single_transaction(sign_transaction(
                chain.unsigned_transaction(1, 1, transfer(2, 5)),
                by
            )),
            expected,
            "{by:?}"
        );
    }
}

#[test]
fn fee_payer_is_charged_even_if_the_body_fails() {
    let mut chain = Chain::new(FeeRule {
        asset: POINTS_ASSET_ID,
        base: 10,
        per_byte: 0,
        per_leaf: 100,
    });
    let with = |unsigned: Unsigned, max_fee: u64| Unsigned {
        max_fee,
        ..unsigned
    };

    // The sender's first transaction also pays for adding its account to the state.
    assert_eq!(
        chain.run_single_transaction(sign_transaction(
            with(chain.unsigned_transaction(1, 0, transfer(2, 5)), 109),
            &[1]
        )),
        Err(Skipped::CannotPay { fee: 110 })
    );
    assert_eq!(
        chain.run_single_transaction(sign_transaction(
            with(chain.unsigned_transaction(1, 0, transfer(2, 5)), 110),
            &[1]
        )),
        Ok((0, 110))
    );
    assert_eq!(
        (chain.balance(&account(1)), chain.balance(&pot(0, "fees"))),
        (885, 110)
    );

    // A failed body pays only the minimum fee.
    let failed = chain.run_single_transaction(sign_transaction(
        with(chain.unsigned_transaction(1, 1, transfer(2, 5000)), 500),
        &[1],
    ));
    assert_eq!(failed, Ok((Code::TooLittle as u16, 10)));

    // A body that adds more keys than `max_fee` covers has no effect.
    let newcomer = transfer(11, 5);
    assert_eq!(
        chain.run_single_transaction(sign_transaction(
            with(chain.unsigned_transaction(1, 2, newcomer.clone()), 50),
            &[1]
        )),
        Ok((1, 10))
    );
    assert_eq!(
        chain.run_single_transaction(sign_transaction(
            with(chain.unsigned_transaction(1, 3, newcomer), 200),
            &[1]
        )),
        Ok((0, 110))
    );

    // A separate fee payer must sign too.
    let paid = Unsigned {
        fee_payer: Some(account(4)),
        ..with(chain.unsigned_transaction(1, 4, transfer(2, 5)), 500)
    };
    assert_eq!(
        chain.run_single_transaction(sign_transaction(paid.clone(), &[1])),
        Err(Skipped::NotAllowed)
    );
    let before = chain.balance(&account(4));
    assert_eq!(
        chain.run_single_transaction(sign_transaction(paid, &[1, 4])),
        Ok((0, 10))
    );
    assert_eq!(chain.balance(&account(4)), before - 10);
}

#[test]
fn invalid_transactions_fail_stateless_checks() {
    let chain = Chain::without_fees();
    let good = sign_transaction(chain.unsigned_transaction(1, 0, transfer(2, 5)), &[1, 2]);
    let check =
        |transaction: &Transaction| Transaction::check(&encode(transaction), &chain.id, &Zip215);
    assert_eq!(check(&good), Ok(good.clone()));

    let mut twice = good.clone();
    twice.signatures[1] = twice.signatures[0];
    assert_eq!(check(&twice), Err(Rejected::Signers));

    // A relay cannot raise the fee by adding its own signature.
    let mut with_extra_signature = good.clone();
    let id = with_extra_signature.unsigned.id();
    with_extra_signature.signatures.push(Signed {
        key: test_public_key(3),
        signature: key(3).sign(&id.0).to_bytes(),
    });
    with_extra_signature.signatures.sort_by_key(|s| s.key);
    assert_eq!(check(&with_extra_signature), Err(Rejected::Signers));

    let mut forged = good.clone();
    forged.unsigned.nonce = 1;
    assert_eq!(check(&forged), Err(Rejected::Signature(0)));

    let foreign = Chain::new(FeeRule {
        asset: POINTS_ASSET_ID,
        base: 1,
        per_byte: 0,
        per_leaf: 0,
    });
    assert_eq!(
        check(&sign_transaction(
            foreign.unsigned_transaction(1, 0, transfer(2, 5)),
            &[1]
        )),
        Err(Rejected::OtherChain)
    );

    let lane = Unsigned {
        lane: 16,
        ..chain.unsigned_transaction(1, 0, transfer(2, 5))
    };
    assert_eq!(
        check(&sign_transaction(lane, &[1])),
        Err(Rejected::Lane(16))
    );

    let mut long = encode(&good);
    long.push(0);
    assert!(matches!(
        Transaction::check(&long, &chain.id, &Zip215),
        Err(Rejected::Malformed(_))
    ));
    long.resize(70_000, 0);
    assert_eq!(
        Transaction::check(&long, &chain.id, &Zip215),
        Err(Rejected::TooLong(70_000))
    );
}

#[test]
fn account_proof_is_complete_and_bound_to_its_state() {
    let mut chain = Chain::without_fees();
    for nonce in 0..5 {
        let create = Act::Create {
            name: format!("voucher {nonce}"),
            decimals: 0,
        }
        .body();
        chain
            .run_single_transaction(sign_transaction(
                chain.unsigned_transaction(1, nonce, create),
                &[1],
            ))
            .unwrap();
        let issue = Act::Issue {
            asset: AssetId(nonce as u32 + 1),
            to: account(2),
            units: 7,
        }
        .body();
        let issue = Unsigned {
            lane: 1,
            ..chain.unsigned_transaction(1, nonce, issue)
        };
        chain
            .run_single_transaction(sign_transaction(issue, &[1]))
            .unwrap();
    }

    let pairs: Vec<_> = chain.state.clone().into_iter().collect();
    let root = state_root(&chain.state);
    let proof = prove(&pairs, &account(2));
    let (_, holdings) = proof.verify(&root, &account(2)).unwrap();
    let found: Vec<_> = holdings.iter().map(|h| (h.asset.0, h.balance)).collect();
    assert_eq!(found, [(0, 1000), (1, 7), (2, 7), (3, 7), (4, 7), (5, 7)]);
    assert!(proof.verify(&root, &account(3)).is_err());
    assert!(proof.verify(&Digest([1; 32]), &account(2)).is_err());

    // Proofs of a single balance and of an absent one.
    for (asset, expected) in [(3, true), (9, false)] {
        let key = holding_key(&account(2), AssetId(asset));
        let proof = prove_key(&pairs, &key);
        assert_eq!(
            proof.verify(&root, &key).map(|found| found.is_some()),
            Ok(expected)
        );
        assert!(proof.verify(&Digest([1; 32]), &key).is_err());
    }

    // An id that shares only its first half with an account's id cannot act as that account.
    let mut alias = account(1);
    alias.0[31] ^= 1;
    let as_alias = Unsigned {
        sender: alias,
        ..chain.unsigned_transaction(1, 5, transfer(2, 1))
    };
    assert_eq!(
        chain.run_single_transaction(sign_transaction(as_alias, &[1])),
        Err(Skipped::NotAllowed)
    );

    // An unknown account is proven to be empty.
    let nobody = AccountId([200; 32]);
    assert_eq!(
        prove(&pairs, &nobody).verify(&root, &nobody),
        Ok((None, vec![]))
    );

    // Flipping a bit in any byte invalidates the proof.
    let bytes = encode(&proof);
    for at in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 1;
        let changed = wmall_ledger::decode::<AccountProof>(&changed);
        let passes = changed.is_ok_and(|proof| proof.verify(&root, &account(2)).is_ok());
        assert!(!passes, "byte {at} may be anything");
    }
}

/// Applies writes to the pages as a validator does, and returns the new root.
fn update_trie_pages_and_get_root(
    pages: &mut BTreeMap<wmall_ledger::PageId, Vec<u8>>,
    writes: &wmall_ledger::Writes,
) -> Digest {
    let updated = wmall_ledger::update(pages, writes).unwrap();
    pages.retain(|id, _| !updated.pages.contains_key(id));
    pages.extend(
        updated
            .pages
            .into_iter()
            .filter_map(|(id, page)| Some((id, page?))),
    );
    updated.root
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(random_history_count()))]

    /// Runs random transfers, issues and burns, several per block. The balances must match a simple model,
    /// and the root of the pages must match `build_trie` over all leaves.
    #[test]
    fn random_histories_agree_with_a_naive_model(
        acts in proptest::collection::vec((0u8..10, 0u8..12, 0u64..1500, 0u8..8), 1..60),
    ) {
        let mut chain = Chain::without_fees();
        let mut model: BTreeMap<u8, u64> = (0..10).map(|who| (who, 1000)).collect();
        let mut nonces = BTreeMap::<u8, u64>::new();
        let mut pages = BTreeMap::new();
        update_trie_pages_and_get_root(&mut pages, &chain.state.iter().map(|(key, value)| (*key, Some(value.clone()))).collect());

        for block in acts.chunks(7) {
            let mut transactions = Vec::new();
            for &(from, to, units, kind) in block {
                let (body, possible) = match kind {
                    0 => (Act::Issue { asset: POINTS_ASSET_ID, to: account(to), units }.body(), from == 0 && units > 0),
                    1 => (Act::Burn { asset: POINTS_ASSET_ID, units }.body(), units > 0 && model[&from] >= units),
                    _ => (transfer(to, units), units > 0 && model[&from] >= units),
                };
                if possible {
                    if kind != 0 {
                        *model.get_mut(&from).unwrap() -= units;
                    }
                    if kind != 1 {
                        *model.entry(to).or_default() += units;
                    }
                }
                let nonce = nonces.entry(from).or_default();
                transactions.push(sign_transaction(chain.unsigned_transaction(from, *nonce, body), &[from]));
                *nonce += 1;
            }

            let done = chain.execute_block(transactions);
            prop_assert!(done.outcomes.iter().all(|o| matches!(o, Outcome::Done(_))));
            prop_assert_eq!(update_trie_pages_and_get_root(&mut pages, &done.writes), state_root(&chain.state));
        }

        for (who, units) in model {
            let pairs = Vec::from_iter(chain.state.clone());
let id = account(who);
            let (_, holdings) = prove(&pairs, &id).verify(&state_root(&chain.state), &id).unwrap();
            prop_assert_eq!(AccountProof::balance(&holdings, POINTS_ASSET_ID), units);
        }
    }
}

/// If the fees differed, a transaction could be admitted and then skipped, taking up block space
/// without paying.
#[test]
fn admission_and_execution_require_the_same_fee() {
    let mut chain = Chain::new(FeeRule {
        base: 1,
        per_leaf: 10,
        ..FeeRule::FREE
    });
    let unsigned = Unsigned {
        max_fee: 10,
        fee_payer: Some(account(1)),
        ..chain.unsigned_transaction(11, 0, transfer(2, 5))
    };
    let transaction = sign_transaction(unsigned, &[1, 11]);

    let expected =
        wmall_ledger::would_skip(&Modules, &chain.state, &transaction, Time(START_TIME_MS))
            .unwrap();
    assert_eq!(expected, Some(Skipped::CannotPay { fee: 11 }));
    assert_eq!(chain.run_single_transaction(transaction).err(), expected);
}
