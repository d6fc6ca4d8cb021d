//! `wmall gov class`, `class-terms` and `classes`: the classes of members, and the consumers' vote.

use wmall_chain_runtime::gov::{Act, ClassTerms, Franchise, MemberClass};
use wmall_chain_runtime::queries;

use super::units::{format_wmall, parse_wmall};
use crate::cmd::chain::prelude::*;

pub(super) fn parse_class(text: &str) -> Result<MemberClass, String> {
    parse_enum_variant(&text.trim().to_ascii_lowercase().replace(['-', ' '], "_"))
}

#[derive(Debug, Args)]
pub(crate) struct ClassTermsArgs {
    /// enterprise, non-profit, academic, partner, regulator or consumer-representative.
    #[arg(value_parser = parse_class)]
    class: MemberClass,
    /// Seats for the class's best candidates, whatever their rank. All classes together reserve at most F.
    #[arg(long, value_name = "N")]
    seats: u8,
    /// The WMALL that a candidate locks, which may be 0. [default: the parameter gov.stake]
    #[arg(long, value_name = "AMOUNT", value_parser = parse_wmall)]
    stake: Option<u64>,
    #[command(flatten)]
    out: DecisionFileArgs,
}

pub(super) async fn draft_class_terms(
    context: &Context,
    chain: &ChainClient,
    args: ClassTermsArgs,
) -> Outcome {
    let act = Act::SetClassTerms(ClassTerms {
        class: args.class,
        reserved_seats: args.seats,
        stake: args.stake,
    });
    draft_and_save_decision(context, chain, act.body(), &args.out).await
}

fn describe_franchise(franchise: &Franchise) -> String {
    let consumers = franchise
        .voter_issuer
        .map_or("cannot vote".into(), |issuer| {
            format!("vote with a certificate from {}", issuer.address())
        });

    let terms = franchise.classes.iter().map(|terms| {
        let stake = terms
            .stake
            .map(|units| format!("{} WMALL", format_wmall(units)));
        vec![
            variant_name(terms.class),
            terms.reserved_seats.to_string(),
            stake.unwrap_or("gov.stake".into()),
        ]
    });
    let candidates = (franchise.candidates.iter())
        .map(|(member, class)| vec![member.address(), variant_name(class)]);

    format!(
        "{}\n{}\n\n{}",
        format_fields([("consumers", consumers)]),
        format_table(&["class", "reserved seats", "stake"], terms),
        format_table(&["candidate", "class"], candidates)
    )
}

pub(super) async fn show_classes(context: &Context, chain: &ChainClient) -> Outcome {
    let franchise = chain.run_query_if_supported(queries::Franchise {}).await?;
    context
        .format
        .print(&franchise.unwrap_or_default(), describe_franchise)
}
