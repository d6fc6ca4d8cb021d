//! Checks statements against the balance histories in the state, for random transfers, issues, burns,
//! scheduled transfers and fees.

use wmall_ledger::Holding;

use crate::tests::*;
use crate::{BadStatement, Change, Statement};

/// The block's time, the transaction, and the code and fee of its receipt.
type ServedTransaction = (Time, Transaction, (u16, u64));

/// Returns an account's holding of points in `state`, or an empty holding.
fn points_holding(state: &BTreeMap<Key, Vec<u8>>, owner: &AccountId) -> Holding {
    let none = Holding {
        asset: POINTS_ASSET_ID,
        balance: 0,
        entries: 0,
        head: [0; 32],
    };
    state
        .get(&holding_key(owner, POINTS_ASSET_ID))
        .map_or(none, |bytes| wmall_ledger::decode(bytes).unwrap())
}

fn rebuild_statement(
    chain: &Chain,
    owner: &AccountId,
    served: impl IntoIterator<Item = ServedTransaction>,
) -> Result<Vec<Change>, BadStatement> {
    let first = points_holding(&genesis(TEST_FEE_RULE).state().unwrap(), owner);
    let mut statement = Statement::new(*owner, POINTS_ASSET_ID, first);
    for (time, transaction, receipt) in served {
        if crate::accounts(&transaction.unsigned).contains(owner) {
            statement.add(time, &transaction, receipt)?;
        }
    }

    statement.finish(
        Time(chain.now + chain.sequence),
        &points_holding(&chain.state, owner),
    )
}

const TEST_FEE_RULE: FeeRule = FeeRule {
    asset: POINTS_ASSET_ID,
    base: 1,
    per_byte: 0,
    per_leaf: 2,
};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// Each account's statement matches its history in the state. It fails if a transaction is omitted or a
    /// fee is misreported.
    #[test]
    fn incomplete_statement_is_rejected(
        acts in proptest::collection::vec((0u8..10, 0u8..12, 0u64..400, 0u8..9), 1..50),
        spoilt in any::<prop::sample::Index>(),
    ) {
        let mut chain = Chain::new(TEST_FEE_RULE);
let mut served = Vec::new();
        let mut nonces = BTreeMap::<u8, u64>::new();

        for block in acts.chunks(5) {
            let now = chain.now + chain.sequence + 1;
            let transactions: Vec<_> = block.iter().map(|&(from, to, units, kind)| {
                let to = account(to);
                let body = match kind {
                    0 => Act::Issue { asset: POINTS_ASSET_ID, to, units },
                    1 => Act::Burn { asset: POINTS_ASSET_ID, units },
                    2 | 3 => Act::Schedule { asset: POINTS_ASSET_ID, to, units, at_ms: now + units % 5 },
                    4 => Act::Transfer { asset: POINTS_ASSET_ID, outputs: vec![(to, units), (account(from), 1), (to, 2)] },
                    _ => Act::Transfer { asset: POINTS_ASSET_ID, outputs: vec![(to, units)] },
                };
                let nonce = nonces.entry(from).or_default();
                *nonce += 1;
                let act = Unsigned { max_fee: 50, ..chain.unsigned_transaction(from, *nonce - 1, body.body()) };
                sign_transaction(act, &[from])
            }).collect();

            let done = chain.execute_block(transactions.clone());
            for (transaction, outcome) in transactions.into_iter().zip(done.outcomes) {
                if let Outcome::Done(Receipt { code, fee, .. }) = outcome {
                    served.push((Time(now), transaction, (code, fee)));
                }
            }
        }

        for who in (0..12).map(account) {
            let changes = rebuild_statement(&chain, &who, served.clone()).unwrap();
            prop_assert!(changes.windows(2).all(|pair| pair[0].balance == pair[1].before));
            prop_assert_eq!(changes.last().map_or(chain.balance(&who), |c| c.balance), chain.balance(&who));
        }

        if !served.is_empty() {
            let at = spoilt.index(served.len());
            let payer = served[at].1.unsigned.sender;
            let mut dearer = served.clone();
            dearer[at].2.1 += 1;
            prop_assert!(rebuild_statement(&chain, &payer, dearer).is_err());
            served.remove(at);
            prop_assert!(rebuild_statement(&chain, &payer, served).is_err());
        }
    }
}
