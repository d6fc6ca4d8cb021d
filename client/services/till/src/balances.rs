//! The balances in a merchant's own system: imports them once, and compares them with the ledger.

use std::collections::BTreeMap;
use std::io::Read;
use std::str::FromStr;

use futures_util::{StreamExt, TryStreamExt, stream};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::canonical_member;
use wmall_chain_runtime::points::{Change, Customer, ENTRY_CONFLICT, Entry, MAX_ENTRIES, MemberId};
use wmall_chain_runtime::{explain, result_code};
use wmall_client::{ChainError, RecordError, Recording};

use crate::amount::format_amount;
use crate::error::{BadRow, TillError, invalid_line_error, quoted_excerpt};
use crate::findings::{Findings, PREVIEW_ROWS};
use crate::notation::AmountNotation;
use crate::planner::{CONCURRENT_READS, award_or_deduct};
use crate::profile::Profile;
use crate::rows::{ColumnLayout, RowReader, is_totals_label, parse_column_names};
use crate::text::FileOptions;
use crate::till::{self, Till, with_retries};

const MAX_MEMBERS: usize = 1_000_000;
/// The largest balance that can be imported: a billion points, as a fixed-point number with nine
/// decimals.
const MAX_BALANCE: i128 = 10i128.pow(18);
const BAD_ROW_HINT: &str = "give each member one row with its points";

/// The header names of the columns `member` and `points`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BalanceColumns([String; 2]);

impl FromStr for BalanceColumns {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_column_names(["member", "points"], text).map(Self)
    }
}

/// A member whose points differ between the two systems.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "BalanceDifference")]
#[non_exhaustive]
pub struct Difference {
    /// The member number.
    pub member: String,
    /// The points in the file.
    pub own: String,
    /// The ledger's points for the member number, including pending awards and minus any debt.
    pub ledger: String,
}

/// The result of [`Balances::compare`].
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
#[schemars(rename = "BalanceComparison")]
#[non_exhaustive]
pub struct Comparison {
    /// Number of members whose points agree.
    pub equal: u64,
    /// The members whose points differ.
    pub differences: Vec<Difference>,
    /// The members that are linked to a wallet. They are not compared, because a wallet's balance
    /// is private.
    pub linked: Vec<String>,
    /// The total points of member numbers that the file does not list, if any.
    pub unlisted: Option<String>,
}

/// A file with each member's points.
pub struct Balances {
    /// For each member number, its line number in the file and its points. The points are a
    /// fixed-point number with nine decimals.
    members: BTreeMap<String, (u64, i128)>,
    /// The file's encoding, preview, warnings and bad rows.
    pub findings: Findings,
}

/// Returns the smallest unit of the merchant's points, as a fixed-point number with nine decimals.
/// Dividing a parsed balance by this gives the ledger's base units.
fn fixed_point_per_base_unit(till: &Till) -> i128 {
    10i128.pow(9u32.saturating_sub(till.program.decimals.into()))
}

/// Fails if opening balances were already imported under another member secret, the key that hashes
/// member numbers. Their references depend on that secret, so the ledger would count them twice.
///
/// To detect this, the function awards one unit to a dummy member derived from the secret, and
/// reverses it at once. The award's reference is fixed, so the ledger reports a conflict if an
/// earlier import used another secret.
async fn check_member_secret_unchanged(till: &Till) -> Result<(), TillError> {
    let marker = MemberId(
        till.secret
            .fingerprint()
            .first_chunk()
            .copied()
            .unwrap_or_default(),
    );
    let sale = String::from("opening#secret");
    let entries = [
        Entry {
            reference: sale.clone(),
            change: award_or_deduct(marker, 1, false),
        },
        Entry {
            reference: format!("{sale}-reversed"),
            change: Change::Reverse {
                sale,
                units: Some(1),
            },
        },
    ];

    match with_retries(|| {
        till.chain
            .record_entries(&till.key, till.program.merchant, &entries)
    })
    .await
    {
        Ok(_) => Ok(()),
        Err(RecordError::Conflict(_)) => Err(invalid_line_error(
            1,
            "opening balances were imported under an earlier member secret, and could count twice",
            "find what is missing with `wmall points connector compare`, and record it with `wmall points import`",
        )),
        Err(source) => Err(TillError::Ledger { line: 1, source }),
    }
}

