//! Displays a council decision so that members can review it before signing.

use wmall_chain_api::ParametersView;
use wmall_chain_runtime::council::Act;
use wmall_chain_runtime::{Description, Modules, Style, decode_act, description, has_decisions};
use wmall_ledger::json::DecimalPairs;
use wmall_ledger::{Parameters, Runtime, Transaction, Unsigned, show_key};

use super::parameters::parameter_rows;
use crate::cmd::chain::amount::AssetLabels;
use crate::cmd::prelude::*;

/// A council decision and its signatures.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Decision {
    id: Hex,
    /// Latest block time at which the decision can execute, in milliseconds since the Unix epoch.
    valid_until_ms: u64,
    /// Nonce lane of the decision. Of two pending drafts in one lane, only one can execute.
    lane: u8,
    /// Number of signatures that the decision needs.
    needed: u8,
    /// Public keys that have signed the decision.
    signed_by: Vec<Hex>,
    /// The council's keys; null if no validator responds.
    council: Option<Vec<Hex>>,
    /// Validators that the decision adds.
    added: Vec<Hex>,
    /// Current validators that the decision removes; null if no validator responds.
    removed: Option<Vec<Hex>>,
    #[serde(flatten)]
    act: ShownAct,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum ShownAct {
    /// The new validator set: each validator's public key and, if it is joining, its address.
    Validators(Vec<(Hex, Option<String>)>),
    Parameters(ParametersView),
    /// The protocol version to activate.
    Upgrade(u16),
    /// Module parameters with their new values.
    ModuleParameters(#[serde(with = "DecimalPairs")] Vec<(String, u64)>),
    Permit {
        account: AccountId,
        permitted: bool,
    },
    SpendFees {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// An action of another module.
    Module {
        name: &'static str,
        action: serde_json::Value,
        summary: String,
    },
}

/// Decodes a decision that belongs to a module other than `council`. Returns `None` if the
/// transaction is not such a decision.
fn decode_module_action(
    Unsigned { sender, body, .. }: &Unsigned,
    summary: String,
) -> Option<ShownAct> {
    let (name, action) =
        decode_act(body).filter(|_| has_decisions(body) && *sender == wmall_ledger::council())?;
    Some(ShownAct::Module {
        name,
        action,
        summary,
    })
}

/// Whether the council has handed its powers over to the association of members, so that decisions
/// need a proposal and a vote. Returns false if no validator responds.
pub(super) async fn has_council_handed_over_powers(chain: &ChainClient) -> bool {
    chain
        .association()
        .await
        .is_ok_and(|association| association.since_ms.is_some())
}

/// Prints a decision.
pub(super) async fn print_decision(
    context: &Context,
    chain: &ChainClient,
    decision: &Transaction,
) -> Outcome {
    if decision.unsigned.sender != wmall_ledger::council() || decision.unsigned.fee_payer.is_some()
    {
        return Err(wmall_client::InvalidDraft::NoDecision.into());
    }

    let (examined, needs_proposal) = tokio::join!(
        compare_decision_with_chain(chain, decision),
        has_council_handed_over_powers(chain)
    );
    let (shown, change) = examined?;
    context.format.print(&shown, |shown| match needs_proposal {
        true => {
            format!("{change}\n\nthe association decides; pass the file to `wmall gov propose`")
        }
        false => shown.describe(&change),
    })
}

/// Decodes a decision, and describes how it changes the chain's current state. If no validator
/// responds, the comparison with the current state is omitted.
pub(crate) async fn compare_decision_with_chain(
    chain: &ChainClient,
    decision: &Transaction,
) -> Outcome<(Decision, String)> {
    let unsigned = &decision.unsigned;
    let unknown_decision =
        || Failure::usage("this transaction is not a council decision that this release knows");
    let (council, seats, current) =
        tokio::join!(chain.council(), chain.validators(), chain.parameters());

    let Description {
        sentence, notes, ..
    } = description(&unsigned.body, None);
    let lines = |style: &mut Style<'_>| {
        notes
            .iter()
            .fold(sentence.render(style), |all, (name, part)| {
                format!("{all}\n{name:<11}{}", part.render(style))
            })
    };
    let summary = AssetLabels::render(chain, lines).await;

    let same_seats = |act| (act, Vec::new(), Some(Vec::new()));
    let (act, added, removed) = match Act::of(&unsigned.body) {
        None => same_seats(
            decode_module_action(unsigned, summary.clone()).ok_or_else(unknown_decision)?,
        ),
        Some(Act::Membership { keys, joining }) => {
            let address = |key| {
                joining
                    .iter()
                    .find(|ready| ready.key == key)
                    .map(|ready| ready.address.clone())
            };
            let current_keys: Option<Vec<Hex>> = seats
                .ok()
                .map(|view| view.seats.iter().map(|seat| seat.key).collect());
            let is_new = |key: &Hex| {
                current_keys
                    .as_ref()
                    .map_or_else(|| address(key.0).is_some(), |now| !now.contains(key))
            };

            let added = keys.iter().copied().map(Hex).filter(is_new).collect();
            let removed = current_keys.map(|now| {
                now.into_iter()
                    .filter(|key| !keys.contains(&key.0))
                    .collect()
            });

            (
                ShownAct::Validators(
                    keys.into_iter()
                        .map(|key| (Hex(key), address(key)))
                        .collect(),
                ),
                added,
                removed,
            )
        }
        Some(Act::Parameters(parameters)) => same_seats(ShownAct::Parameters((&parameters).into())),
        Some(Act::Upgrade { protocol, .. }) => same_seats(ShownAct::Upgrade(protocol)),
        Some(Act::ModuleParameters(changes)) => {
            let next = current
                .as_ref()
                .ok()
                .and_then(|current| Parameters::from(current).with_all(&changes));
            same_seats(next.map_or(ShownAct::ModuleParameters(changes), |next| {
                ShownAct::Parameters((&next).into())
            }))
        }
        Some(Act::Permit { account, permitted }) => {
            same_seats(ShownAct::Permit { account, permitted })
        }
        Some(Act::SpendFees { asset, to, units }) => {
            same_seats(ShownAct::SpendFees { asset, to, units })
        }
    };

    let shown = Decision {
        id: unsigned.id().into(),
        valid_until_ms: unsigned.valid_until_ms,
        lane: unsigned.lane,
        needed: unsigned.signatures,
        signed_by: decision
            .signatures
            .iter()
            .map(|signed| Hex(signed.key))
            .collect(),
        council: council
            .ok()
            .map(|(keys, _)| keys.into_iter().map(Hex).collect()),
        added,
        removed,
        act,
    };
    let change = shown.describe_change(current.as_ref().ok(), summary);
    Ok((shown, change))
}

impl Decision {
    fn describe_change(&self, current: Option<&ParametersView>, summary: String) -> String {
        let meaning = |name: &str| {
            Modules
                .parameters()
                .iter()
                .find(|one| one.name == name)
                .map_or("", |one| one.about)
        };

        match &self.act {
            ShownAct::Module { .. } | ShownAct::Permit { .. } | ShownAct::SpendFees { .. } => {
                summary
            }
            ShownAct::Validators(seats) => self.describe_validators(seats),
            ShownAct::Parameters(next) => describe_parameters(current, next),
            ShownAct::Upgrade(_) => {
                format!("{summary} with a new epoch; this cannot be undone")
            }
            ShownAct::ModuleParameters(changes) => format_table(
                &["parameter", "value", "meaning"],
                changes.iter().map(|(name, value)| {
                    vec![
                        name.escape_debug().to_string(),
                        value.to_string(),
                        meaning(name).into(),
                    ]
                }),
            ),
        }
    }

    fn describe(&self, change: &str) -> String {
        // A module's summary may omit fields, so also print the complete action for the signers to
        // review.
        let change = match &self.act {
            ShownAct::Module { name, action, .. } => {
                format!(
                    "{change}\nin full: {name} {}",
                    sanitize_for_terminal(&action.to_string())
                )
            }
            _ => change.into(),
        };

        let signed = self.signed_by.len();
        let needed = self.needed;
        let (expiry, next) = if self.valid_until_ms < wmall_runtime::clock::now_ms() {
            ("expired", "draft it again")
        } else if signed >= usize::from(needed) {
            ("expires", "send it with `chain submit`")
        } else {
            ("expires", "sign it with `chain council sign`")
        };

        format!(
            "decision {}\n{expiry} {}, lane {}\n\n{change}\n\n{}\n\n{signed} of {needed} signatures; {next}",
            self.id,
            format_timestamp(self.valid_until_ms),
            self.lane,
            self.describe_signers()
        )
    }

    fn describe_validators(&self, seats: &[(Hex, Option<String>)]) -> String {
        let kept = seats.iter().map(|(key, address)| {
            let change = if self.added.contains(key) {
                "added"
            } else {
                "stays"
            };
            vec![
                show_key(&key.0),
                change.into(),
                address.clone().unwrap_or_default(),
            ]
        });
        let removed = self
            .removed
            .iter()
            .flatten()
            .map(|key| vec![show_key(&key.0), "removed".into(), String::new()]);

        let offline = "\nno validator responds, so removals are not shown: every validator not listed is removed";
        format_table(&["validator", "change", "address"], kept.chain(removed))
            + if self.removed.is_none() { offline } else { "" }
    }

    fn describe_signers(&self) -> String {
        let members = self.council.iter().flatten();
        let is_outsider = |key| {
            self.council
                .as_ref()
                .is_some_and(|council| !council.contains(key))
        };
        let signed = self.signed_by.iter().map(|key| {
            (
                key,
                if is_outsider(key) {
                    "yes, but not a member"
                } else {
                    "yes"
                },
            )
        });
        let unsigned = members
            .filter(|key| !self.signed_by.contains(key))
            .map(|key| (key, "no"));

        format_table(
            &["council key", "signed"],
            signed
                .chain(unsigned)
                .map(|(key, state)| vec![show_key(&key.0), state.into()]),
        )
    }
}

fn describe_parameters(current: Option<&ParametersView>, next: &ParametersView) -> String {
    let before = current.map(parameter_rows).unwrap_or_default();
    let rows = parameter_rows(next)
        .into_iter()
        .enumerate()
        .map(|(index, mut row)| {
            let changed = before
                .get(index)
                .filter(|old| **old != row)
                .and_then(|old| old.last());
            row.push(changed.map(|old| format!("was {old}")).unwrap_or_default());
            row
        });
    format_table(&["parameter", "value", "change"], rows)
}
