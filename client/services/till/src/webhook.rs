//! Authenticates and reads a till's webhook, as its profile describes it.

use aws_lc_rs::hmac;
use axum::http::HeaderMap;
use data_encoding::{BASE64, HEXLOWER_PERMISSIVE};
use serde_json::Value;

use crate::amount::{Per, parse_plain_number};
use crate::profile::{Profile, SignatureEncoding, SignatureFormat, WebhookFields};
use crate::rates::iso_currency;
use crate::sale::{ParsedSale, Sale, SaleStatus, is_flag_set, parse_reference};

/// Returns the values at a path such as `refunds[].total`, where `[]` stands for each item of a
/// list. `[kind=refund]` stands for the items with that value. JSON null gives an empty string.
pub(crate) fn values_at_json_path(body: &Value, path: &str) -> Result<Vec<String>, String> {
    let mut values = vec![body];
    for step in path.trim_end_matches('?').split('.') {
        values = match step.strip_suffix(']').and_then(|step| step.split_once('[')) {
            Some((list, conditions)) => values
                .into_iter()
                .filter_map(|value| value[list].as_array())
                .flatten()
                .filter(|item| {
                    conditions
                        .split(',')
                        .filter_map(|pair| pair.split_once('='))
                        .all(|(name, value)| item[name] == value)
                })
                .collect(),
            None => values
                .into_iter()
                .filter_map(|value| value.get(step))
                .collect(),
        };
    }

    let text = |value: &Value| match value {
        Value::String(text) => Ok(text.trim().into()),
        Value::Null => Ok(String::new()),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        _ => Err(format!("the field {path:?} must be a string or a number")),
    };
    values.into_iter().map(text).collect()
}

/// Returns the one value at a path. It may be absent if the path ends with `?`.
fn value_at_json_path(body: &Value, path: &str) -> Result<String, String> {
    match &values_at_json_path(body, path)?[..] {
        [one] => Ok(one.clone()),
        [] if path.ends_with('?') => Ok(String::new()),
        _ => Err(format!(
            "the body must be an object whose {path:?} is a string or a number"
        )),
    }
}

pub(crate) struct Webhook {
    profile: Profile,
    fields: WebhookFields,
    key: hmac::Key,
    /// The URL that precedes the body in the signed message. Empty if the till signs only the body.
    url: String,
    per: Per,
}

impl Webhook {
    pub(crate) fn new(
        profile: Profile,
        secret: &[u8],
        url: Option<String>,
        per: Per,
    ) -> Result<Self, &'static str> {
        let fields = profile
            .webhook
            .clone()
            .ok_or("the profile has no section [webhook]")?;
        let url = match fields.signature.covers_url {
            true => {
                url.ok_or("this till signs the URL that it calls; pass that URL as --public-url")?
            }
            false => String::new(),
        };

