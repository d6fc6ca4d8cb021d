//! The association: its seats, candidates and election, and the proposals.

use serde_json::json;
use wmall_chain_runtime::decode_act;
use wmall_chain_runtime::equity::COMMITTEE_TERM;
use wmall_chain_runtime::gov::{
    Association, Contender, PROPOSAL_PAGE, Poll, Proposal, Stage, VotingPower,
};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::wmall::Electorate;
use wmall_ledger::{AccountId, show_key};
use wmall_pages::{Block, Cell, Document};
use wmall_runtime::clock::now_ms;

use super::shares::new_equity_page;
use crate::cells::{self, badge, count_cell, variant_label};
use crate::error::{Result, not_found};
use crate::http::Params;
use crate::language::{protect_from_translation, tr, translate_text};
use crate::names::{query_if_supported, shorten_id};
use crate::site::Visit;
use crate::words;

/// Returns the links to a wallet's forms, if its account is a member.
fn member_form_links(visit: &Visit<'_>, all: &[&'static str], query: &str) -> Block {
    let is_member = visit
        .viewer
        .accounts
        .first()
        .is_some_and(|own| visit.names.members.contains_key(own));
    visit.form_links(if is_member { all } else { &[] }, query)
}

/// Returns the viewer's account if it can vote: as a member, or as a certified consumer.
async fn voter(visit: &Visit<'_>) -> Result<Option<AccountId>> {
    let Some(&account) = visit.viewer.accounts.first() else {
        return Ok(None);
    };
    if visit.names.members.contains_key(&account) {
        return Ok(Some(account));
    }

    let at_ms = now_ms();
    let query = queries::IsCertified { account, at_ms };
    let is_certified = query_if_supported(&visit.rpc, query).await?;
    Ok((is_certified == Some(true)).then_some(account))
}

/// Returns the links to a wallet's forms, if its account can vote.
async fn voter_form_links(visit: &Visit<'_>, all: &[&'static str], query: &str) -> Result<Block> {
    let can_vote = voter(visit).await?.is_some();
    Ok(visit.form_links(if can_vote { all } else { &[] }, query))
}

/// Returns the sections on classes and on the foundation's committee, if the association has them.
async fn add_franchise_sections(visit: &Visit<'_>, mut page: Document) -> Result<Document> {
    let franchise = query_if_supported(&visit.rpc, queries::Franchise {}).await?;
    let Some(franchise) = franchise else {
        return Ok(page);
    };

    if !franchise.classes.is_empty() {
        let rows = franchise.classes.iter().map(|terms| {
            let stake = terms.stake.zip(visit.names.wmall_asset_id());
            [
                Cell::text(variant_label(terms.class)),
                count_cell(terms.reserved_seats.into()),
                stake.map_or_else(cells::empty_cell, |(units, asset)| {
                    visit.names.amount_cell(asset, units)
                }),
            ]
        });
        let table = Block::table(
            ("classes", ""),
            ["member_class", "reserved_seats", "stake"],
            rows,
        );
        page = page.section("Classes of members", [table]);
    }

    if let Some(term) = visit.site.chain.table_entry(&COMMITTEE_TERM, &()).await? {
        let mut facts = vec![
            ("term_ends", cells::time_cell(term.until_ms)),
            ("can_spend_until", cells::time_cell(term.grace_until_ms)),
        ];
        facts.extend(
            term.chair
                .map(|chair| ("chair", visit.names.account_cell(&chair.account))),
        );
        page = page.section("The foundation's committee", [Block::Facts(facts)]);
    }
    Ok(page)
}

fn election_contender_row(visit: &Visit<'_>, one: &Contender) -> [Cell; 6] {
    let state = match (one.is_offender, one.is_running) {
        (true, _) => badge("equivocated", "danger"),
        _ if one
            .candidate
            .as_ref()
            .is_some_and(|candidate| candidate.is_retiring) =>
        {
            badge("retiring", "warning")
        }
        (_, Some(true)) => badge("running", "stable"),
        (_, Some(false)) => badge("missing", "danger"),
        (_, None) => badge("not seen yet", "warning"),
    };

    let key = show_key(&one.key);
    [
        one.candidate.as_ref().map_or(
            Cell::new(tr!("Not a candidate"), json!(null)),
            |candidate| visit.account_link(&candidate.member),
        ),
        Cell::new(shorten_id(&key), key).class("id"),
        Cell::new(
            translate_text(if one.has_seat { "yes" } else { "no" }),
            one.has_seat,
        ),
        state,
        count_cell(one.votes),
        one.rank
            .map_or_else(cells::empty_cell, |rank| count_cell(rank.into())),
    ]
}