/// Returns the reference of a member's opening balance.
///
/// The reference ignores the spelling, so that a reformatted file opens no balance twice. A spelling
/// has its own only if release 0.3.0 has recorded it.
async fn opening_reference(till: &Till, number: &str) -> Result<String, ChainError> {
    let [typed, canonical] = [number, &canonical_member(number)].map(|spelling| {
        let id = till.secret.exact_member(spelling);
        format!("opening-{}", data_encoding::HEXLOWER.encode(&id.0))
    });

    let merchant = &till.program.merchant;
    let keeps_own = typed == canonical || till.chain.till_entry(merchant, &typed).await?.is_some();
    Ok(if keeps_own { typed } else { canonical })
}

impl Balances {
    /// Reads a CSV or xlsx file, and lists its bad rows in `findings`.
    ///
    /// # Errors
    ///
    /// [`TillError::Invalid`] if the file as a whole cannot be read.
    pub fn inspect(
        input: impl Read,
        columns: &BalanceColumns,
        options: &FileOptions,
    ) -> Result<Self, TillError> {
        let hint = "name the file's columns, such as --columns member=card,points=balance";
        let layout = ColumnLayout {
            names: columns.0.clone(),
            required: 2,
            essential: &[0, 1],
            free_text: None,
            hint,
        };
        let mut rows = RowReader::open(input, &layout, options)?;

        let mut findings = Findings {
            encoding: rows.encoding,
            ..Findings::default()
        };
        let mut notation = AmountNotation::new(options.decimal, BAD_ROW_HINT);
        // The decimal mark may be unknown until the last row, so keep each balance as read with
        // either mark.
        let mut readings = BTreeMap::<String, _>::new();
        let profile = Profile::default();

        while let Some(next) = rows.next().transpose() {
            findings
                .bad_rows
                .ok_or_record(next.and_then(|(line, [member, points])| {
                    let member = profile
                        .member(&member)
                        .map_err(|why| invalid_line_error(line, why, BAD_ROW_HINT))?;
                    let Some(member) = member.filter(|member| !is_totals_label(member)) else {
                        return Ok(());
                    };
                    let points = notation.parse_with_both_marks(line, &points)?;
                    match *readings.entry(member.into()).or_insert((line, points)) {
                        (first, other) if other != points => Err(invalid_line_error(
                            line,
                            format!("line {first} gives {} other points", quoted_excerpt(member)),
                            BAD_ROW_HINT,
                        )),
                        _ if points.iter().any(|points| points.abs() > MAX_BALANCE) => {
                            Err(invalid_line_error(
                                line,
                                "the member has more than a billion points",
                                hint,
                            ))
                        }
                        _ => Ok(()),
                    }
                }))?;

            if readings.len() > MAX_MEMBERS {
                return Err(invalid_line_error(
                    1,
                    format!("the file has more than {MAX_MEMBERS} members"),
                    "split it",
                ));
            }
        }

        if readings.is_empty() {
            findings.warn("no row has a member".into());
        }
        let mark = findings
            .bad_rows
            .ok_or_record(notation.decimal_mark_index())?
            .unwrap_or(0);
        let members = BTreeMap::from_iter(
            readings
                .into_iter()
                .map(|(member, (line, both))| (member, (line, both[mark]))),
        );

        let shown = members
            .iter()
            .take(PREVIEW_ROWS)
            .map(|(member, (line, points))| {
                format!(
                    "line {line}: member {member:?}: {} points",
                    format_amount(*points)
                )
            });
        findings.preview.extend(shown);
        Ok(Self { members, findings })
    }

    /// Returns the number of members, and the sum of their points.
    pub fn totals(&self) -> (u64, String) {
        (
            self.members.len() as u64,
            format_amount(self.members.values().map(|(_, points)| points).sum()),
        )
    }

