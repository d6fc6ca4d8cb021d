//! Result codes of the points module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoPoints = 900, "no_points",
        "the merchant has not created its points",
        "the merchant runs `wmall points create`";
    HasPoints = 901, "has_points",
        "the merchant already has its points",
        "`wmall points show` shows them";
    EntryConflict = 902, "entry_conflict" as "reference_used",
        "the merchant has used this reference for a different entry",
        "`wmall chain reference` shows its first use; choose another reference",
        { reference: String } => "the merchant has used the reference {reference} for a different entry";
    UnknownSale = 903, "unknown_sale",
        "the merchant has no award with this reference",
        "give the reference under which the points were awarded";
    AboveSale = 904, "above_sale",
        "this would reverse more points than the sale awarded",
        "reverse fewer points, or leave out the amount to reverse all that remain";
    TooFewPoints = 905, "too_few_points",
        "the member number has too few points; a linked wallet must return them first",
        "`wmall points balance` shows the member number's points";
    NoLink = 906, "no_link",
        "the merchant has not offered or linked a member number to this account",
        "ask the merchant to offer the link first";
    AlreadyClaimed = 907, "already_claimed",
        "another wallet has collected the points of this receipt, or the sale was refunded",
        "ask the shop about the receipt";
    CardTaken = 908, "card_taken",
        "the card has already moved to another member number under this secret",
        "check the receipts of both numbers; correct a wrong move with `wmall points reverse --member` and `wmall points award`";
}
