//! The proof file of each page, at the page's path with `/proof` appended.

use wmall_chain_runtime::{Audience, Sight};
use wmall_client::Claim;
use wmall_ledger::{AccountId, AssetId, TransactionId};

use super::loyalty::merchant;
use super::path::parse_path_segment;
use super::{asset, transaction};
use crate::error::{Result, not_found};
use crate::http::{Params, Reply};
use crate::site::Visit;

fn member_id(visit: &Visit<'_>, account: &AccountId) -> Result<u32> {
    visit
        .names
        .members
        .get(account)
        .map(|member| member.id)
        .ok_or_else(|| not_found("this account is not a member"))
}

fn claims_for_asset_proof(visit: &Visit<'_>, asset: AssetId) -> Result<Vec<Claim>> {
    let mut claims = vec![Claim::Asset { asset }, Claim::Terms { asset }];

    if let Some(merchant) = visit
        .names
        .points_program_of(asset)
        .map(|program| program.merchant)
    {
        let deposit = Claim::Deposit {
            member: member_id(visit, &merchant)?,
        };
        claims.extend([
            Claim::Points { merchant },
            Claim::Rate { merchant },
            Claim::Member { account: merchant },
            deposit,
        ]);
        claims.push(Claim::Listing { asset });
    }

    if let Some(backing) = visit
        .names
        .backing
        .as_ref()
        .filter(|backing| backing.asset == asset)
    {
        claims.extend(
            backing
                .gateways
                .iter()
                .map(|gateway| Claim::Gateway { member: gateway.id }),
        );
        claims.extend(backing.basket.iter().map(|valued| Claim::Listing {
            asset: valued.listing.asset,
        }));
    }

    Ok(claims)
}

pub(super) async fn proof_file(
    visit: &Visit<'_>,
    subject: &[&str],
    query: &Params,
) -> Result<Reply> {
    let (name, claims) = match *subject {
        ["blocks", height] => {
            let height = parse_path_segment(height)?;
            (format!("block-{height}"), vec![Claim::Block { height }])
        }
        ["transactions", id] => {
            let id = parse_path_segment(id)?;
            let found = transaction::find_final_transaction(visit, id)
                .await?
                .ok_or_else(|| not_found("this transaction is not final"))?;
            // The proof reveals the whole transaction, so a caller that may see only its own part
            // is denied.
            visit.check_viewer_may_see(if found.sight == Sight::Whole {
                Audience::Everyone
            } else {
                Audience::Auditors
            })?;
            (
                format!("transaction-{:.12}", id.to_string()),
                vec![Claim::Transaction {
                    id: TransactionId(id.0),
                }],
            )
        }
        ["accounts", id] => {
            let account = parse_path_segment(id)?;
            visit.check_viewer_may_see(Audience::Account(account))?;
            let asset = asset::require_asset(visit, query.text("asset"))?.id;

            let mut claims = vec![
                Claim::Balance { account, asset },
                Claim::Asset { asset },
                Claim::Terms { asset },
            ];
            let merchant = visit
                .names
                .points_program_of(asset)
                .map(|program| program.merchant);
            claims.extend(
                merchant
                    .into_iter()
                    .flat_map(|merchant| [Claim::Points { merchant }, Claim::Rate { merchant }]),
            );
            (
                format!("balance-{}", visit.names.symbol_or_id(asset)),
                claims,
            )
        }
        ["assets", name] => {
            let asset = asset::require_asset(visit, name)?.id;
            (
                format!("asset-{}", visit.names.symbol_or_id(asset)),
                claims_for_asset_proof(visit, asset)?,
            )
        }
        ["members", id] => {
            let account = parse_path_segment(id)?;
            let member = member_id(visit, &account)?;
            (
                format!("member-{member}"),
                vec![Claim::Member { account }, Claim::Gateway { member }],
            )
        }
        ["merchants", id, "statements", period] => {
            let account = parse_path_segment(id)?;
            let period = parse_path_segment(period)?;
            // Checks that the statement is closed and that the caller may see it.
            merchant::load_closed_statement(visit, account, period).await?;
            (
                format!("statement-{period}"),
                vec![Claim::Statement {
                    member: member_id(visit, &account)?,
                    period,
                }],
            )
        }
        ["equity"] => {
            let asset = visit
                .names
                .wmall_asset_id()
                .map(|asset| Claim::Asset { asset });
            (
                "equity".into(),
                asset
                    .into_iter()
                    .chain([Claim::Grants, Claim::Income])
                    .collect(),
            )
        }
        ["association"] => ("election".into(), vec![Claim::Election]),
        ["proposals", id] => {
            let id = parse_path_segment(id)?;
            (format!("proposal-{id}"), vec![Claim::Proposal { id }])
        }
        _ => return Err(not_found("this page has no proof")),
    };

    Ok(Reply::File(
        format!("{name}.proof"),
        visit.site.chain.proof_file(&claims).await?,
    ))
}
