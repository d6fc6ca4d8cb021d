//! The error of a page: an HTTP status, a stable code, the cause, and what to try.

use axum::http::StatusCode;
use serde_json::{Value, json};
use wmall_client::{ChainError, ClientError, PlanError};
use wmall_mail::{MailCode, MailError};
use wmall_pages::{Block, Cell, Document};
use wmall_proto::ErrorCode;
use wmall_till::TillError;

use crate::language::{is_chinese, tr, translate_text};

#[derive(Debug, Clone)]
pub(crate) struct PageError {
    pub(crate) status: StatusCode,
    pub(crate) code: &'static str,
    pub(crate) reason: String,
    pub(crate) hint: &'static str,
}

pub(crate) type Result<T> = std::result::Result<T, PageError>;

pub(crate) fn invalid_input(reason: impl ToString) -> PageError {
    PageError {
        status: StatusCode::BAD_REQUEST,
        code: "invalid",
        reason: reason.to_string(),
        hint: "Correct it and try again.",
    }
}

pub(crate) fn not_found(reason: impl ToString) -> PageError {
    let hint = "Search for a height, a transaction id, an address, a symbol, a merchant's name or a reference.";
    PageError {
        status: StatusCode::NOT_FOUND,
        code: "not_found",
        reason: reason.to_string(),
        hint,
    }
}

pub(crate) fn denied(reason: &str, hint: &'static str) -> PageError {
    PageError {
        status: StatusCode::FORBIDDEN,
        code: "denied",
        reason: reason.into(),
        hint,
    }
}

pub(crate) fn unavailable(code: &'static str, reason: impl ToString) -> PageError {
    let hint = "Try again in a moment. If this persists, tell the operator; `wmall chain status` shows the validators.";
    PageError {
        status: StatusCode::SERVICE_UNAVAILABLE,
        code,
        reason: reason.to_string(),
        hint,
    }
}

/// Reports `NotFound` as invalid input, for a name that the user typed into a form. Other errors stay as they are.
pub(crate) fn not_found_as_invalid(error: ChainError) -> PageError {
    if let ChainError::NotFound(why) = error {
        invalid_input(why)
    } else {
        error.into()
    }
}

/// Replaces the command's options in an importer's message with the labels of the form's fields.
pub(crate) fn name_form_fields(message: &str) -> String {
    let fields = [
        ("--columns", tr!("Other column names")),
        ("--encoding", tr!("Encoding")),
        ("--sheet", tr!("Sheet")),
        ("--lines", tr!("Rows of one receipt")),
        ("--decimal", tr!("Decimal mark")),
        ("--profile", tr!("Kind of till")),
    ];

    fields.iter().fold(message.into(), |text, (option, label)| {
        text.replace(option, &format!("\"{label}\""))
    })
}

pub(crate) fn invalid_file(error: TillError) -> PageError {
    let reason = match error {
        TillError::Invalid { line, why, hint } => name_form_fields(&tr!(
            "line {}: {}; {}",
            line,
            translate_text(&why),
            translate_text(hint)
        )),
        other => other.to_string(),
    };

    PageError {
        code: "invalid_file",
        ..invalid_input(reason)
            .with_hint("Nothing was sent. Correct it, and choose any file again.")
    }
}

/// Translates a message and formats it as a sentence, with a capital letter and a full stop.
pub(crate) fn translate_as_sentence(text: &str) -> String {
    let text = translate_text(text);
    if is_chinese() && !text.is_ascii() {
        return text.trim_end_matches(['.', '。']).to_string() + "。";
    }

    let first = text.chars().take(1).flat_map(char::to_uppercase);
    first
        .chain(text.trim_end_matches('.').chars().skip(1))
        .chain(['.'])
        .collect()
}

impl PageError {
    pub(crate) fn with_hint(self, hint: &'static str) -> Self {
        Self { hint, ..self }
    }

