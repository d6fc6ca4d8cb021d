//! The options of `wmall reserve` that change or correct a gateway's books.

use clap::builder::NonEmptyStringValueParser;
use wmall_chain_runtime::currencies::Money;
use wmall_chain_runtime::reserve::Act;

use super::backing::format_money;
use super::currency::{only_if_foreign, parse_currency_code};
use super::merchant::{format_point_amount, parse_point_amount};
use crate::cmd::chain::prelude::*;

/// Parses an amount with its currency, such as `1250.50 SGD` or `SGD1250.50`.
fn parse_money(text: &str) -> Result<Money, String> {
    let is_letter = |letter: char| letter.is_ascii_alphabetic();
    let text = text.trim();
    let amount = text.trim_matches(is_letter);
    let code = text.strip_prefix(amount).or(text.strip_suffix(amount));

    let currency = parse_currency_code(code.unwrap_or_default())
        .map_err(|_| "write an amount with its currency, such as 1250.50SGD")?;
    let units = parse_point_amount(amount.trim()).map_err(|why| why.to_string())?;
    Ok(Money { currency, units })
}

/// The options of a change to a gateway's foreign funds.
#[derive(Debug, Args)]
pub(crate) struct FundsArgs {
    /// Amount of the gateway's currency, such as 12.50.
    #[arg(long, value_parser = parse_point_amount)]
    amount: u64,
    /// The gateway's currency.
    #[arg(long, value_name = "CODE", value_parser = parse_currency_code)]
    currency: String,
    /// Your own id for the change. It counts once, so running the command again is safe.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    reference: String,
    #[command(flatten)]
    execute: ExecuteArgs,
}

impl FundsArgs {
    pub(super) fn into_action(self, build: fn(Money, String) -> Act) -> (Act, ExecuteArgs) {
        let money = Money {
            currency: self.currency,
            units: self.amount,
        };
        (build(money, self.reference), self.execute)
    }
}

/// The options of a restatement of a gateway's foreign funds.
#[derive(Debug, Args)]
pub(crate) struct RestatementArgs {
    /// What the gateway really holds now, including the money of its open withdrawals.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
    held: u64,
    /// The gateway's currency.
    #[arg(long, value_name = "CODE", value_parser = parse_currency_code)]
    currency: String,
}

impl RestatementArgs {
    pub(super) async fn into_action(self, chain: &ChainClient, gateway: AccountId) -> Outcome<Act> {
        let funds = chain.gateway_funds(&gateway).await?.ok_or_else(|| {
            Failure::usage("this gateway holds no foreign currency")
                .hint("`wmall reserve correct` lowers an attestation")
        })?;

        Ok(Act::Restate {
            gateway,
            recorded: Money {
                currency: funds.currency,
                units: funds.held,
            },
            held: Money {
                currency: self.currency,
                units: self.held,
            },
            reference: String::new(),
        })
    }
}

/// The options of a transfer of reserves.
#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    /// Address of the gateway that receives the money.
    to: AccountId,
    /// The POINT that the money backs.
    #[arg(long, value_parser = parse_point_amount)]
    amount: u64,
    /// The foreign money that leaves your funds, such as 950.50SGD. [default: the POINT's value at the rate]
    #[arg(long, value_name = "MONEY", value_parser = parse_money)]
    sent: Option<Money>,
    /// The foreign money that reaches the other gateway. [default: the POINT's value at the rate]
    #[arg(long, value_name = "MONEY", value_parser = parse_money)]
    received: Option<Money>,
    /// Your own id for the transfer. It counts once.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    reference: String,
    #[command(flatten)]
    execute: ExecuteArgs,
}

impl TransferArgs {
    /// Returns one side's money: as given, or else at the rate. A gateway with the currency of POINT has none.
    async fn money_of(
        &self,
        context: &Context,
        chain: &ChainClient,
        gateway: &AccountId,
        given: Option<&Money>,
    ) -> Outcome<Option<Money>> {
        // The ledger explains best why an account is no gateway.
        let listed = match chain.gateway_currency(gateway).await {
            Err(wmall_client::ChainError::NotFound(_)) => None,
            listed => listed?,
        };
        let Some(listed) = listed.filter(|_| given.is_none()) else {
            return Ok(given.cloned());
        };

        let currency = listed.currency.code;
        let Some(rate) = listed.rate.filter(|rate| !rate.is_stale(now_ms())) else {
            let why = format!("the currency {currency} has no valid exchange rate");
            return Err(Failure::with_error_code("stale_currency", why)
                .hint("state the money with --sent and --received; that needs protocol 6"));
        };

        let units = rate.amount_worth(self.amount);
        let money = format_money(units, &currency);
        context.print_notice(format!("note: at the current rate, that is {money}"));
        Ok(Some(Money { currency, units }))
    }

