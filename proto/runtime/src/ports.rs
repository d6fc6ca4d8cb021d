//! Allocates free ports for the processes that one program starts on one machine, such as devnet nodes and
//! test clusters.
//!
//! Ports lie below the ephemeral range, so that a client socket cannot take the port of a node that is
//! briefly down. A chosen port stays unbound until its node starts, so concurrent programs allocate from
//! different blocks of ports. Each program reserves its blocks with file locks until it exits. Devnet nodes
//! outlive that program and may all be down briefly, so a block has a cooldown before another program reuses
//! it.

use std::fs::{File, TryLockError};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

/// First port and size of the allocatable range. Linux's ephemeral ports start at 32,768.
const FIRST: u16 = 10_000;
const COUNT: u16 = 20_480;
/// Number of ports in one block.
const PORTS_PER_BLOCK: u16 = 64;
const PORT_BLOCKS: u16 = COUNT / PORTS_PER_BLOCK;
/// Cooldown before a block is reused, unless no other block is available.
const BLOCK_COOLDOWN: Duration = Duration::from_secs(600);

/// A block of ports reserved by this process. Each port is handed out once.
struct PortBlock {
    number: u16,
    next: u16,
    end: u16,
    /// Held until the process exits.
    _lock: Option<File>,
}

/// Blocks reserved by this process. Ports are allocated from the last one.
static KEPT: Mutex<Vec<PortBlock>> = Mutex::new(Vec::new());

impl PortBlock {
    /// Reserves block `number`. Returns `None` if another process holds the block. Unless `rest` is
    /// zero, also returns `None` if the block was reserved less than `rest` ago or one of its ports
    /// is in use.
    fn keep(number: u16, rest: Duration) -> Option<Self> {
        let path = std::env::temp_dir().join(format!("wmall-ports-{number}"));
        let used = std::fs::metadata(&path).and_then(|meta| meta.modified());
        if used.is_ok_and(|used| used.elapsed().is_ok_and(|since| since < rest)) {
            return None;
        }

        // Another user's file can be locked read-only. If the file cannot be opened at all, proceed
        // without a lock.
        let made = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path);
        let lock = made.or_else(|_| File::open(&path)).ok();
        if matches!(
            lock.as_ref().map(File::try_lock),
            Some(Err(TryLockError::WouldBlock))
        ) {
            return None;
        }

        let next = FIRST + number * PORTS_PER_BLOCK;
        let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
        if !rest.is_zero() && !(next..next + PORTS_PER_BLOCK).all(is_free) {
            return None;
        }

        if let Some(file) = &lock {
            // This fails on another user's file, which then keeps the time of that user's reservation.
            let _ = file.set_modified(SystemTime::now());
        }
        Some(Self {
            number,
            next,
            end: next + PORTS_PER_BLOCK,
            _lock: lock,
        })
    }

    /// Reserves a block that this process does not hold yet.
    fn find(kept: &[Self]) -> io::Result<Self> {
        // Use a large stride, to make an early collision with nodes left by an exited program unlikely.
        let first = (std::process::id() % u32::from(PORT_BLOCKS)) as u16;
        let all = (0..PORT_BLOCKS).map(|n| (first + n * 101) % PORT_BLOCKS);
        let all = all.filter(|number| kept.iter().all(|place| place.number != *number));

        let any = |rest| all.clone().find_map(|number| Self::keep(number, rest));
        any(BLOCK_COOLDOWN)
            .or_else(|| any(Duration::ZERO))
            .ok_or_else(|| io::ErrorKind::AddrInUse.into())
    }
}

/// Returns the next candidate port.
fn next() -> io::Result<u16> {
    let mut kept = KEPT.lock().unwrap_or_else(PoisonError::into_inner);
    if kept.last().is_none_or(|place| place.next == place.end) {
        let place = PortBlock::find(&kept)?;
        kept.push(place);
    }

    let place = kept.last_mut().ok_or(io::ErrorKind::AddrInUse)?;
    place.next += 1;
    Ok(place.next - 1)
}

/// Allocates unique socket addresses. Their ports stay bound until this value is dropped.
pub struct Ports {
    ip: IpAddr,
    held: Vec<(UdpSocket, TcpListener)>,
}

impl Ports {
    /// Creates an allocator for `ip`, which must be an address of this machine.
    pub fn new(ip: IpAddr) -> Self {
        Self {
            ip,
            held: Vec::new(),
        }
    }

    /// Returns an address whose port is free for both UDP and TCP.
    ///
    /// # Errors
    /// `AddrInUse` if no port is free, or the operating system's error if the IP address is not local.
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

/// Returns a loopback address whose port is free for both UDP and TCP.
///
/// # Errors
/// See [`Ports::take`].
pub fn free() -> io::Result<SocketAddr> {
    Ports::new(Ipv4Addr::LOCALHOST.into()).take()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn concurrent_programs_get_different_port_blocks() {
        let mut all = Vec::new();
        for _ in 0..4 {
            all.push(PortBlock::find(&all).unwrap());
        }
        assert_eq!(
            all.iter()
                .map(|place| place.next)
                .collect::<BTreeSet<u16>>()
                .len(),
            4
        );
    }

    #[test]
    fn an_address_is_given_once() {
        let count = usize::from(PORTS_PER_BLOCK) + 1;
        let all: BTreeSet<SocketAddr> = (0..count).map(|_| free().unwrap()).collect();
        assert_eq!(all.len(), count);
    }
}
