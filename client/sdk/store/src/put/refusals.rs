//! Tracks which slots have rejected a chunk.
//!
//! A rejection may have a cause local to one node, such as its clock or its disk. The upload therefore fails
//! only when every remaining slot has rejected the chunk.

use std::collections::BTreeMap;

use wmall_proto::{ErrorCode, RpcError};

/// The latest rejection from each slot.
#[derive(Debug, Default)]
pub(crate) struct SlotRefusals(BTreeMap<u8, RpcError>);

impl SlotRefusals {
    /// Records the result of sending to a slot. Success (`None`) or an inconclusive error clears its
    /// rejection.
    pub(crate) fn record(&mut self, slot: u8, error: Option<&RpcError>) {
        // Only `Denied` and `DiskFull` count as rejections. Any other error may go away on a retry.
        match error.filter(|e| matches!(e.code, ErrorCode::Denied | ErrorCode::DiskFull)) {
            Some(error) => drop(self.0.insert(slot, error.clone())),
            None => drop(self.0.remove(&slot)),
        }
    }

    /// Returns the error to fail with if all of `slots` have rejected the chunk, and `None` otherwise.
    /// Differing error codes are merged into `TooFewReceipts`.
    pub(crate) fn final_error(&self, slots: impl Iterator<Item = u8>) -> Option<RpcError> {
        let mut errors = Vec::new();
        for slot in slots {
            errors.push(self.0.get(&slot)?);
        }

        let first = *errors.first()?;
        if errors.iter().all(|w| w.code == first.code) {
            return Some(first.clone());
        }

        let reasons: Vec<String> = errors.iter().map(ToString::to_string).collect();
        Some(
            RpcError::new(ErrorCode::TooFewReceipts, reasons.join("; "))
                .hint("check the nodes and disks with `wmall health` and `wmall disk ls`"),
        )
    }

    /// Returns whether the slot has rejected the chunk.
    pub(crate) fn has_refused(&self, slot: u8) -> bool {
        self.0.contains_key(&slot)
    }

    /// Forgets all rejections. Called when the replica set changes.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rpc_error_with_code(code: ErrorCode) -> RpcError {
        RpcError::new(code, "no")
    }

    #[test]
    fn refusal_is_final_when_every_slot_has_refused() {
        let denied = rpc_error_with_code(ErrorCode::Denied);
        let full = rpc_error_with_code(ErrorCode::DiskFull);
        let timeout = rpc_error_with_code(ErrorCode::Timeout);
        let mut refusals = SlotRefusals::default();
        let verdict =
            |r: &SlotRefusals, slots: &[u8]| r.final_error(slots.iter().copied()).map(|e| e.code);
        assert_eq!(
            verdict(&refusals, &[]),
            None,
            "all slots have promised, and zones are too few"
        );

        refusals.record(0, Some(&denied));
        assert_eq!(
            verdict(&refusals, &[0, 1, 2]),
            None,
            "one node's clock is no reason to give up"
        );

        refusals.record(1, Some(&denied));
        refusals.record(2, Some(&timeout));
        assert_eq!(verdict(&refusals, &[0, 1, 2]), None);
        assert_eq!(
            verdict(&refusals, &[0, 1]),
            Some(ErrorCode::Denied),
            "the third one has promised"
        );

        refusals.record(2, Some(&full));
        assert_eq!(
            verdict(&refusals, &[0, 1, 2]),
            Some(ErrorCode::TooFewReceipts),
            "for various reasons"
        );
        assert_eq!(verdict(&refusals, &[2]), Some(ErrorCode::DiskFull));

        refusals.record(1, None);
        assert_eq!(verdict(&refusals, &[0, 1]), None, "it thinks otherwise now");

        refusals.clear();
        assert_eq!(verdict(&refusals, &[0]), None);
    }
}
