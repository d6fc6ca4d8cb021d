//! Merges the errors that metadata nodes return for one request into a single error.
//!
//! One node's error may have a local cause, such as clock skew, a failed disk or a partition. The request
//! therefore fails for good only when every node has returned a non-transient error.
//!
//! Errors from the replicated state machine bypass this module: they are the same on every node, so the first
//! one is final.

use wmall_proto::{ErrorCode, NodeName, RpcError};

/// A member and the latest error from it.
#[derive(Debug)]
struct MemberError {
    node: NodeName,
    error: RpcError,
}

/// The priority of an error when errors are merged, from lowest to highest.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ErrorPriority {
    /// The member did not respond.
    Silence,
    /// A rejection that may have a cause local to the member.
    Refusal,
    /// A transient error that the member itself reported.
    Passing,
    /// The member would serve the call but is busy.
    Full,
    /// A rejection by the leader: a metadata node that another node named as the leader, or that
    /// forwarded the request to the leader.
    Leaders,
}

/// The latest error from each member that was tried, in the order of first attempt.
#[derive(Debug, Default)]
pub(crate) struct MemberErrors {
    errors: Vec<MemberError>,
    /// Whether any attempt may have executed the request. Never reset, because a later error only describes a
    /// later attempt.
    uncertain: bool,
    /// The last metadata node that forwarded the request to the leader.
    forwarder: Option<NodeName>,
}

impl MemberErrors {
    /// Records the latest error for the metadata node `node`. `Timeout` and `Unreachable` mean that
    /// the node did not respond, so they do not replace an error that the node itself returned
    /// earlier.
    pub(crate) fn record(&mut self, node: &NodeName, error: RpcError) {
        self.uncertain |= !guarantees_no_effect(error.code);
        let Some(recorded) = self.errors.iter_mut().find(|w| w.node == *node) else {
            return self.errors.push(MemberError {
                node: node.clone(),
                error,
            });
        };

        if !is_no_response(error.code) || is_no_response(recorded.error.code) {
            recorded.error = error;
        }
    }

    /// Adds the errors from a later round of attempts at the metadata nodes.
    pub(crate) fn merge(&mut self, later: Self) {
        self.uncertain |= later.uncertain;
        self.forwarder = later.forwarder.or(self.forwarder.take());
        later
            .errors
            .into_iter()
            .for_each(|entry| self.record(&entry.node, entry.error));
    }

    /// Returns whether a member may have executed the request, or may still do so.
    pub(crate) fn may_have_executed(&self) -> bool {
        self.uncertain
    }

    /// Returns the number of members that were tried.
    pub(crate) fn tried_member_count(&self) -> usize {
        self.errors.len()
    }

    /// Returns a member's error code, or `None` if the member was not tried.
    pub(crate) fn code_of(&self, node: &NodeName) -> Option<ErrorCode> {
        self.errors
            .iter()
            .find(|w| w.node == *node)
            .map(|w| w.error.code)
    }

    /// Records that `node` forwards the request to the leader, so its error counts as the leader's
    /// error.
    pub(crate) fn set_forwarder(&mut self, node: &NodeName) {
        self.forwarder = Some(node.clone());
    }

    /// Returns whether a leader hint from any member names `node`, or `node` forwarded the request
    /// to the leader.
    pub(crate) fn is_named_as_leader(&self, node: &NodeName) -> bool {
        self.forwarder.as_ref() == Some(node)
            || self.errors.iter().any(|w| {
                w.error.code == ErrorCode::NotLeader && w.error.leader_name() == Some(node.as_str())
            })
    }

    /// Returns whether retrying is pointless, because every metadata node has returned a
    /// non-transient error. `members` is the number of metadata nodes.
    pub(crate) fn all_rejected_permanently(&self, members: usize) -> bool {
        self.errors.len() == members && self.errors.iter().all(|w| !w.error.code.is_transient())
    }

    /// Returns whether the member that others name as the leader has returned a non-transient error.
    pub(crate) fn leader_refused(&self) -> bool {
        self.errors
            .iter()
            .any(|w| self.priority(w) == ErrorPriority::Leaders)
    }