    pub(crate) fn to_page_blocks(&self) -> [Block; 3] {
        let code = Block::Facts(vec![("error_code", Cell::text(self.code).class("id"))]);
        [
            Block::Notice(translate_as_sentence(&self.reason)),
            Block::text(self.hint),
            code,
        ]
    }

    pub(crate) fn to_document(&self) -> Document {
        let title = match self.status {
            StatusCode::NOT_FOUND => "Not found",
            StatusCode::FORBIDDEN | StatusCode::UNAUTHORIZED => "Access denied",
            StatusCode::SERVICE_UNAVAILABLE => "Not available now",
            _ => "That did not work",
        };
        Document::new(title).section("", self.to_page_blocks())
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({ "error": { "code": self.code, "reason": self.reason, "hint": self.hint } })
    }
}

impl From<ChainError> for PageError {
    fn from(error: ChainError) -> Self {
        match error {
            ChainError::NotFound(why) => not_found(why),
            ChainError::Denied(_) => unavailable("denied", error),
            ChainError::Refused(_) => unavailable("refused", error),
            ChainError::Timeout { .. } => unavailable("timeout", error),
            ChainError::NotProven(_) if error.is_unconfirmed() => unavailable("unconfirmed", error),
            ChainError::NotProven(_) => unavailable("corrupt", error),
            ChainError::Unreachable(_) => unavailable("unreachable", error),
            _ => unavailable("bad_config", error),
        }
    }
}

impl From<ClientError> for PageError {
    fn from(error: ClientError) -> Self {
        let code = error.code();
        let reason = if error.hint().is_empty() {
            error.to_string()
        } else {
            format!("{error}; {}", error.hint())
        };

        match code {
            ErrorCode::Denied => denied(
                &reason,
                "Ask the store's operator or the merchant for access.",
            ),
            ErrorCode::OutOfBounds | ErrorCode::BadRequest => invalid_input(reason),
            _ => unavailable(code.as_str(), reason)
                .with_hint("Try again in a moment. If this persists, tell the store's operator."),
        }
    }
}

impl From<MailError> for PageError {
    fn from(error: MailError) -> Self {
        let Some(code) = error.kind() else {
            return invalid_input(error);
        };

        let hint = match code {
            MailCode::NotAccepted => {
                "You can write to members, to your customers and to your followers, unless they have blocked you."
            }
            MailCode::Blocked => "Unblock it first.",
            MailCode::NotRegistered => "Choose \"Turn on messages\" on the page Messages.",
            MailCode::NoReaderKey => "It must first turn on messages in its wallet.",
            MailCode::QuotaExceeded => "Try again after 00:00 UTC.",
            MailCode::NotDisputed => "Go back to the order.",
            MailCode::BadConfig => return unavailable("bad_config", error),
            _ if error.is_temporary() => return unavailable("unreachable", error),
            _ => return invalid_input(error),
        };
        Self {
            code: code.as_str(),
            hint,
            ..invalid_input(error)
        }
    }
}

impl From<jsonrpsee::core::client::Error> for PageError {
    fn from(error: jsonrpsee::core::client::Error) -> Self {
        ChainError::from(error).into()
    }
}

impl From<wmall_ledger::Malformed> for PageError {
    fn from(error: wmall_ledger::Malformed) -> Self {
        ChainError::from(error).into()
    }
}

impl From<PlanError> for PageError {
    fn from(error: PlanError) -> Self {
        match error {
            PlanError::Rejected(rejection) => {
                let code = rejection.result().error_code;
                let hint = match code {
                    "reference_used" => {
                        "Nothing was sent or charged. If this is a new payment, change its reference."
                    }
                    _ => "Nothing was sent or charged.",
                };
                Self {
                    code,
                    ..invalid_input(rejection).with_hint(hint)
                }
            }
            PlanError::Draft(why) => invalid_input(why).with_hint("Nothing was signed."),
            PlanError::NonceUsed(error) => error.into(),
            PlanError::Send(failed) => failed.error.into(),
            _ => invalid_input(error).with_hint("Nothing was sent. Start the action again."),
        }
    }
}
