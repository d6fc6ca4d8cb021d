//! Puts transactions and events into words, with symbols and names.

use wmall_chain_runtime::exchange::{self, PRICE_DECIMALS};
use wmall_chain_runtime::points::{self, Change, Customer, Entry};
use wmall_chain_runtime::{
    assets, council, decode_act, decode_event, describe, equity, first_use, gov, market, members, payments,
    reserve, settlement,
};
use wmall_dashboard::show_time;
use wmall_ledger::{AccountId, Event, HoldState, LedgerEvent, Receipt, Unsigned, decode};

use crate::cells::name_of;
use crate::names::{Names, grouped, point};

/// Describes one transaction: in the past tense if it succeeded, and otherwise as a request.
struct Teller<'a> {
    names: &'a Names,
    /// The receipt, if the transaction succeeded.
    done: Option<&'a Receipt>,
}

pub(crate) fn price(price: u64) -> String {
    format!("{} POINT", grouped(price, PRICE_DECIMALS))
}

pub(crate) fn percent(bps: u64) -> String {
    format!("{}%", grouped(bps, 2).trim_end_matches(".00"))
}

impl Teller<'_> {
    fn verb(&self, request: &'static str, past: &'static str) -> &'static str {
        if self.done.is_some() { past } else { request }
    }

    fn assets(&self, act: assets::Act) -> Option<String> {
        let (names, send) = (self.names, self.verb("Send", "Sent"));
        Some(match act {
            assets::Act::Transfer { asset, outputs } => {
                let total =
                    names.amount(asset, outputs.iter().fold(0, |sum, (_, units)| sum.saturating_add(*units)));
                match outputs[..] {
                    [(to, _)] => format!("{send} {total} to {}", names.who(&to)),
                    _ => format!("{send} {total} to {} accounts", outputs.len()),
                }
            }
            assets::Act::Issue { asset, to, units } => {
                format!(
                    "{} {} to {}",
                    self.verb("Issue", "Issued"),
                    names.amount(asset, units),
                    names.who(&to)
                )
            }
            assets::Act::Burn { asset, units } => {
                format!("{} {}", self.verb("Burn", "Burnt"), names.amount(asset, units))
            }
            assets::Act::Schedule { asset, to, units, at_ms } => {
                format!(
                    "{send} {} to {}, payable on {}",
                    names.amount(asset, units),
                    names.who(&to),
                    show_time(at_ms)
                )
            }
            assets::Act::Create { .. } => return None,
        })
    }

    fn payments(&self, act: &payments::Act) -> Option<String> {
        match *act {
            payments::Act::Transfer { asset, to, units, .. } => {
                self.assets(assets::Act::Transfer { asset, outputs: vec![(to, units)] })
            }
            payments::Act::Issue { asset, to, units, .. } => {
                self.assets(assets::Act::Issue { asset, to, units })
            }
            payments::Act::Hold { asset, to, units, .. } => Some(format!(
                "{} {} for {}",
                self.verb("Reserve", "Reserved"),
                self.names.amount(asset, units),
                self.names.who(&to)
            )),
            _ => None,
        }
    }

    fn entry(&self, merchant: &AccountId, Entry { change, .. }: &Entry) -> Option<String> {
        let (points, refund) =
            (|units: &u64| self.names.points(merchant, *units), self.verb("Take back", "Took back"));
        Some(match change {
            Change::Award { customer, units } => {
                let to = if let Customer::Account(account) = customer {
                    self.names.who(account)
                } else {
                    "a member number".into()
                };
                format!("{} {} to {to}", self.verb("Award", "Awarded"), points(units))
            }
            Change::Reverse { sale, units } => {
                format!(
                    "{refund} {} of the sale {sale}",
                    units.as_ref().map_or("the remaining points".into(), points)
                )
            }
            Change::Deduct { units, .. } => format!("{refund} {} from a member number", points(units)),
            Change::Redeem { units, .. } => {
                format!("{} {} of a member number", self.verb("Redeem", "Redeemed"), points(units))
            }
            _ => return None,
        })
    }

    fn points(&self, act: points::Act) -> Option<String> {
        let names = self.names;
        Some(match act {
            points::Act::Create { symbol, name, .. } => {
                format!("{} the points {symbol} ({name})", self.verb("Create", "Created"))
            }
            points::Act::Record { merchant, entries } => match &entries[..] {
                [entry] => self.entry(&merchant, entry)?,
                all => format!(
                    "{} {} till entries of {}",
                    self.verb("Record", "Recorded"),
                    all.len(),
                    names.who(&merchant)
                ),
            },
            points::Act::Redeem { merchant, units, .. } => {
                format!(
                    "{} {} at {}",
                    self.verb("Redeem", "Redeemed"),
                    names.points(&merchant, units),
                    names.who(&merchant)
                )
            }
            points::Act::OfferLink { merchant, account, .. } => {
                format!(
                    "{} {} a link to a membership of {}",
                    self.verb("Offer", "Offered"),
                    names.who(&account),
                    names.who(&merchant)
                )
            }
            points::Act::AcceptLink { merchant } => {
                format!("{} a membership of {}", self.verb("Link", "Linked"), names.who(&merchant))
            }
            points::Act::Return { merchant, units, .. } => {
                format!(
                    "{} {} to a member number",
                    self.verb("Return", "Returned"),
                    names.points(&merchant, units)
                )
            }
            _ => return None,
        })
    }

    fn exchange(&self, act: exchange::Act) -> Option<String> {
        let (names, last) = (self.names, self.done.and_then(|receipt| exchange::Event::of(receipt).last()));
        let paid = |bound: &str, limit: u64| match last {
            Some(
                exchange::Event::Sold { point: units, .. } | exchange::Event::Bought { point: units, .. },
            ) => point(units),
            _ => format!("{bound} {}", point(limit)),
        };
        Some(match act {
            exchange::Act::SetRate { merchant, price: new, .. } => {
                format!(
                    "{} a rate of {} per point of {}",
                    self.verb("Post", "Posted"),
                    price(new),
                    names.who(&merchant)
                )
            }
            exchange::Act::SetMode { merchant, mode } => {
                format!("Set the fee mode of {} to {}", names.who(&merchant), name_of(mode))
            }
            exchange::Act::Sell { merchant, units, limit, .. } => {
                format!(
                    "{} {} for {}",
                    self.verb("Sell", "Sold"),
                    names.points(&merchant, units),
                    paid("at least", limit)
                )
            }
            exchange::Act::Buy { merchant, units, limit, .. } => {
                format!(
                    "{} {} for {}",
                    self.verb("Buy", "Bought"),
                    names.points(&merchant, units),
                    paid("at most", limit)
                )
            }
            exchange::Act::Convert { from, to, units, limit, .. } => {
                let got = match last {
                    Some(exchange::Event::Bought { units, .. }) => names.points(&to, units),
                    _ => format!("at least {}", names.points(&to, limit)),
                };
                format!("{} {} to {got}", self.verb("Convert", "Converted"), names.points(&from, units))
            }
            _ => return None,
        })
    }

    fn reserve(&self, act: reserve::Act) -> Option<String> {
        let names = self.names;
        Some(match act {
            reserve::Act::Open { symbol } => {
                format!("{} the currency {symbol}", self.verb("Create", "Created"))
            }
            reserve::Act::List { merchant, ceiling, haircut_bps } => format!(
                "{} the points of {} in the basket, with a ceiling of {} and a haircut of {}",
                self.verb("List", "Listed"),
                names.who(&merchant),
                point(ceiling),
                percent(haircut_bps.into())
            ),
            reserve::Act::Attest { to, units, .. } => {
                format!("{} {} for money from {}", self.verb("Mint", "Minted"), point(units), names.who(&to))
            }
            reserve::Act::Withdraw { gateway, units, .. } => {
                format!(
                    "{} {} to pay out {} as money",
                    self.verb("Ask", "Asked"),
                    names.who(&gateway),
                    point(units)
                )
            }
            reserve::Act::Mint { merchant, units, .. } => {
                format!("Put {} into the basket", names.points(&merchant, units))
            }
            reserve::Act::Redeem { merchant, units, .. } => {
                format!("{} {} out of the basket", self.verb("Take", "Took"), names.points(&merchant, units))
            }
            _ => return None,
        })
    }

    fn settlement(&self, act: settlement::Act) -> Option<String> {
        let names = self.names;
        Some(match act {
            settlement::Act::Deposit { merchant, units, .. } => {
                format!(
                    "{} {} into the deposit of {}",
                    self.verb("Pay", "Paid"),
                    point(units),
                    names.who(&merchant)
                )
            }
            settlement::Act::Withdraw { merchant, units, .. } => {
                format!(
                    "{} {} from the deposit of {}",
                    self.verb("Withdraw", "Withdrew"),
                    point(units),
                    names.who(&merchant)
                )
            }
            settlement::Act::Dispute { merchant, period, .. } => {
                format!("{} statement {period} of {}", self.verb("Dispute", "Disputed"), names.who(&merchant))
            }
            settlement::Act::Rule { merchant, period, refund, .. } => {
                format!(
                    "{} on statement {period} of {}, with a refund of {}",
                    self.verb("Rule", "Ruled"),
                    names.who(&merchant),
                    point(refund)
                )
            }
            _ => return None,
        })
    }

    fn members(&self, act: members::Act) -> Option<String> {
        let names = self.names;
        Some(match act {
            members::Act::Admit { name, roles, deposit, .. } => {
                let roles = Vec::from_iter(roles.iter().map(name_of)).join(" and ");
                let deposit = if deposit > 0 {
                    format!(", with a deposit of {}", point(deposit))
                } else {
                    String::new()
                };
                format!("{} {name} as {roles}{deposit}", self.verb("Admit", "Admitted"))
            }
            members::Act::SetStatus { account, status } => {
                format!("Set the status of {} to {}", names.who(&account), name_of(status))
            }
            members::Act::Delegate { account, right, .. } => {
                format!(
                    "{} {} to the {} staff",
                    self.verb("Add", "Added"),
                    names.who(&account),
                    name_of(right)
                )
            }
            members::Act::Dismiss { account } => {
                format!("{} {} from the staff", self.verb("Remove", "Removed"), names.who(&account))
            }
            _ => return None,
        })
    }

    fn council(&self, act: council::Act) -> String {
        let names = self.names;
        match act {
            council::Act::Membership { keys, .. } => {
                format!("{} a set of {} validators", self.verb("Choose", "Chose"), keys.len())
            }
            council::Act::Parameters(_) => "Set the chain's parameters and fees".into(),
            council::Act::Upgrade { protocol, .. } => {
                format!("{} protocol {protocol}", self.verb("Activate", "Activated"))
            }
            council::Act::ModuleParameters(all) => {
                format!(
                    "Set {}",
                    Vec::from_iter(all.iter().map(|(name, value)| format!("{name} to {value}"))).join(", ")
                )
            }
            council::Act::Permit { account, permitted: true } => {
                format!("{} a permit to {}", self.verb("Grant", "Granted"), names.who(&account))
            }
            council::Act::Permit { account, .. } => {
                format!("{} the permit of {}", self.verb("Withdraw", "Withdrew"), names.who(&account))
            }
            council::Act::SpendFees { asset, to, units } => {
                format!(
                    "{} {} of the collected fees to {}",
                    self.verb("Pay", "Paid"),
                    names.amount(asset, units),
                    names.who(&to)
                )
            }
        }
    }

    fn equity(&self, act: &equity::Act) -> Option<String> {
        Some(match act {
            equity::Act::Claim => format!("{} dividends", self.verb("Claim", "Claimed")),
            equity::Act::Spend { asset, to, units } => {
                format!(
                    "{} {} from the treasury to {}",
                    self.verb("Pay", "Paid"),
                    self.names.amount(*asset, *units),
                    self.names.who(to)
                )
            }
            _ => return None,
        })
    }

    fn market(&self, act: &market::Act) -> Option<String> {
        let (names, is_buy) = (self.names, |side: &market::Side| *side == market::Side::Buy);
        Some(match act {
            market::Act::Place { terms, .. } => format!(
                "{} to {} {} at {} or {}",
                self.verb("Offer", "Offered"),
                name_of(terms.side),
                names.amount(terms.asset, terms.units),
                price(terms.price),
                if is_buy(&terms.side) { "less" } else { "more" }
            ),
            market::Act::Cancel { order } => format!("{} order {order}", self.verb("Cancel", "Cancelled")),
            market::Act::Swap { with, give, take, .. } => {
                let [give, take] = [give, take].map(|side| names.amount(side.asset, side.units));
                format!("{} {give} for {take} of {}", self.verb("Swap", "Swapped"), names.who(with))
            }
            market::Act::TradeWithTreasury { side, units, limit, .. } => {
                let (wmall, limit) = (names.amount(names.wmall()?, *units), point(*limit));
                match is_buy(side) {
                    true => format!(
                        "{} {wmall} from the treasury for at most {limit}",
                        self.verb("Buy", "Bought")
                    ),
                    false => {
                        format!("{} {wmall} to the treasury for at least {limit}", self.verb("Sell", "Sold"))
                    }
                }
            }
            _ => return None,
        })
    }

    fn gov(&self, act: &gov::Act) -> Option<String> {
        let (names, vote) = (self.names, self.verb("Vote", "Voted"));
        Some(match act {
            gov::Act::Lock { units } => {
                format!("Set the locked amount to {}", names.amount(names.wmall()?, *units))
            }
            gov::Act::Elect { candidates } => {
                format!(
                    "{vote} for {}",
                    Vec::from_iter(candidates.iter().map(|member| names.who(member))).join(", ")
                )
            }
            gov::Act::Propose(motion) => format!("{}: {}", self.verb("Propose", "Proposed"), motion.title),
            gov::Act::Vote { proposal, approves } => {
                format!("{vote} {} proposal {proposal}", if *approves { "for" } else { "against" })
            }
            _ => return None,
        })
    }

    fn action(&self, unsigned: &Unsigned) -> Option<String> {
        let payload = &unsigned.body.payload;
        match decode_act(&unsigned.body)?.0 {
            "assets" => self.assets(decode(payload).ok()?),
            "payments" => self.payments(&decode(payload).ok()?),
            "points" => self.points(decode(payload).ok()?),
            "exchange" => self.exchange(decode(payload).ok()?),
            "reserve" => self.reserve(decode(payload).ok()?),
            "settlement" => self.settlement(decode(payload).ok()?),
            "members" => self.members(decode(payload).ok()?),
            "equity" => self.equity(&decode(payload).ok()?),
            "market" => self.market(&decode(payload).ok()?),
            "gov" => self.gov(&decode(payload).ok()?),
            "mall" => crate::mall_words::describe(self.names, &decode(payload).ok()?, self.done.is_some()),
            "council" => Some(self.council(decode(payload).ok()?)),
            _ => None,
        }
    }
}