async fn voting_power_blocks(visit: &Visit<'_>) -> Result<Vec<Block>> {
    let member = voter(visit).await?;
    let Some((member, asset)) = member.zip(visit.names.wmall_asset_id()) else {
        return Ok(vec![Block::text(
            "Voters lock WMALL to vote. The weight is the square root of the amount.",
        )]);
    };

    let VotingPower { lock, weight } = visit.query(queries::VotingPower { member }).await?;
    let mut facts = vec![
        ("your_weight", count_cell(weight)),
        ("locked", visit.names.amount_cell(asset, lock.locked)),
    ];
    if lock.unlocking > 0 {
        facts.extend([
            ("unlocking", visit.names.amount_cell(asset, lock.unlocking)),
            ("returns", cells::time_cell(lock.unlock_ms)),
        ]);
    }
    facts.extend((!lock.group.is_empty()).then(|| ("group", cells::user_text_cell(lock.group))));
    Ok(vec![
        Block::Facts(facts),
        visit.form_links(&["lock_wmall"], ""),
    ])
}

pub(crate) async fn association_page(visit: &Visit<'_>) -> Result<Document> {
    let all: Association = visit.query(queries::Association {}).await?;
    let election = match &all.election {
        None => vec![Block::text(
            "The council has not handed its powers to the association.",
        )],
        Some(election) => vec![
            Block::Facts(vec![
                ("number", count_cell(election.number.into())),
                ("voting_ends", cells::time_cell(election.until_ms)),
                ("next_election", cells::time_cell(election.next_ms)),
                ("total_weight", count_cell(all.total_weight)),
            ]),
            voter_form_links(
                visit,
                if election.until_ms > now_ms() {
                    &["elect"]
                } else {
                    &[]
                },
                "",
            )
            .await?,
            Block::Links(vec![("proof_file", "/association/proof".into())]),
        ],
    };

    let rows = all
        .contenders
        .iter()
        .map(|one| election_contender_row(visit, one));
    let table = Block::table(
        ("contenders", ""),
        ["member", "node", "seat", "state", "votes", "rank"],
        rows,
    );
    let candidacy = member_form_links(
        visit,
        if all.since_ms.is_some() {
            &["stand_for_election", "retire"]
        } else {
            &[]
        },
        "",
    );

    let page = new_equity_page("Association")
        .half("Election", election)
        .half("Your vote", voting_power_blocks(visit).await?)
        .section("Validators and candidates", [table, candidacy]);
    add_franchise_sections(visit, page).await
}

fn proposal_stage_badge(proposal: &Proposal) -> Cell {
    let grade = match proposal.stage {
        Stage::Executed => "stable",
        Stage::Voting | Stage::Passed => "warning",
        Stage::Rejected | Stage::Failed => "danger",
    };
    badge(&variant_label(proposal.stage), grade)
}

pub(crate) async fn proposal_list_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let all: Association = visit.query(queries::Association {}).await?;
    let before = query
        .parse_optional::<u64>("before")?
        .unwrap_or(u64::MAX)
        .min(all.proposals + 1);
    let from = before.saturating_sub(PROPOSAL_PAGE as u64).max(1);
    let page: Vec<Proposal> = visit.query(queries::Proposals { from }).await?;

    let rows = page.iter().rev().filter(|one| one.id < before).map(|one| {
        let title = cells::user_text_cell(&one.motion.title).link(format!("/proposals/{}", one.id));
        [
            Cell::new(one.id, one.id),
            title,
            proposal_stage_badge(one),
            cells::time_cell(one.until_ms),
            count_cell(one.yes),
            count_cell(one.no),
        ]
    });
    let table = Block::table(
        ("proposals", "There are no proposals."),
        ["id", "title", "stage", "voting_ends", "yes", "no"],
        rows,
    );
    let older = Block::Links(
        (from > 1)
            .then(|| ("older", format!("/proposals?before={from}")))
            .into_iter()
            .collect(),
    );

    let form_names = [
        "propose",
        "admit_member",
        "set_status",
        "list_in_basket",
        "set_parameter",
    ];
    let form_links = all
        .since_ms
        .map(|_| member_form_links(visit, &form_names, ""));
    Ok(new_equity_page("Proposals").section("", form_links.into_iter().chain([table, older])))
}

