//! The wallet's messages, at `/messages`. They are sealed and opened in this process.

use wmall_chain_api::{AddressSecret, KeyFile};
use wmall_chain_runtime::mall::{Order, OrderState};
use wmall_chain_runtime::members::{Role, Status};
use wmall_chain_runtime::private::READERS;
use wmall_ledger::AccountId;
use wmall_mail::{Letter, Mailbox, Relation, Thread};
use wmall_pages::{Block, Cell, Document, Field, Form};

use crate::cells::{self, badge, user_text_cell};
use crate::error::{Result, invalid_input, unavailable};
use crate::http::{Params, Reply, Request};
use crate::language::{protect_from_translation, tr};
use crate::pages::mall::frame::new_buyer_page;
use crate::pages::mall::orders::{find_visible_order, recent_changes_table};
use crate::site::Visit;

const MESSAGES_URL_PATH: &str = "/messages";

struct Inbox<'a> {
    visit: &'a Visit<'a>,
    query: &'a Params,
    mailbox: Mailbox<'a>,
    /// The wallet's account, or the shop that it works for.
    owner: AccountId,
    thread: Option<Thread>,
    order: Option<Order>,
}

impl Inbox<'_> {
    fn contact_link(&self, account: &AccountId) -> Cell {
        self.visit
            .names
            .account_cell(account)
            .link(format!("{MESSAGES_URL_PATH}?with={}", account.address()))
    }

    fn message_row(&self, letter: &Letter) -> [Cell; 4] {
        let other = if letter.from == self.owner {
            letter.to
        } else {
            letter.from
        };
        let thread = letter.order.map_or_else(
            || self.contact_link(&other),
            |id| cells::order_cell(id).link(format!("{MESSAGES_URL_PATH}?order={id}")),
        );

        let mut sender = self.visit.names.account_cell(&letter.from);
        if !letter.is_verified {
            sender = user_text_cell(tr!(
                "{} (sender not verified)",
                self.visit.names.name_or_address(&letter.from)
            ));
        }

        let text = letter
            .text
            .as_ref()
            .map_or_else(|| badge("sealed to another key", "warning"), user_text_cell);
        [cells::time_cell(letter.sent_ms), thread, sender, text]
    }

    fn single_field_form(&self, field: Field, button: &'static str) -> Block {
        Block::Form(Form::post(
            self.query.url(MESSAGES_URL_PATH, &[("after", "")]),
            [field],
            button,
        ))
    }

    /// Sends a message, discloses a thread or changes a relation, as the form asks. Returns a
    /// confirmation text if the page would not otherwise show the result.
    async fn apply_form(&self, form: &Params) -> Result<Option<String>> {
        match (
            self.thread,
            form.parse_optional("arbiter")?,
            form.text("relation"),
        ) {
            (Some(Thread::Order(id)), Some(arbiter), _) => {
                return Ok(Some(tr!(
                    "Messages disclosed: {}",
                    self.mailbox.disclose(id, arbiter).await?
                )));
            }
            (Some(thread), _, "") => {
                self.mailbox
                    .send(&self.mailbox.seal(thread, form.text("text")).await?)
                    .await?
            }
            (Some(Thread::With(other)), _, relation) => {
                let relation: Relation =
                    serde_json::from_value(relation.into()).map_err(invalid_input)?;
                self.mailbox.relate(other, relation).await?
            }
            _ => return Err(invalid_input("choose a change")),
        }
        Ok(None)
    }

    async fn add_overview_sections(&self, page: Document) -> Result<Document> {
        let updates = recent_changes_table(self.visit, self.owner).await?;
        let contacts = self.mailbox.contacts().await?;
        let followers = self.mailbox.followers(None).await?.into_iter().collect();

        let lists = [
            ("followed", contacts.following),
            ("blocked", contacts.blocked),
            ("follower", followers),
        ];
        let rows = lists.iter().flat_map(|(state, all)| {
            all.iter().map(|one| {
                [
                    self.contact_link(one),
                    user_text_cell(crate::language::translate_text(state)),
                ]
            })
        });
        let shops = self.visit.viewer.accounts.iter().skip(1).map(|shop| {
            (
                "messages_of_the_shop",
                format!("{MESSAGES_URL_PATH}?shop={}", shop.address()),
            )
        });

        Ok(page.section("Order updates", [updates]).section(
            "Contacts",
            [
                Block::Links(shops.collect()),
                self.query.filter_form(
                    MESSAGES_URL_PATH,
                    [Field::new("text", "with", "Address")],
                    "Write",
                ),
                Block::table(("contacts", ""), ["account", "state"], rows),
            ],
        ))
    }

    async fn page(&self, mut head: Vec<Block>, draft: &str) -> Result<Document> {
        let found = self
            .mailbox
            .read(self.thread, self.query.parse_optional("after")?)
            .await?;

        let is_party = self
            .order
            .as_ref()
            .is_none_or(|order| [order.buyer, order.merchant].contains(&self.owner));
        let text = Field::new("textarea", "text", "Message")
            .value(draft)
            .hint("It is encrypted. The recipient can reply until you block it.");
        head.extend(
            self.thread
                .filter(|_| is_party)
                .map(|_| self.single_field_form(text, "Send the message")),
        );

        head.push(Block::table(
            ("messages", "There are no messages."),
            ["time", "thread", "written_by", "message"],
            found.letters.iter().map(|one| self.message_row(one)),
        ));
        head.push(Block::Links(
            found
                .next
                .map(|next| {
                    (
                        "more",
                        self.query.url(MESSAGES_URL_PATH, &[("after", &next)]),
                    )
                })
                .into_iter()
                .collect(),
        ));

        let title = match self.thread {
            None => {
                return self
                    .add_overview_sections(new_buyer_page(self.visit, "Messages").section("", head))
                    .await;
            }
            Some(Thread::With(other)) => {
                let options = [
                    ("neutral", "Neither follow nor block"),
                    ("follow", "Follow"),
                    ("block", "Block messages"),
                ];
                let current = serde_json::json!(self.mailbox.contacts().await?.relation(&other));
                head.push(
                    self.single_field_form(
                        Field::select("relation", "This account", options)
                            .value(current.as_str().unwrap_or_default()),
                        "Save",
                    ),
                );
                self.visit.names.name_or_address(&other)
            }
            Some(Thread::Order(id)) => tr!("Order {}", id),
        };

        if is_party
            && self
                .order
                .as_ref()
                .is_some_and(|order| order.state == OrderState::Disputed)
        {
            let arbiters =
                self.visit.names.members.values().filter(|one| {
                    one.roles.contains(&Role::Arbiter) && one.status == Status::Active
                });
            let field = Field::select(
                "arbiter",
                "Arbiter",
                arbiters.map(|one| (one.account.address(), protect_from_translation(&one.name))),
            );
            head.push(self.single_field_form(field, "Disclose the thread"));
        }

        Ok(new_buyer_page(self.visit, tr!("Messages: {}", title)).section("", head))
    }
}

