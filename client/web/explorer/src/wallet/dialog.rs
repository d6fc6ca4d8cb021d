//! Joins a form to its handler. One function declares the fields and gets one [`Input`] for each, so a field that is
//! missing or never read does not compile.

use std::str::FromStr;
use std::sync::Arc;

use axum::body::Bytes;
use serde::de::DeserializeOwned;
use serde_json::json;
use wmall_chain_api::{KeyFile, MemberSecret, parse_amount};
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_client::ChainClient;
use wmall_ledger::{Body, Transaction};
use wmall_pages::{Block, Cell, Document, Field, Form};

use super::actions::ActionReview;
use super::mall::cart::CartFiles;
use super::mall::checkout::Checkout;
use crate::error::{PageError, Result, invalid_input};
use crate::http::{Params, Reply};
use crate::language::{is_chinese, tr};
use crate::sign_in::random_token;
use crate::site::Visit;

/// What the wallet should do as the result of a submitted form.
pub(super) enum Intent {
    /// An action of the wallet's account.
    Act(Body),
    /// A mall order, with the checkout that stores its address and updates the cart.
    Order(Body, Checkout),
    /// An action of the council, which becomes a draft or a proposal.
    Decide(Body),
    /// An uploaded council decision to sign.
    Cosign(Box<Transaction>),
    /// An import, which takes many transactions.
    Import(ActionReview),
    /// A reply to show at once, because the form needs no transaction.
    Show(Reply),
}

/// The reason why a form's handler returned without an intent.
pub(super) enum FormExit {
    NotSubmitted,
    Failed(PageError),
}

impl<E: Into<PageError>> From<E> for FormExit {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

pub(super) type FormResult<T = Intent> = std::result::Result<T, FormExit>;

/// The state of one request to a wallet form at `/do/NAME`: the fields that its handler has
/// declared, and the values that the user submitted.
pub(super) struct Dialog<'a> {
    pub(super) visit: &'a Visit<'a>,
    pub(super) chain: &'a ChainClient,
    pub(super) key: &'a KeyFile,
    pub(super) member_secret: Option<&'a MemberSecret>,
    pub(super) carts: &'a Arc<CartFiles>,
    /// The submitted values, or the parameters of the URL, which fill in the fields.
    pub(super) values: &'a Params,
    /// The uploaded file, which may be empty. `None` if the form has not been submitted.
    pub(super) file: Option<&'a Bytes>,
    pub(super) form: Form,
    /// The form's title and explanatory text. `None` until the handler calls `ask`.
    pub(super) heading: Option<[&'static str; 2]>,
    /// Extra facts to show on the review page.
    pub(super) facts: Vec<(&'static str, Cell)>,
}

/// The submitted value of a field.
#[derive(Clone, Copy)]
pub(super) struct Input<'a> {
    pub(super) name: &'static str,
    values: &'a Params,
    file: Option<&'a Bytes>,
}

impl<'a> Dialog<'a> {
    /// Adds a field, which appears before the fields passed to [`Self::ask`].
    #[must_use]
    pub(super) fn add_field(&mut self, field: Field) -> Input<'a> {
        let name = field.name;
        self.form.fields.push(Field {
            value: self.values.0.get(name).cloned().unwrap_or(field.value),
            ..field
        });
        Input {
            name,
            values: self.values,
            file: self.file,
        }
    }

    /// Reads a URL parameter, and adds it to the form as a hidden field so that it is submitted
    /// too.
    pub(super) fn hidden_parameter<T: FromStr<Err: ToString>>(
        &mut self,
        name: &'static str,
    ) -> Result<T> {
        self.add_field(Field::new("hidden", name, ""))
            .parse_required()
    }

    /// Sets the form's heading, adds its last fields, and returns their submitted values.
    ///
    /// If the form has not been submitted, returns `FormExit::NotSubmitted`, so that the handler's
    /// `?` leads to the form being shown.
    pub(super) fn ask<const N: usize>(
        &mut self,
        title: &'static str,
        about: &'static str,
        fields: [Field; N],
    ) -> FormResult<[Input<'a>; N]> {
        self.heading = Some([title, about]);
        let inputs = fields.map(|field| self.add_field(field));
        self.file.map(|_| inputs).ok_or(FormExit::NotSubmitted)
    }

    /// Renders the form with its submitted values, so that the user's input survives an error.
    pub(super) fn render_form_page(self, stop: FormExit) -> Result<Reply> {
        let error = match stop {
            FormExit::Failed(error) if self.heading.is_none() => return Err(error),
            FormExit::Failed(error) => error.to_page_blocks().to_vec(),
            FormExit::NotSubmitted => Vec::new(),
        };

        let [title, about] = self.heading.unwrap_or_default();
        let about = (!about.is_empty()).then(|| Block::text(about));
        Ok(Document::new(title)
            .section(
                "",
                error
                    .into_iter()
                    .chain(about)
                    .chain([Block::Form(self.form)]),
            )
            .into())
    }

    /// Returns the request's `reference` parameter, or a random reference if it is empty. The chain
    /// uses the reference to apply an action only once, even if it is sent again.
    pub(super) fn reference_or_random(&self) -> String {
        Input {
            name: "reference",
            values: self.values,
            file: None,
        }
        .or_new_reference()
    }
}

impl<'a> Input<'a> {
    pub(super) fn text(self) -> &'a str {
        self.values.text(self.name)
    }

    pub(super) fn parse_required<T: FromStr<Err: ToString>>(self) -> Result<T> {
        self.values.parse_required(self.name)
    }

    pub(super) fn parse_optional<T: FromStr<Err: ToString>>(self) -> Result<Option<T>> {
        self.values.parse_optional(self.name)
    }

    /// Returns the input, or `None` if it is empty.
    pub(super) fn non_empty(self) -> Option<Self> {
        (!self.text().is_empty()).then_some(self)
    }

    pub(super) fn or_new_reference(self) -> String {
        self.non_empty().map_or_else(
            || format!("wallet-{:.16}", random_token()),
            |own| own.text().into(),
        )
    }

    /// Parses the selected option as the serialised name of an enum variant.
    pub(super) fn parse_choice<T: DeserializeOwned>(self) -> Result<T> {
        serde_json::from_value(json!(self.text())).map_err(invalid_input)
    }

    pub(super) fn parse_units(self, decimals: u8) -> Result<u64> {
        let rule = tr!(
            "write an amount such as 12, with at most {} decimals and no commas",
            decimals
        );
        parse_amount(self.text(), decimals)
            .map_err(|why| invalid_input(if is_chinese() { rule } else { why }))
    }

    pub(super) fn parse_point_units(self) -> Result<u64> {
        self.parse_units(POINT_DECIMALS)
    }

    /// Reads a percentage as basis points.
    pub(super) fn percent_as_bps(self) -> Result<u16> {
        Ok(parse_amount(self.text().trim_end_matches('%'), 2)
            .map_err(invalid_input)?
            .try_into()
            .unwrap_or(u16::MAX))
    }

    /// Reads a number of days as milliseconds.
    pub(super) fn days_as_ms(self) -> Result<u64> {
        Ok(u64::from(self.parse_required::<u16>()?) * 86_400_000)
    }

    pub(super) fn file(self) -> Bytes {
        self.file.cloned().unwrap_or_default()
    }
}
