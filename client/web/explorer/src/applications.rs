//! The page on which the council sees the shops that have applied to join.

use wmall_chain_runtime::Audience;
use wmall_mail::MailService;
use wmall_pages::{Block, Cell, Document};

use crate::cells;
use crate::error::Result;
use crate::site::Visit;

pub(crate) async fn applications_page(visit: &Visit<'_>, mail: &MailService) -> Result<Document> {
    visit.check_viewer_may_see(Audience::Governance)?;

    let mut applications = mail.applications().await?;
    applications.retain(|application| !visit.names.members.contains_key(&application.account));

    let rows = applications.iter().map(|application| {
        [
            cells::time_cell(application.sent_ms),
            cells::user_text_cell(&application.name),
            cells::user_text_cell(&application.contact),
            Cell::text(application.account.address()).class("words"),
        ]
    });
    let table = Block::table(
        ("applications", "No shop is waiting."),
        ["time", "name", "contact", "address"],
        rows,
    );
    let advice = "Anyone can apply under any name. Confirm the address with the applicant before you admit it as a merchant.";

    Ok(Document::new("Applications").section("", [Block::text(advice), table]))
}
