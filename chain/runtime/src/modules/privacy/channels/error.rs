//! Result codes of the channels module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    UnknownPeer = 1800, "unknown_peer",
        "the council has not connected that chain",
        "the council runs `wmall bridge connect`";
    NotCertified = 1801, "not_certified",
        "the other chain's validators have not certified this",
        "check the other chain's configuration, and run `wmall bridge relay` again";
    TransferDone = 1802, "transfer_done",
        "the transfer has already been claimed or settled",
        "do nothing; another relay has finished the transfer";
    TransferExpired = 1803, "transfer_expired",
        "the transfer's deadline has passed, so it can only be refunded",
        "`wmall bridge relay` refunds the transfer";
    TransferOpen = 1804, "transfer_open",
        "the transfer can still be claimed",
        "run `wmall bridge relay`, or wait for the deadline";
    NotCovered = 1805, "not_covered",
        "the other chain would take more than is locked for it",
        "report this to both councils, because the other chain has issued too many vouchers";
    BridgePaused = 1806, "bridge_paused",
        "the council has paused the bridge",
        "wait until the council runs `wmall bridge resume`";
    OtherAsset = 1807, "other_asset",
        "the other chain has locked another asset than the vouchers stand for",
        "let the transfer expire, and have one council run `wmall bridge connect` again";
}
