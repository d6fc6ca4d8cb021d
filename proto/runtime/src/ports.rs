//! Free ports for processes that one program starts on one machine: a devnet's nodes, and those of tests.
//!
//! They lie below those that the system gives to clients: else a client could take the port of a node that is
//! off for a moment. A port that is free stays so until its node runs. So programs that start at the same
//! time choose in different places: each keeps its own by the lock of a file, until it ends. Nodes of a
//! devnet outlive the program, and may all be off for a moment: a place rests before another takes it.

use std::fs::{File, TryLockError};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

/// The first port, and how many there are. Linux gives clients those from 32,768 on.
const FIRST: u16 = 10_000;
const COUNT: u16 = 20_480;
/// Ports of one place.
const EACH: u16 = 64;
const PLACES: u16 = COUNT / EACH;
/// How long a place rests, unless there is no other.
const REST: Duration = Duration::from_secs(600);

/// Numbers that this process alone hands out, each once.
struct Place {
    number: u16,
    next: u16,
    end: u16,
    /// Held until the process ends.
    _lock: Option<File>,
}

/// The places of this process; it takes from the last one.
static KEPT: Mutex<Vec<Place>> = Mutex::new(Vec::new());

impl Place {
    /// Keeps a place from other processes. Returns none if one of them has it, or had it a while ago, or
    /// anything listens there.
    fn keep(number: u16, rest: Duration) -> Option<Self> {
        let path = std::env::temp_dir().join(format!("wmall-ports-{number}"));
        let used = std::fs::metadata(&path).and_then(|meta| meta.modified());
        if used.is_ok_and(|used| used.elapsed().is_ok_and(|since| since < rest)) {
            return None;
        }
        // That of another user can be locked as well. Where there can be none, chance has to do.
        let made = File::options().create(true).truncate(false).write(true).open(&path);
        let lock = made.or_else(|_| File::open(&path)).ok();
        if matches!(lock.as_ref().map(File::try_lock), Some(Err(TryLockError::WouldBlock))) {
            return None;
        }
        let next = FIRST + number * EACH;
        let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
        if !rest.is_zero() && !(next..next + EACH).all(is_free) {
            return None;
        }
        if let Some(file) = &lock {
            // Another user's says when that one had it.
            let _ = file.set_modified(SystemTime::now());
        }
        Some(Self { number, next, end: next + EACH, _lock: lock })
    }

    /// One that this process does not have yet.
    fn find(kept: &[Self]) -> io::Result<Self> {
        // Far apart, so that the nodes of a program that has ended are met late.
        let first = (std::process::id() % u32::from(PLACES)) as u16;
        let all = (0..PLACES).map(|n| (first + n * 101) % PLACES);
        let all = all.filter(|number| kept.iter().all(|place| place.number != *number));
        let any = |rest| all.clone().find_map(|number| Self::keep(number, rest));
        any(REST).or_else(|| any(Duration::ZERO)).ok_or_else(|| io::ErrorKind::AddrInUse.into())
    }
}

/// The next number that may be tried.
fn next() -> io::Result<u16> {
    let mut kept = KEPT.lock().unwrap_or_else(PoisonError::into_inner);
    if kept.last().is_none_or(|place| place.next == place.end) {
        let place = Place::find(&kept)?;
        kept.push(place);
    }
    let place = kept.last_mut().ok_or(io::ErrorKind::AddrInUse)?;
    place.next += 1;
    Ok(place.next - 1)
}

/// Hands out addresses, each once. Their ports are held until all are chosen, that is, until this is dropped.
pub struct Ports {
    ip: IpAddr,
    held: Vec<(UdpSocket, TcpListener)>,
}

impl Ports {
    /// Ports of an address of this machine.
    pub fn new(ip: IpAddr) -> Self {
        Self { ip, held: Vec::new() }
    }

    /// A port that is free for UDP and TCP.
    ///
    /// # Errors
    /// `AddrInUse` if there is none, or the system's error if the address is none of this machine.
    pub fn take(&mut self) -> io::Result<SocketAddr> {
        loop {
            let at = SocketAddr::new(self.ip, next()?);
            match UdpSocket::bind(at).and_then(|udp| Ok((udp, TcpListener::bind(at)?))) {
                Ok(bound) => {
                    self.held.push(bound);
                    return Ok(at);
                }
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// An address of this machine alone that is free for UDP and TCP.
///
/// # Errors
/// As [`Ports::take`].
pub fn free() -> io::Result<SocketAddr> {
    Ports::new(Ipv4Addr::LOCALHOST.into()).take()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn programs_that_start_at_once_choose_in_different_places() {
        let mut all = Vec::new();
        for _ in 0..4 {
            all.push(Place::find(&all).unwrap());
        }
        assert_eq!(all.iter().map(|place| place.next).collect::<BTreeSet<u16>>().len(), 4);
    }

    #[test]
    fn an_address_is_given_once() {
        let count = usize::from(EACH) + 1;
        let all: BTreeSet<SocketAddr> = (0..count).map(|_| free().unwrap()).collect();
        assert_eq!(all.len(), count);
    }
}
