//! Creates and lists WMALL on a devnet's chain, with periods that are short enough to watch.

use wmall_chain_runtime::equity::{Act, Beneficiaries, Committee};
use wmall_chain_runtime::wmall::ONE_WMALL;
use wmall_chain_runtime::{Sections, assets};

use super::merchants::{connect, execute_action, execute_council_decision};
use crate::error::{DevnetError, node_error};
use crate::layout::Layout;

/// The module, name and value of each parameter that differs from its default.
const PARAMETER_OVERRIDES: [(&str, &str, u64); 11] = [
    ("equity", "income_period_s", 20),
    ("rewards", "period_s", 20),
    ("market", "auction_interval_s", 2),
    ("gov", "roll_call_s", 10),
    ("gov", "election_s", 120),
    ("gov", "term_s", 120),
    ("gov", "voting_s", 60),
    ("gov", "delay_s", 1),
    ("gov", "unlock_s", 30),
    ("mall", "ad_period_s", 30),
    ("mall", "report_period_s", 120),
];

/// The amount of WMALL that the operator transfers to each merchant, out of the allocation for
/// early financing.
const WMALL_PER_MERCHANT: u64 = 1_000_000 * ONE_WMALL;

pub(crate) fn add_parameters(sections: &mut Sections) {
    for (module, name, value) in PARAMETER_OVERRIDES {
        sections
            .entry(module.into())
            .or_default()
            .insert(name.into(), value.into());
    }
}

/// Creates and lists WMALL. The operator gets every allocation and the foundation's only key, and
/// transfers some WMALL to each merchant.
pub(crate) async fn create_and_list_wmall(
    layout: &Layout,
    merchants: u8,
) -> Result<(), DevnetError> {
    let load = |name: &str| super::merchants::load_party_key(layout, name);
    let chain = connect(layout)?;
    let operator = load("operator")?;

    let [financing, community, research, business, marketing, team] = [operator.account(); 6];
    let beneficiaries = Beneficiaries {
        financing,
        community,
        research,
        business,
        marketing,
        team,
    }
    .into();
    let committee = Committee {
        keys: vec![operator.public()],
        threshold: 1,
    };

    let decisions = [
        Act::Create {
            symbol: "WMALL".into(),
            beneficiaries,
            committee,
        },
        Act::List,
    ];
    for (lane, decision) in (14..).zip(decisions) {
        execute_council_decision(&chain, &operator, decision.body(), lane).await?;
    }

    let outputs = (1..=merchants).map(|number| {
        Ok((
            load(&format!("merchant-{number}"))?.account(),
            WMALL_PER_MERCHANT,
        ))
    });
    let asset = chain.asset_by_symbol("WMALL").await.map_err(node_error)?.id;
    let outputs = outputs.collect::<Result<_, DevnetError>>()?;
    execute_action(
        &chain,
        &operator,
        assets::Act::Transfer { asset, outputs }.body(),
    )
    .await
}
