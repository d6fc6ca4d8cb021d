//! Tests of authentication, permissions and the limits on hostile peers.

mod flood;
mod fuzz_regressions;
mod hostile_user;
mod identity;
mod read_grants;