        Ok(Self {
            profile,
            fields,
            key: hmac::Key::new(hmac::HMAC_SHA256, secret),
            url,
            per,
        })
    }

    /// Whether this is the unsigned request with which a till tests a new webhook.
    pub(crate) fn is_ping(&self, body: &[u8]) -> bool {
        self.fields
            .ping
            .as_ref()
            .is_some_and(|start| !start.is_empty() && body.starts_with(start.as_bytes()))
    }

    pub(crate) fn authenticate(&self, headers: &HeaderMap, body: &[u8]) -> Result<(), String> {
        let SignatureFormat {
            header,
            prefix,
            encoding,
            covers_url,
        } = &self.fields.signature;
        let (name, encoding) = match encoding {
            SignatureEncoding::Hex => ("HEX", &HEXLOWER_PERMISSIVE),
            SignatureEncoding::Base64 => ("BASE64", &BASE64),
        };

        let tag = headers.get(header).and_then(|value| {
            encoding
                .decode(value.as_bytes().strip_prefix(prefix.as_bytes())?)
                .ok()
        });
        tag.and_then(|tag| hmac::verify(&self.key, &[self.url.as_bytes(), body].concat(), &tag).ok()).ok_or_else(|| {
            let url = if *covers_url { "the connector's --public-url and " } else { "" };
            format!("send `{header}: {prefix}{name}` with the HMAC-SHA256 of {url}the body, or run the connector with this till's --profile")
        })
    }

    /// Sums the amounts at a path, if there are any.
    fn sum_amounts(&self, body: &Value, path: Option<&String>) -> Result<Option<i128>, String> {
        let Some(path) = path else { return Ok(None) };
        let decimals = match &self.fields.minor_units_of {
            Some(path) => {
                let currency = iso_currency(&value_at_json_path(body, path)?);
                currency.map_or(2, |known| known.decimals.into())
            }
            None => self.fields.decimals.into(),
        };

        values_at_json_path(body, path)?
            .iter()
            .filter(|text| !text.is_empty())
            .try_fold(None, |sum, text| {
                let amount = parse_plain_number(text).ok_or_else(|| {
                    format!("{path:?} must be a number with a decimal point, such as 12.50")
                })?;
                Ok(Some(sum.unwrap_or(0) + amount / 10i128.pow(decimals)))
            })
    }

    /// Returns the refunded part of `amount`. The refunds may be in the customer's currency.
    fn refunded_amount(&self, body: &Value, amount: i128) -> Result<Option<i128>, String> {
        let refunded = self.sum_amounts(body, self.fields.refunded.as_ref())?;
        let paid = self.sum_amounts(body, self.fields.refunded_out_of.as_ref())?;
        let Some((refunded, paid)) = refunded.zip(paid.filter(|paid| ![0, amount].contains(paid)))
        else {
            return Ok(refunded);
        };

        let product = refunded
            .checked_mul(amount)
            .ok_or("the refunded amount is too large")?;
        Ok(Some(product / paid))
    }

    /// Returns the sale in a request, or `None` if it cannot affect any points.
    pub(crate) fn parse(&self, body: &[u8]) -> Result<Option<Sale<String>>, String> {
        let fields = &self.fields;
        let body = &serde_json::from_slice(body)
            .map_err(|error| format!("the body is not JSON: {error}"))?;

        let has_value = |(path, value): (&String, &String)| {
            values_at_json_path(body, path).is_ok_and(|found| found.contains(value))
        };
        if !fields.only.iter().all(has_value) || fields.skip.iter().any(has_value) {
            return Ok(None);
        }

        let amount = self
            .sum_amounts(body, Some(&fields.amount))?
            .ok_or_else(|| format!("the body has no amount in {:?}", fields.amount))?;
        let implied_refund = self
            .sum_amounts(body, fields.net.as_ref())?
            .map(|net| (amount - net).max(0));
        let status = fields
            .status
            .as_ref()
            .map(|path| {
                self.profile
                    .parse_sale_status(&value_at_json_path(body, path)?)
            })
            .transpose()?;
        let sale = fields
            .sale
            .as_ref()
            .map(|path| values_at_json_path(body, path))
            .transpose()?
            .unwrap_or_default()
            .concat();

        let is_cancelled = match &fields.cancelled {
            Some(path) => is_flag_set(&values_at_json_path(body, path)?.concat()),
            None => false,
        };
        let mut status = status.map_or(SaleStatus::Paid, |known| {
            known.unwrap_or(self.profile.unlisted_status())
        });
        if is_cancelled {
            status = status.after_cancellation();
        }

        let statement = ParsedSale {
            reference: parse_reference(&value_at_json_path(body, &fields.reference)?)?.into(),
            member: self
                .profile
                .member(&value_at_json_path(body, &fields.member)?)?
                .map(Into::into),
            status,
            amount,
            refunded: self
                .refunded_amount(body, amount)?
                .or(implied_refund)
                .unwrap_or(0),
            sale: (!sale.is_empty())
                .then(|| parse_reference(&sale))
                .transpose()?
                .map(Into::into),
        };

        if statement.member.is_none() && !statement.is_refund() {
            return Ok(None);
        }
        Ok(Some(statement.into_sale(self.per)?).filter(Sale::has_effect))
    }
}