    /// Returns the entries of the opening balances, each with its line, in file order.
    async fn opening_entries(&self, till: &Till) -> Result<Vec<(usize, Vec<Entry>)>, TillError> {
        let ledger_error = |line, error: ChainError| TillError::Ledger {
            line,
            source: error.into(),
        };

        // The spellings of one member share a reference, so their rows are added up.
        let mut by_reference = BTreeMap::new();
        for (number, &(line, points)) in self.members.iter().filter(|(_, (_, points))| *points != 0)
        {
            if points % fixed_point_per_base_unit(till) != 0 {
                return Err(invalid_line_error(
                    line,
                    format!(
                        "{} has more decimals than the merchant's points",
                        format_amount(points)
                    ),
                    "round the balances",
                ));
            }

            let reference = opening_reference(till, number)
                .await
                .map_err(|error| ledger_error(line, error))?;
            let (_, _, sum) = by_reference.entry(reference).or_insert((line, number, 0));
            *sum += points;
        }
        by_reference.retain(|_, (_, _, sum)| *sum != 0);

        let mut groups = Vec::new();
        for (reference, (line, number, points)) in by_reference {
            let card = till
                .chain
                .card_id_for_entry(&till.program, till.secret.member_ids(number), &reference)
                .await
                .map_err(|error| ledger_error(line, error))?;
            let units = (points.abs() / fixed_point_per_base_unit(till)) as u64;
            let change = award_or_deduct(card, units, points < 0);
            groups.push((line as usize, vec![Entry { reference, change }]));
        }

        groups.sort_by_key(|(line, _)| *line);
        Ok(groups)
    }

    /// Records each member's opening balance once. The rows that the ledger rejects are added to `findings`.
    ///
    /// # Errors
    ///
    /// [`TillError::Invalid`] if the file has a bad row, or [`TillError::Ledger`].
    pub async fn open(&mut self, till: &Till) -> Result<Recording, TillError> {
        self.findings.bad_rows.check()?;
        let groups = self.opening_entries(till).await?;

        check_member_secret_unchanged(till).await?;
        let mut recording = Recording::default();
        for part in groups.chunks(MAX_ENTRIES) {
            let batch = with_retries(|| till.record_entry_groups(part.to_vec())).await;
            let batch = batch.map_err(|source| TillError::Ledger {
                line: part[0].0 as u64,
                source,
            })?;

            till::add_entry_counts(&mut recording, batch.entries);
            for (line, code) in batch.rejected {
                let (reason, hint) = match code {
                    ENTRY_CONFLICT => (
                        "the member already has another opening balance".into(),
                        "record the difference as an award or a refund",
                    ),
                    _ => (explain(code), result_code(code).hint),
                };
                self.findings.bad_rows.push(BadRow {
                    line: line as u64,
                    reason,
                    hint,
                    result: Some(code),
                    reference: "opening".into(),
                });
            }
        }

        Ok(recording)
    }

    /// Compares each member's points in the file with the proven points on the ledger.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds, or the token may not see the merchant.
    pub async fn compare(&self, till: &Till) -> Result<Comparison, ChainError> {
        let asset = till.program.asset;

        // Spellings of one member share a card, so their rows are added up.
        let mut cards = BTreeMap::new();
        for (number, (_, points)) in &self.members {
            let id = till
                .chain
                .card_id(asset, till.secret.member_ids(number))
                .await?;
            cards.entry(id.0).or_insert((number.clone(), 0, id.0)).1 += points;
        }

        let read = |(number, own, id): (String, i128, [u8; 16])| async move {
            let customer = Customer::Member(MemberId(id));
            let card = till.chain.card(asset, &customer).await?;
            Ok::<_, ChainError>((
                number,
                own,
                card,
                till.chain.pending_points(asset, &customer).await?,
            ))
        };
        let mut all = stream::iter(std::collections::BTreeSet::from_iter(cards.into_values()))
            .map(read)
            .buffered(CONCURRENT_READS);

        let mut comparison = Comparison::default();
        let mut unlisted = till.program.held;
        while let Some((member, own, card, pending)) = all.try_next().await? {
            unlisted = unlisted.saturating_sub(card.balance);
            match (i128::from(card.balance) + i128::from(pending) - i128::from(card.debt))
                * fixed_point_per_base_unit(till)
            {
                _ if card.account.is_some() => comparison.linked.push(member),
                ledger if ledger == own => comparison.equal += 1,
                ledger => comparison.differences.push(Difference {
                    member,
                    own: format_amount(own),
                    ledger: format_amount(ledger),
                }),
            }
        }

        comparison.unlisted = (unlisted > 0)
            .then(|| format_amount(i128::from(unlisted) * fixed_point_per_base_unit(till)));
        Ok(comparison)
    }
}