/// Describes a transaction. Without a receipt, it is a request.
pub(crate) fn action(names: &Names, unsigned: &Unsigned, receipt: Option<&Receipt>) -> String {
    let is_repeat = receipt.and_then(first_use).is_some();
    let teller = Teller { names, done: receipt.filter(|receipt| receipt.code == 0 && !is_repeat) };
    let text = teller
        .action(unsigned)
        .unwrap_or_else(|| crate::error::sentence(&describe(&unsigned.body)).trim_end_matches('.').into());
    match receipt {
        Some(_) if is_repeat => format!("Repeat without effect: {text}"),
        Some(receipt) if receipt.code != 0 => format!("Failed: {text}"),
        _ => text,
    }
}

/// Describes a scheduled action, or the part of a receipt that the caller may see.
pub(crate) fn effects(names: &Names, receipt: &Receipt) -> String {
    let shown = receipt
        .events
        .iter()
        .filter(|event| !matches!(LedgerEvent::of(event), Some(LedgerEvent::Scheduled { .. })));
    let all = Vec::from_iter(shown.take(3).map(|found| event(names, found)));
    if all.is_empty() { "No change for this account".into() } else { all.join("; ") }
}

pub(crate) fn event(names: &Names, event: &Event) -> String {
    match LedgerEvent::of(event) {
        Some(LedgerEvent::Transfer { asset, from, to, units }) => {
            format!("{} moved from {} to {}", names.amount(asset, units), names.who(&from), names.who(&to))
        }
        Some(LedgerEvent::Issue { asset, to, units }) => {
            format!("{} issued to {}", names.amount(asset, units), names.who(&to))
        }
        Some(LedgerEvent::Burn { asset, from, units }) => {
            format!("{} burnt from {}", names.amount(asset, units), names.who(&from))
        }
        Some(LedgerEvent::Fee { asset, from, units }) => {
            format!("{} paid as the fee by {}", names.amount(asset, units), names.who(&from))
        }
        Some(LedgerEvent::Hold { hold, state: HoldState::Placed, terms }) => {
            format!("Hold {hold} placed for {} until {}", names.who(&terms.payee), show_time(terms.until_ms))
        }
        Some(LedgerEvent::Hold { hold, state, .. }) => format!("Hold {hold} {}", name_of(state)),
        Some(LedgerEvent::Scheduled { at_ms, .. }) => format!("Scheduled for {}", show_time(at_ms)),
        _ => module_event(names, event).unwrap_or_else(|| format!("An event with the topic {}", event.topic)),
    }
}

