//! Shares a vendor's PKCS#11 library between the keys of a process, which may initialise it only once.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::Error;

/// Returns the initialised libraries, each with the number of its users.
fn initialised() -> MutexGuard<'static, BTreeMap<PathBuf, (Pkcs11, usize)>> {
    static LIBRARIES: Mutex<BTreeMap<PathBuf, (Pkcs11, usize)>> = Mutex::new(BTreeMap::new());
    LIBRARIES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Dropping the last user finalises the library, which then looks for its tokens anew.
pub(crate) struct Library {
    path: PathBuf,
    pub(crate) functions: Pkcs11,
}

impl Library {
    pub(crate) fn open(module: &Path) -> Result<Self, Error> {
        let path = module.canonicalize().unwrap_or_else(|_| module.into());
        let mut libraries = initialised();
        if let Some((functions, users)) = libraries.get_mut(&path) {
            *users += 1;
            let functions = functions.clone();
            return Ok(Self { path, functions });
        }

        let functions = Pkcs11::new(module)?;
        functions.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))?;
        libraries.insert(path.clone(), (functions.clone(), 1));
        Ok(Self { path, functions })
    }
}

impl Drop for Library {
    fn drop(&mut self) {
        let mut libraries = initialised();
        match libraries.get_mut(&self.path) {
            Some((_, users)) if *users > 1 => *users -= 1,
            _ => {
                libraries.remove(&self.path);
                let _ = self.functions.clone().finalize();
            }
        }
    }
}
