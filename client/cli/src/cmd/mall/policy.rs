//! `wmall mall policy`. Each change reads the shop's policy with a proof, edits it, and submits the
//! whole policy.

use wmall_chain_runtime::credentials::PurposeId;
use wmall_chain_runtime::mall::{Act, DeliveryMethod, Policy, Verification};
use wmall_chain_runtime::mall::{SHOP_RULES, ShopRules};

use super::prices::ShopPricesArgs;
use crate::cmd::chain::prelude::*;
use crate::cmd::equity::units::trimmed;
use crate::cmd::loyalty::merchant::{MerchantActionArgs, parse_percent_as_bps, parse_point_amount};

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// Show a shop's delivery methods, locations and conditions, proven unless the fees are converted.
    #[command(after_help = "wmall mall policy show TEA")]
    Show(ShopPricesArgs),
    /// Add a delivery method, or change the given terms of the one with this name.
    #[command(
        after_help = "wmall mall policy delivery Post --fee 3.50 --free-from 50 --key shop.key"
    )]
    Delivery {
        /// The name that buyers choose.
        name: String,
        /// The fee per order, in the shop's currency.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        fee: Option<u64>,
        /// The price of the goods, after any coupon, from which there is no fee.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        free_from: Option<u64>,
        /// The buyer collects the goods.
        #[arg(long)]
        pickup: bool,
        /// The location whose stock it uses. [default: the main stock]
        #[arg(long)]
        location: Option<String>,
        /// Drop the method's earlier terms.
        #[arg(long)]
        reset: bool,
        /// Use it for orders that name no method. Otherwise the oldest method is the default.
        #[arg(long)]
        default: bool,
        /// Remove the method.
        #[arg(long, conflicts_with_all = ["fee", "free_from", "pickup", "location", "reset", "default"])]
        remove: bool,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// Add a place that holds stock.
    #[command(after_help = "wmall mall policy location Soho --key shop.key")]
    Location {
        /// Its name.
        name: String,
        /// Remove it. Any stock there can still be moved or written off.
        #[arg(long)]
        remove: bool,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// Sell only to buyers with a credential.
    #[command(after_help = "wmall mall policy verify buyers --key shop.key")]
    Verify {
        /// The merchant's purpose, from `wmall credential open`. It names the issuer and the attributes.
        #[arg(required_unless_present = "off")]
        purpose: Option<String>,
        /// Buyers enrol any account under a pseudonym, on the command line. Otherwise the certified account itself buys.
        #[arg(long)]
        anonymous: bool,
        /// Sell to anyone again.
        #[arg(long, conflicts_with_all = ["purpose", "anonymous"])]
        off: bool,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// Choose how returns affect coupons, and which referrers earn a commission. It applies to later orders.
    #[command(after_help = "wmall mall policy rules --return-voids-coupon true --key shop.key")]
    Rules {
        /// An order loses its discount when a return takes its goods below the coupon's minimum.
        #[arg(
            long,
            value_name = "BOOL",
            required_unless_present = "only_invited_referrers"
        )]
        return_voids_coupon: Option<bool>,
        /// Only a referrer whose invitation the buyer has accepted earns a commission.
        #[arg(long, value_name = "BOOL")]
        only_invited_referrers: Option<bool>,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// Pass a part of each commission on to the account that invited the referrer.
    #[command(after_help = "wmall mall policy second-level 20 --key shop.key")]
    SecondLevel {
        /// Percent of the commission, from 0 to 50.
        #[arg(value_parser = parse_percent_as_bps)]
        percent: u16,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
}

/// Formats a stock location. The empty name stands for the main stock.
pub(super) fn format_location(location: &str) -> String {
    if location.is_empty() {
        "(main)".into()
    } else {
        sanitize_for_terminal(location)
    }
}

async fn fetch_shop_rules(chain: &ChainClient, merchant: &AccountId) -> Outcome<ShopRules> {
    if chain.protocol().await? < 5 {
        return Ok(ShopRules::default());
    }

    Ok(chain
        .table_entry(&SHOP_RULES, merchant)
        .await?
        .unwrap_or_default())
}

/// A shop's policy with its rules.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownPolicy {
    #[serde(flatten)]
    policy: Policy,
    #[serde(flatten)]
    rules: ShopRules,
}

async fn show_policy(context: &Context, chain: &ChainClient, args: &ShopPricesArgs) -> Outcome {
    let prices = args.open(context, chain).await?;
    let policy = prices.policy().await?;
    let rules = fetch_shop_rules(chain, &prices.merchant()).await?;

    let mut buyers = "anyone".to_string();
    if let Some(Verification {
        purpose,
        is_anonymous,
    }) = &policy.verification
    {
        let terms = chain.purpose(purpose).await?.terms;
        let how = if *is_anonymous {
            "enrolled in"
        } else {
            "that meet"
        };
        let [issuer, owner] = [terms.issuer, purpose.owner].map(|account| account.address());
        let values = String::from_iter(
            terms
                .requires
                .iter()
                .flatten()
                .map(|value| format!(", as {value:?}")),
        );

        buyers = format!(
            "holders certified by {issuer}{values}, {how} the purpose {:?} of {owner}; nobody after {}",
            purpose.name,
            format_timestamp(terms.until_ms)
        );
    }

    context.format.print(
        &ShownPolicy { policy, rules },
        |ShownPolicy {
             policy:
                 Policy {
                     methods,
                     locations,
                     second_level_bps,
                     ..
                 },
             rules,
         }| {
            let head = format_fields([
                ("buyers", buyers),
                (
                    "referrers",
                    if rules.only_invited_referrers {
                        "only invited ones earn"
                    } else {
                        "any earns"
                    }
                    .into(),
                ),
                (
                    "coupons",
                    if rules.return_voids_coupon {
                        "void if a return goes below the minimum"
                    } else {
                        "stay after a return"
                    }
                    .into(),
                ),
                (
                    "locations",
                    Vec::from_iter(
                        [&String::new()]
                            .into_iter()
                            .chain(locations)
                            .map(|name| format_location(name)),
                    )
                    .join(", "),
                ),
                (
                    "second level",
                    format!(
                        "{}% of a commission",
                        trimmed((*second_level_bps).into(), 2)
                    ),
                ),
            ]);

            let row = |one: &DeliveryMethod| {
                let kind = if one.is_pickup { "pickup" } else { "shipping" };
                vec![
                    sanitize_for_terminal(&one.name),
                    kind.into(),
                    prices.format(one.fee),
                    one.free_from
                        .map(|least| prices.format(least))
                        .unwrap_or_default(),
                    format_location(&one.location),
                ]
            };
            format!(
                "{head}\n{}",
                format_table(
                    &["method", "kind", "fee", "free from", "location"],
                    methods.iter().map(row)
                )
            )
        },
    )
}

fn remove_policy_entry<T>(items: &mut Vec<T>, is_match: impl Fn(&T) -> bool) -> Outcome {
    let missing = Failure::with_error_code("not_found", "the policy has nothing with this name")
        .hint("see `wmall mall policy show`");
    items.remove(items.iter().position(is_match).ok_or(missing)?);
    Ok(())
}

pub(super) async fn run(context: &Context, chain: &ChainClient, command: PolicyCommand) -> Outcome {
    use PolicyCommand::{Delivery, Location, Rules, SecondLevel, Show, Verify};

    let acting = match &command {
        Show(args) => return show_policy(context, chain, args).await,
        Rules {
            return_voids_coupon,
            only_invited_referrers,
            acting,
        } => {
            let merchant = acting.resolve_merchant(chain).await?;
            let current = fetch_shop_rules(chain, &merchant).await?;
            let rules = ShopRules {
                return_voids_coupon: return_voids_coupon.unwrap_or(current.return_voids_coupon),
                only_invited_referrers: only_invited_referrers
                    .unwrap_or(current.only_invited_referrers),
            };

            return sign_and_send_transaction(
                context,
                chain,
                Act::SetRules { merchant, rules }.body(),
                &acting.execute,
            )
            .await;
        }
        Delivery { acting, .. }
        | Location { acting, .. }
        | Verify { acting, .. }
        | SecondLevel { acting, .. } => acting,
    };

    let merchant = acting.resolve_merchant(chain).await?;
    let prices = chain.price_list(merchant).await?;
    let mut policy = prices.policy().await?;

    match command {
        Delivery {
            ref name,
            remove: true,
            ..
        } => remove_policy_entry(&mut policy.methods, |method| method.name == *name)?,
        Delivery {
            ref name,
            fee,
            free_from,
            pickup,
            ref location,
            reset,
            default,
            ..
        } => {
            let current = policy
                .methods
                .iter()
                .find(|method| method.name == *name && !reset)
                .cloned()
                .unwrap_or_default();
            policy.set_method(DeliveryMethod {
                name: name.clone(),
                is_pickup: pickup || current.is_pickup,
                fee: fee.unwrap_or(current.fee),
                free_from: free_from.or(current.free_from),
                location: location.clone().unwrap_or(current.location),
            });

            // The first delivery method in the list is the shop's default. With `--default`, this
            // stable sort moves the named method to the front.
            policy
                .methods
                .sort_by_key(|method| default && method.name != *name);
        }
        Location {
            ref name,
            remove: true,
            ..
        } => {
            remove_policy_entry(&mut policy.locations, |known| known == name)?;
            context.print_notice(
                "note: any stock stays there until you run `wmall mall inventory move` or `write-off`",
            );
        }
        Location { ref name, .. } if !policy.locations.contains(name) => {
            policy.locations.push(name.clone())
        }
        Verify {
            ref purpose,
            anonymous,
            ..
        } => {
            let anonymous_verification = |policy: &Policy| {
                policy
                    .verification
                    .clone()
                    .filter(|known| known.is_anonymous)
            };
            let before = anonymous_verification(&policy);

            policy.verification = purpose.clone().map(|name| Verification {
                purpose: PurposeId {
                    owner: merchant,
                    name,
                },
                is_anonymous: anonymous,
            });

            if anonymous_verification(&policy) != before {
                context.print_notice(
                    "warning: buyers get new identities, so blocks and limits per buyer start again",
                );
            }
        }
        SecondLevel { percent, .. } => policy.second_level_bps = percent,
        Show(_) | Rules { .. } | Location { .. } => {}
    }

    sign_and_send_transaction(
        context,
        chain,
        prices.action(Act::SetPolicy { merchant, policy }).body(),
        &acting.execute,
    )
    .await
}
