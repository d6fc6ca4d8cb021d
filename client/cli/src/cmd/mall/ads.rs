//! `wmall ads`: bids for banner slots and search keywords.

use wmall_chain_runtime::mall::{Act, Auction, Query, Target};

use crate::cmd::chain::prelude::*;
use crate::cmd::equity::units::{format_wmall, parse_wmall};
use crate::cmd::loyalty::merchant::{MerchantActionArgs, MerchantArg};

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct AdPlacementArgs {
    /// The paid places in the search results for this word.
    #[arg(long, value_name = "WORD")]
    keyword: Option<String>,
    /// The banner slots of the storefront.
    #[arg(long)]
    banner: bool,
}

impl From<AdPlacementArgs> for Target {
    fn from(args: AdPlacementArgs) -> Self {
        args.keyword.map_or(Self::Banner, Self::Keyword)
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum AdsCommand {
    /// Bid to advertise a product next week, or raise your bid. A bid cannot be lowered or withdrawn.
    #[command(after_help = "wmall ads bid GREEN --keyword tea --amount 25 --key shop.key")]
    Bid {
        /// The product's code in your catalogue.
        product: String,
        #[command(flatten)]
        target: AdPlacementArgs,
        /// The most WMALL to pay. A winner pays the next-highest bid.
        #[arg(long, value_parser = parse_wmall)]
        amount: u64,
        #[command(flatten)]
        acting: Box<MerchantActionArgs>,
    },
    /// Show the running and the open auction of a keyword or the banners, as one validator reports them.
    #[command(after_help = "wmall ads show --banner")]
    Show(AdPlacementArgs),
    /// List the auctions in which a merchant has a bid, as one validator reports them.
    #[command(after_help = "wmall ads ls TEA")]
    Ls {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
    },
}

fn bid_rows(auction: &Auction) -> impl Iterator<Item = Vec<String>> {
    auction.bids.iter().enumerate().map(|(place, bid)| {
        let state = match (auction.is_decided, auction.is_income) {
            (true, true) => format!("won, paid {}", format_wmall(bid.price)),
            (true, false) => format!("won, staked {}", format_wmall(bid.price)),
            _ if place < auction.places.into() => "leading".into(),
            _ => "outbid".into(),
        };
        let target = sanitize_for_terminal(&auction.target.to_string());
        let period = [auction.from_ms, auction.until_ms].map(format_timestamp);

        [
            &[target][..],
            &period,
            &[
                bid.merchant.address(),
                bid.product.to_string(),
                format_wmall(bid.units),
                state,
            ],
        ]
        .concat()
    })
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: AdsCommand) -> Outcome {
    let query = match command {
        AdsCommand::Bid {
            product,
            target,
            amount,
            acting,
        } => {
            let act = Act::Bid {
                merchant: acting.resolve_merchant(chain).await?,
                target: target.into(),
                product,
                units: amount,
            };
            return sign_and_send_transaction(context, chain, act.body(), &acting.execute).await;
        }
        AdsCommand::Show(target) => Query::Auctions(target.into()),
        AdsCommand::Ls { merchant } => Query::Bids(merchant.resolve_account(chain).await?),
    };

    let all: Vec<Auction> = chain.mall(query).await?;
    let columns = [
        "target", "from", "until", "merchant", "product", "bid", "state",
    ];
    context.format.print(&all, |all| {
        format_table(&columns, all.iter().flat_map(bid_rows))
    })
}