    pub(super) async fn into_action(
        self,
        context: &Context,
        chain: &ChainClient,
    ) -> Outcome<(Act, ExecuteArgs)> {
        let from = self.execute.load_signing_key()?.account();
        let sent = self.money_of(context, chain, &from, self.sent.as_ref());
        let sent = sent.await?;
        let received = self.money_of(context, chain, &self.to, self.received.as_ref());
        let received = received.await?;

        if sent.is_some() && received.is_none() {
            let amount = format_point_amount(self.amount);
            context.print_notice(format!("note: the recipient signs that money for {amount} POINT has arrived; the sender makes up any difference"));
        }

        let is_given = self.sent.is_some() || self.received.is_some();
        let is_foreign = sent.is_some() || received.is_some();
        let act = if is_given || is_foreign && chain.protocol().await? >= 6 {
            Act::TransferFunds {
                to: self.to,
                units: self.amount,
                sent,
                received,
                reference: self.reference,
            }
        } else {
            Act::Transfer {
                to: self.to,
                units: self.amount,
                reference: self.reference,
            }
        };
        Ok((act, self.execute))
    }
}

/// The options of a correction of an attestation, a top-up or a surplus.
#[derive(Debug, Args)]
pub(crate) struct CorrectionArgs {
    /// Address of the gateway.
    gateway: AccountId,
    /// Reference of the attestation.
    #[arg(long)]
    reference: String,
    /// The amount that was really paid: in POINT, or in the --currency. It can be 0.
    #[arg(long, value_parser = parse_point_amount)]
    amount: u64,
    /// The gateway's foreign currency, if the amount is in that currency. Needs protocol 6.
    #[arg(long, value_name = "CODE", value_parser = parse_currency_code)]
    currency: Option<String>,
    /// Confirm that the amount is in POINT, although the gateway holds a foreign currency.
    #[arg(long, conflicts_with = "currency")]
    in_point: bool,
}

impl CorrectionArgs {
    /// Returns the gateway's action that has used the reference.
    async fn first_use(&self, chain: &ChainClient) -> Outcome<Option<Act>> {
        let Some(used) = chain.reference(&self.gateway, &self.reference).await? else {
            return Ok(None);
        };

        let (_, sent) = chain
            .receipt_in_block(used.transaction.into(), used.height)
            .await?;
        Ok(sent.and_then(|sent| Act::of(&sent.unsigned.body)))
    }

    /// Returns the restatement that corrects a top-up or a surplus, if the reference belongs to one.
    async fn restatement(&self, chain: &ChainClient, real: Money) -> Outcome<Option<Act>> {
        let (recorded, held) = match self.first_use(chain).await? {
            Some(Act::TopUp { money, .. }) => (money, real),
            Some(Act::TakeSurplus { money, .. }) => (real, money),
            _ => return Ok(None),
        };

        Ok(Some(Act::Restate {
            gateway: self.gateway,
            recorded,
            held,
            reference: format!("correct:{}", self.reference),
        }))
    }

    /// `sender` is `None` for the council. A correction cannot be undone, so an amount that may be
    /// meant in another currency is refused.
    pub(super) async fn into_action(
        self,
        chain: &ChainClient,
        sender: Option<AccountId>,
    ) -> Outcome<Act> {
        let currency = only_if_foreign(chain, self.currency.clone()).await?;
        let is_in_point = self.in_point || self.currency != currency;
        let funds = chain.gateway_funds(&self.gateway).await.ok().flatten();

        if let Some(funds) = funds.filter(|_| !is_in_point) {
            if self.amount > 0 && currency.is_none() {
                let code = funds.currency;
                let why = format!("this gateway attests {code}, but --amount is in POINT");
                return Err(
                    Failure::usage(why).hint(format!("add --currency {code}, or --in-point"))
                );
            }

            let real = Money {
                currency: currency.clone().unwrap_or(funds.currency),
                units: self.amount,
            };
            if sender == Some(self.gateway)
                && let Some(restatement) = self.restatement(chain, real).await?
            {
                return Ok(restatement);
            }
        }

        Ok(match currency {
            Some(currency) => Act::CorrectForeign {
                gateway: self.gateway,
                reference: self.reference,
                money: Money {
                    currency,
                    units: self.amount,
                },
            },
            None => Act::Correct {
                gateway: self.gateway,
                reference: self.reference,
                units: self.amount,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn money_needs_its_currency_on_either_side() {
        for text in ["12.50SGD", "12.5 sgd", " SGD 12.50 ", "SGD12.50"] {
            let money = parse_money(text).unwrap();
            assert_eq!((money.currency.as_str(), money.units), ("SGD", 125_000));
        }
        for text in ["12.50", "SGD", "", "S12GD", "12 POINT", "-1SGD"] {
            assert!(parse_money(text).is_err(), "{text:?}");
        }
    }
}