pub(crate) async fn serve_messages(
    visit: &Visit<'_>,
    key: &KeyFile,
    secret: Option<&AddressSecret>,
    request: &Request,
) -> Result<Reply> {
    let no_mailbox = || {
        unavailable("no_mailbox", "this wallet has no mailbox")
            .with_hint("Open it with --mailbox and the explorer's URL.")
    };
    let query = &request.query;
    let own = key.account();

    let order = match query.parse_optional("order")? {
        Some(id) => Some(find_visible_order(visit, id).await?.order),
        None => None,
    };
    let thread = order
        .as_ref()
        .map(|order| Thread::Order(order.id))
        .or(query.parse_optional("with")?.map(Thread::With));

    let shop = order
        .as_ref()
        .filter(|order| order.buyer != own)
        .map(|order| order.merchant)
        .or(query.parse_optional("shop")?);
    let owner = shop
        .filter(|shop| visit.viewer.accounts.contains(shop))
        .unwrap_or(own);

    let mailbox = visit
        .site
        .mailbox(key)
        .ok_or_else(no_mailbox)?
        .for_shop(owner, secret);
    let inbox = Inbox {
        visit,
        query,
        mailbox,
        owner,
        thread,
        order,
    };

    let form = request.read_form().await?;
    let mut head = Vec::new();
    if request.is_post {
        match inbox.apply_form(&form).await {
            Ok(None) => return Ok(Reply::Redirect(query.url(MESSAGES_URL_PATH, &[]))),
            Ok(Some(done)) => head.push(Block::text(done)),
            Err(failed) => head.extend(failed.to_page_blocks()),
        }
    }

    if owner == own
        && visit
            .site
            .chain
            .latest_entry(&READERS, &own)
            .await?
            .is_none()
    {
        head.push(visit.form_links(&["turn_on_messages"], ""));
    }

    match inbox.page(head, form.text("text")).await {
        // The service is down, and the user's text must not be lost.
        Err(failed) if !form.text("text").is_empty() => {
            let text = Field::new("textarea", "text", "Message").value(form.text("text"));
            Ok(failed
                .to_document()
                .section("", [inbox.single_field_form(text, "Send the message")])
                .into())
        }
        page => page.map(Reply::Page),
    }
}
