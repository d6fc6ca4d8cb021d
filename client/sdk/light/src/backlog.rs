//! Builds health warnings about late or failed scheduled actions, undecided disputes, a degraded
//! EVM bridge, the money that backs POINT, and rates and terms that expire.

use wmall_chain_base::BacklogView;
use wmall_proto::health::{Finding, Severity};

const MAX_SCHEDULE_LAG_MS: u64 = 60_000;

/// The codes of the health findings about late or failed scheduled actions, undecided disputes and
/// a degraded EVM bridge. All are warnings.
pub const BACKLOG_CODES: [&str; 4] = [
    "SCHEDULE_LAGS",
    "ACTION_FAILED",
    "DISPUTES_UNDECIDED",
    "EVM_DEGRADED",
];

/// The code of a health warning: a payment gateway holds money that backs POINT, but is not
/// currently allowed to pay that money out.
pub const BACKING_UNREACHABLE_FINDING_CODE: &str = "BACKING_UNREACHABLE";

/// The codes of the health warnings about exchange rates, the value of gateways' foreign funds, and
/// the term of the foundation's committee. Internal and unstable.
#[doc(hidden)]
pub const EXPIRY_CODES: [&str; 3] = ["RATE_EXPIRING", "BACKING_SHORT", "COMMITTEE_EXPIRING"];

pub(crate) fn backlog_findings(
    BacklogView {
        lag_ms,
        failed,
        late_disputes,
        evm,
        unreachable_backing,
        expiring_rates,
        short_backing,
        ending_term,
        ..
    }: &BacklogView,
) -> Vec<Finding> {
    // These checks are paired by position with the codes at the end of the function.
    let checks = [
        (
            (*lag_ms > MAX_SCHEDULE_LAG_MS)
                .then(|| format!("scheduled actions run {} s late", lag_ms / 1000)),
            "deadlines and scheduled transfers catch up by themselves; lower the load if the lag grows",
        ),
        (
            failed.last().map(|last| {
                format!(
                    "{} scheduled action(s) failed within a day, the last in {last}",
                    failed.len()
                )
            }),
            "`wmall chain block` lists the receipt; `wmall gov proposals` shows whether it was a proposal",
        ),
        (
            (*late_disputes > 0).then(|| {
                format!("{late_disputes} dispute(s) have used over half of their time for a ruling")
            }),
            "ask an arbiter to rule; see `wmall settlement disputes` and `wmall order ls --disputed`",
        ),
        (
            (!evm.is_empty()).then(|| evm.join("; ")),
            "see `wmall evm status`, and the /healthz of the signer or gateway",
        ),
        (
            (!unreachable_backing.is_empty()).then(|| {
                format!(
                    "gateways hold backing that they may not pay out: {}",
                    unreachable_backing.join(", ")
                )
            }),
            "see `wmall reserve show`; resume each gateway, renew its exchange rate, or have it pass the money on with `wmall reserve transfer`",
        ),
        (
            (!expiring_rates.is_empty()).then(|| expiring_rates.join("; ")),
            "`wmall currency show` lists the reports; have the reporters run `wmall currency post`",
        ),
        (
            (!short_backing.is_empty()).then(|| short_backing.join("; ")),
            "the gateway cannot mint until it adds money with `wmall reserve top-up`",
        ),
        (
            ending_term.clone(),
            "elect the next committee with `wmall equity committee`",
        ),
    ];

    let finding = |(code, (what, advice)): (_, (Option<String>, _))| {
        Some(Finding {
            code,
            severity: Severity::Warning,
            what: what?,
            advice,
            muted: false,
        })
    };
    BACKLOG_CODES
        .into_iter()
        .chain([BACKING_UNREACHABLE_FINDING_CODE])
        .chain(EXPIRY_CODES)
        .zip(checks)
        .filter_map(finding)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_late_work_has_a_finding() {
        let mut view = BacklogView::default();
        view.lag_ms = MAX_SCHEDULE_LAG_MS;
        assert_eq!(backlog_findings(&view), []);

        view.lag_ms += 1;
        view.failed.push("block 7: insufficient balance".into());
        view.late_disputes = 1;
        view.evm.push("the bridge is halted".into());
        view.unreachable_backing.push("a gateway".into());
        view.expiring_rates.push("SGD has a stale rate".into());
        view.short_backing.push("a gap".into());
        view.ending_term = Some("the term ends".into());
        assert_eq!(
            Vec::from_iter(backlog_findings(&view).iter().map(|found| found.code)),
            [
                &BACKLOG_CODES[..],
                &[BACKING_UNREACHABLE_FINDING_CODE],
                &EXPIRY_CODES
            ]
            .concat()
        );
    }
}