fn poll_option_blocks(poll: &Poll) -> [Block; 2] {
    let rows = (1..).zip(&poll.options).map(|(number, text)| {
        [
            count_cell(number.into()),
            cells::user_text_cell(text),
            if poll.winner == Some(number) {
                badge("winner", "stable")
            } else {
                cells::empty_cell()
            },
        ]
    });
    let script = count_cell(poll.script.into()).link(format!("/contracts/{}", poll.script));
    [
        Block::table(("options", ""), ["number", "option", "result"], rows),
        Block::Facts(vec![("voting_script", script)]),
    ]
}

pub(crate) async fn proposal_page(visit: &Visit<'_>, id: u64) -> Result<Document> {
    let page: Vec<Proposal> = visit.query(queries::Proposals { from: id }).await?;
    let one = page
        .into_iter()
        .find(|one| one.id == id)
        .ok_or_else(|| not_found("there is no such proposal"))?;

    let polls: Vec<(u64, Poll)> = if visit.has_protocol_4() {
        visit.query(queries::Polls { from: id }).await?
    } else {
        Vec::new()
    };
    let poll = polls.iter().find(|(of, _)| *of == id).map(|(_, poll)| poll);

    let (needed, rule) = match one.motion.electorate {
        _ if poll.is_some() => (
            "quorum",
            "A script counts the ballots. The proposal passes if option 1 wins, with the quorum.",
        ),
        Electorate::Seats => (
            "seats_needed",
            "This is a protocol matter: it needs two thirds of the seats.",
        ),
        Electorate::Weight => (
            "quorum",
            "This is a community proposal: it needs a majority of the voting weight, and the quorum.",
        ),
    };

    let failure: Option<u16> = visit
        .query(queries::ProposalFailure { proposal: id })
        .await
        .unwrap_or_default();
    let failure = failure.map(|code| {
        tr!(
            " It was not executed: {}.",
            wmall_chain_runtime::explain(code)
        )
    });

    let figures = [("yes", one.yes), ("no", one.no)];
    let figures = poll.map_or(figures, |poll| {
        [
            ("ballots", poll.ballots.into()),
            ("total_weight", poll.turnout),
        ]
    });
    let form = [if poll.is_some() {
        "cast_ballot"
    } else {
        "vote"
    }];
    let head = [
        Block::Figures(
            figures
                .into_iter()
                .chain([(needed, one.needed)])
                .map(|(name, number)| (name, count_cell(number)))
                .collect(),
        ),
        Block::text(format!(
            "{}{}",
            translate_text(rule),
            failure.unwrap_or_default()
        )),
        Block::Facts(vec![
            ("stage", proposal_stage_badge(&one)),
            ("proposer", visit.account_link(&one.proposer)),
            ("voting_ends", cells::time_cell(one.until_ms)),
            ("due", cells::time_cell(one.due_ms)),
        ]),
        voter_form_links(
            visit,
            if one.stage == Stage::Voting {
                &form
            } else {
                &[]
            },
            &format!("?proposal={id}"),
        )
        .await?,
        Block::Links(vec![("proof_file", format!("/proposals/{id}/proof"))]),
    ];

    let measures = one.motion.measures.iter().map(|measure| {
        let body = measure.body();
        let action = decode_act(&body)
            .map(|(_, action)| action)
            .unwrap_or_default();
        [
            cells::user_text_cell(words::describe_action(&visit.names, &body, None)),
            Cell::new(&action, action.clone()).class("words"),
        ]
    });
    let measures = Block::table(
        ("measures", "This proposal is plain text."),
        ["measure", "as_signed"],
        measures,
    );

    let page = new_equity_page(tr!("Proposal {}: {}", id, one.motion.title)).section(
        "",
        head.into_iter()
            .chain(poll.into_iter().flat_map(poll_option_blocks)),
    );
    let page = if one.motion.text.is_empty() {
        page
    } else {
        page.section(
            "Reasons",
            one.motion
                .text
                .lines()
                .map(protect_from_translation)
                .map(Block::Text),
        )
    };
    Ok(page.section("Measures", [measures]))
}
