//! Result codes of the council module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    UnsupportedProtocol = 400, "unsupported_protocol",
        "not every validator has announced the next protocol version",
        "upgrade the validators; `wmall chain status` shows their releases";
}