    /// Returns the merged error. It has the code and hint of the highest-priority error (the later one on a
    /// tie), and lists every member's reason.
    pub(crate) fn merged_error(&self) -> RpcError {
        match self.errors.iter().max_by_key(|w| self.priority(w)) {
            None => RpcError::new(ErrorCode::Unreachable, "no metadata node is responding"),
            Some(only) if self.errors.len() == 1 => only.error.clone(),
            Some(highest) => RpcError {
                reason: self.format_reasons(),
                ..highest.error.clone()
            },
        }
    }

    /// Returns the merged error for a caller whose deadline has passed. A transient error is restated as the
    /// cluster's condition: no quorum, or unreachable.
    pub(crate) fn deadline_error(&self) -> RpcError {
        let error = self.merged_error();
        let with_reasons = |state: &str| match self.errors.is_empty() {
            true => state.to_string(),
            false => format!("{state}; {}", self.format_reasons()),
        };

        match error.code {
            ErrorCode::NotLeader => {
                RpcError::new(ErrorCode::NoQuorum, with_reasons("the metadata nodes have no leader"))
                    .hint("check that a majority of the metadata nodes is up")
            }
            code if is_no_response(code) => {
                RpcError::new(ErrorCode::Unreachable, with_reasons("no metadata node is responding"))
                    .hint("check the addresses in the configuration, that the metadata nodes are up, and that no firewall blocks UDP")
            }
            _ => error,
        }
    }

    /// Formats all members' reasons on one line, grouping members with the same reason.
    pub(crate) fn format_reasons(&self) -> String {
        let mut groups: Vec<(String, &str)> = Vec::new();
        for MemberError { node, error, .. } in &self.errors {
            if let Some((names, _)) = groups
                .iter_mut()
                .find(|(_, reason)| *reason == error.reason)
            {
                *names = format!("{names}, {node}");
            } else {
                groups.push((node.to_string(), error.reason.as_str()));
            }
        }

        // Connection errors already start with the member's name and address.
        let line =
            |(names, reason): (String, &str)| match reason.starts_with(&format!("{names} at ")) {
                true => reason.to_string(),
                false => format!("{names}: {reason}"),
            };
        groups.into_iter().map(line).collect::<Vec<_>>().join("; ")
    }

    fn priority(&self, entry: &MemberError) -> ErrorPriority {
        match entry.error.code {
            code if is_no_response(code) => ErrorPriority::Silence,
            ErrorCode::Busy => ErrorPriority::Full,
            code if code.is_transient() => ErrorPriority::Passing,
            _ if self.is_named_as_leader(&entry.node) => ErrorPriority::Leaders,
            _ => ErrorPriority::Refusal,
        }
    }
}

/// Returns whether this error code guarantees that the member has not executed the request and never will.
fn guarantees_no_effect(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotLeader | ErrorCode::Busy | ErrorCode::Denied
    )
}