fn module_event(names: &Names, event: &Event) -> Option<String> {
    let (module, data) = decode_event(event)?;
    let (kind, fields) = data.as_object()?.iter().next()?;
    let merchant = || Some(names.who(&fields["merchant"].as_str()?.parse().ok()?));
    Some(match (module, decode(&event.data), decode(&event.data)) {
        ("exchange", Ok(exchange::Event::Sold { asset, units, point: got }), _) => {
            format!("{} sold for {}", names.amount(asset, units), point(got))
        }
        ("exchange", Ok(exchange::Event::Bought { asset, units, point: paid }), _) => {
            format!("{} bought for {}", names.amount(asset, units), point(paid))
        }
        ("exchange", Ok(exchange::Event::Rate { asset, current, next, .. }), _) => {
            let newest = next.unwrap_or(current);
            format!("1 {} is {} from {}", names.symbol(asset), price(newest.price), show_time(newest.from_ms))
        }
        ("points", _, Ok(points::Event::Recorded { asset, units, debt, .. })) => {
            let debt = if debt > 0 {
                format!("; the customer owes {}", names.amount(asset, debt))
            } else {
                String::new()
            };
            format!("An entry of {} recorded{debt}", names.amount(asset, units))
        }
        ("mall", ..) => format!("Order {} is {}", fields["order"], fields["state"].as_str()?),
        ("settlement", ..) => format!("Statement {} of {} {kind}", fields["period"], merchant()?),
        _ if kind == "repeated" => "The reference was used before, so nothing changed".into(),
        _ => format!("Event of the module {module}: {}", kind.replace('_', " ")),
    })
}
