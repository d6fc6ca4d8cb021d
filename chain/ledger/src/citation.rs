//! References from the state to files in the store. The store's client follows them without knowing the modules.

use std::ops::Deref;

use crate::ids::AccountId;

/// A value that identifies a file in the store.
pub trait Citation {
    /// Returns the name of the file's bucket.
    fn bucket(&self) -> &str;

    /// Returns the BLAKE3 hash of the file.
    fn digest(&self) -> [u8; 32];
}

/// A ledger record that may contain an account's reference to a file in the store.
pub trait Citing {
    /// Returns the account that made the reference and the file that it refers to, if the record
    /// has a reference.
    fn citation(&self) -> Option<(AccountId, &(dyn Citation + Sync))>;
}

impl<P: Deref<Target: Citation>> Citation for P {
    fn bucket(&self) -> &str {
        (**self).bucket()
    }

    fn digest(&self) -> [u8; 32] {
        (**self).digest()
    }
}

impl<P: Deref<Target: Citing>> Citing for P {
    fn citation(&self) -> Option<(AccountId, &(dyn Citation + Sync))> {
        (**self).citation()
    }
}