fn is_no_response(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::Unreachable | ErrorCode::Timeout)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records the given errors for metadata-1, metadata-2 and so on.
    fn member_errors(responses: &[(ErrorCode, &str, &str)]) -> MemberErrors {
        let mut errors = MemberErrors::default();
        for (member, (code, reason, hint)) in responses.iter().enumerate() {
            errors.record(
                &member_name(member),
                RpcError::new(*code, *reason).hint(*hint),
            );
        }
        errors
    }

    fn member_name(member: usize) -> NodeName {
        NodeName::new(format!("metadata-{}", member + 1)).unwrap()
    }

    fn error_with_hint(code: ErrorCode, reason: &str, hint: &str) -> RpcError {
        RpcError::new(code, reason).hint(hint)
    }

    const UNREACHABLE_ERROR: (ErrorCode, &str, &str) =
        (ErrorCode::Unreachable, "no answer within 1.5 s", "");
    const TIMEOUT_ERROR: (ErrorCode, &str, &str) =
        (ErrorCode::Timeout, "did not answer in time", "");
    const DENIED_ERROR: (ErrorCode, &str, &str) =
        (ErrorCode::Denied, "not valid yet", "the clocks");
    const LEADER_REDIRECT_ERROR: (ErrorCode, &str, &str) =
        (ErrorCode::NotLeader, "does not lead", "metadata-1");
    const NO_LEADER_ERROR: (ErrorCode, &str, &str) = (ErrorCode::NotLeader, "does not lead", "");

    #[test]
    fn highest_priority_error_wins_and_all_members_are_listed() {
        use ErrorCode as E;
        // All members reject the request.
        let all = "metadata-1, metadata-2, metadata-3: not valid yet";
        assert_eq!(
            member_errors(&[DENIED_ERROR; 3]).merged_error(),
            error_with_hint(E::Denied, all, "the clocks")
        );

        // An error that a member returned outranks a missing response, in any position.
        let first = "metadata-1: not valid yet; metadata-2, metadata-3: no answer within 1.5 s";
        assert_eq!(
            member_errors(&[DENIED_ERROR, UNREACHABLE_ERROR, UNREACHABLE_ERROR]).merged_error(),
            error_with_hint(E::Denied, first, "the clocks")
        );

        let last = "metadata-1: no answer within 1.5 s; metadata-2: did not answer in time; \
                    metadata-3: not valid yet";
        assert_eq!(
            member_errors(&[UNREACHABLE_ERROR, TIMEOUT_ERROR, DENIED_ERROR]).merged_error(),
            error_with_hint(E::Denied, last, "the clocks")
        );

        // One member's rejection does not hide that the others have no leader.
        let leaderless = "metadata-1: not valid yet; metadata-2: does not lead; metadata-3: no answer within 1.5 s";
        assert_eq!(
            member_errors(&[DENIED_ERROR, NO_LEADER_ERROR, UNREACHABLE_ERROR]).merged_error(),
            error_with_hint(E::NotLeader, leaderless, "")
        );

        // The leader's error has the highest priority.
        let leads = "metadata-1: not valid yet; metadata-2, metadata-3: does not lead";
        assert_eq!(
            member_errors(&[DENIED_ERROR, LEADER_REDIRECT_ERROR, LEADER_REDIRECT_ERROR])
                .merged_error(),
            error_with_hint(E::Denied, leads, "the clocks")
        );

        // On a tie, the later error wins.
        let late = "metadata-1: no answer within 1.5 s; metadata-2: did not answer in time";
        assert_eq!(
            member_errors(&[UNREACHABLE_ERROR, TIMEOUT_ERROR]).merged_error(),
            error_with_hint(E::Timeout, late, "")
        );
    }

    #[test]
    fn single_error_is_unchanged_and_none_means_unreachable() {
        assert_eq!(
            member_errors(&[DENIED_ERROR]).merged_error(),
            error_with_hint(ErrorCode::Denied, "not valid yet", "the clocks")
        );
        assert_eq!(
            MemberErrors::default().merged_error(),
            error_with_hint(ErrorCode::Unreachable, "no metadata node is responding", "")
        );
    }

    #[test]
    fn member_name_is_not_repeated_in_reason() {
        let at = |reason| (ErrorCode::Unreachable, reason, "");
        let one = "metadata-1 at 10.0.0.1:7001: gone";
        let two = "metadata-2 at 10.0.0.2:7001: gone";
        assert_eq!(
            member_errors(&[at(one), at(two)]).format_reasons(),
            format!("{one}; {two}")
        );
    }

    #[test]
    fn deadline_error_describes_the_cluster() {
        let majority = "check that a majority of the metadata nodes is up";
        let expected = "the metadata nodes have no leader; metadata-1: no answer within 1.5 s; metadata-2: does not lead";
        assert_eq!(
            member_errors(&[UNREACHABLE_ERROR, NO_LEADER_ERROR]).deadline_error(),
            error_with_hint(ErrorCode::NoQuorum, expected, majority)
        );

        let addresses = "check the addresses in the configuration, that the metadata nodes are up, and that no firewall blocks UDP";
        let expected =
            "no metadata node is responding; metadata-1, metadata-2: no answer within 1.5 s";
        assert_eq!(
            member_errors(&[UNREACHABLE_ERROR, UNREACHABLE_ERROR]).deadline_error(),
            error_with_hint(ErrorCode::Unreachable, expected, addresses)
        );

        let expected = "no metadata node is responding";
        assert_eq!(
            MemberErrors::default().deadline_error(),
            error_with_hint(ErrorCode::Unreachable, expected, addresses)
        );

        let expected = "metadata-1: not valid yet; metadata-2: no answer within 1.5 s";
        assert_eq!(
            member_errors(&[DENIED_ERROR, UNREACHABLE_ERROR]).deadline_error(),
            error_with_hint(ErrorCode::Denied, expected, "the clocks")
        );
    }

    #[test]
    fn error_is_final_only_when_all_members_reject() {
        assert!(member_errors(&[DENIED_ERROR; 3]).all_rejected_permanently(3));
        assert!(!member_errors(&[DENIED_ERROR; 2]).all_rejected_permanently(3));
        for other in [
            UNREACHABLE_ERROR,
            TIMEOUT_ERROR,
            LEADER_REDIRECT_ERROR,
            NO_LEADER_ERROR,
        ] {
            assert!(
                !member_errors(&[DENIED_ERROR, DENIED_ERROR, other]).all_rejected_permanently(3),
                "{other:?}"
            );
        }

        assert!(
            member_errors(&[DENIED_ERROR, UNREACHABLE_ERROR, LEADER_REDIRECT_ERROR])
                .leader_refused()
        );
        assert!(
            !member_errors(&[DENIED_ERROR, UNREACHABLE_ERROR, NO_LEADER_ERROR]).leader_refused()
        );
        assert!(
            !member_errors(&[
                UNREACHABLE_ERROR,
                LEADER_REDIRECT_ERROR,
                LEADER_REDIRECT_ERROR
            ])
            .leader_refused()
        );
    }

    #[test]
    fn later_errors_replace_earlier_ones_except_timeouts() {
        let mut errors = member_errors(&[DENIED_ERROR, NO_LEADER_ERROR, UNREACHABLE_ERROR]);
        errors.merge(member_errors(&[
            UNREACHABLE_ERROR,
            DENIED_ERROR,
            TIMEOUT_ERROR,
        ]));

        let expected = "metadata-1, metadata-2: not valid yet; metadata-3: did not answer in time";
        assert_eq!(
            errors.merged_error(),
            error_with_hint(ErrorCode::Denied, expected, "the clocks")
        );
        assert_eq!(errors.tried_member_count(), 3);
        assert_eq!(errors.code_of(&member_name(2)), Some(ErrorCode::Timeout));
        assert_eq!(errors.code_of(&member_name(3)), None);
    }

    #[test]
    fn later_errors_do_not_clear_uncertainty() {
        assert!(
            !member_errors(&[LEADER_REDIRECT_ERROR, DENIED_ERROR, NO_LEADER_ERROR])
                .may_have_executed()
        );
        assert!(member_errors(&[LEADER_REDIRECT_ERROR, TIMEOUT_ERROR]).may_have_executed());

        for words in [
            [TIMEOUT_ERROR, LEADER_REDIRECT_ERROR],
            [LEADER_REDIRECT_ERROR, TIMEOUT_ERROR],
        ] {
            let mut single_member = MemberErrors::default();
            let record = |errors: &mut MemberErrors, (code, reason, hint)| {
                errors.record(&member_name(0), error_with_hint(code, reason, hint))
            };
            words
                .into_iter()
                .for_each(|response| record(&mut single_member, response));
            assert!(single_member.may_have_executed(), "{words:?}");

            let mut both = member_errors(&[LEADER_REDIRECT_ERROR]);
            both.merge(single_member);
            assert!(both.may_have_executed(), "{words:?}");
        }
    }
}
