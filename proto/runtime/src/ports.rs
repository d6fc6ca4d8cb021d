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
const FIRST_PORT: u16 = 10_000;
const PORT_COUNT: u16 = 20_480;
/// Number of ports in one block.
const PORTS_PER_BLOCK: u16 = 64;
const PORT_BLOCK_COUNT: u16 = PORT_COUNT / PORTS_PER_BLOCK;
/// Minimum time between two reservations of the same block of ports. It is ignored if no other
/// block is available.
const PORT_BLOCK_REUSE_DELAY: Duration = Duration::from_secs(600);

/// A block of ports reserved by this process. Each port is handed out once.
struct PortBlock {
    number: u16,
    next: u16,
    end: u16,
    /// Held until the process exits.
    _lock: Option<File>,
}

/// Blocks reserved by this process. Ports are allocated from the last one.
static RESERVED_BLOCKS: Mutex<Vec<PortBlock>> = Mutex::new(Vec::new());

impl PortBlock {
    /// Reserves block `number`. Returns `None` if another process holds the block. Unless `cooldown` is
    /// zero, also returns `None` if the block was reserved less than `cooldown` ago or one of its ports
    /// is in use.
    fn reserve(number: u16, cooldown: Duration) -> Option<Self> {
        let path = std::env::temp_dir().join(format!("wmall-ports-{number}"));
        let used = std::fs::metadata(&path).and_then(|meta| meta.modified());
        if used.is_ok_and(|used| used.elapsed().is_ok_and(|since| since < cooldown)) {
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

        let next = FIRST_PORT + number * PORTS_PER_BLOCK;
        let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
        if !cooldown.is_zero() && !(next..next + PORTS_PER_BLOCK).all(is_free) {
            return None;
        }

        if let Some(file) = &lock {
            // Record the time of this reservation, which starts the block's cooldown. If another
            // user owns the lock file, this fails, and the file keeps the time of that user's
            // reservation.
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
    fn reserve_any_free(reserved: &[Self]) -> io::Result<Self> {
        // Try the port blocks in steps of 101, starting from one that the process id selects. The
        // large step makes it unlikely that the first tries hit the ports of nodes that an earlier
        // program left running.
        let first = (std::process::id() % u32::from(PORT_BLOCK_COUNT)) as u16;
        let all = (0..PORT_BLOCK_COUNT).map(|n| (first + n * 101) % PORT_BLOCK_COUNT);
        let all = all.filter(|number| reserved.iter().all(|block| block.number != *number));

        let any = |cooldown| {
            all.clone()
                .find_map(|number| Self::reserve(number, cooldown))
        };
        any(PORT_BLOCK_REUSE_DELAY)
            .or_else(|| any(Duration::ZERO))
            .ok_or_else(|| io::ErrorKind::AddrInUse.into())
    }
}

/// Returns the next candidate port.
fn next_port() -> io::Result<u16> {
    let mut reserved = RESERVED_BLOCKS
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    if reserved.last().is_none_or(|block| block.next == block.end) {
        let block = PortBlock::reserve_any_free(&reserved)?;
        reserved.push(block);
    }

    let block = reserved.last_mut().ok_or(io::ErrorKind::AddrInUse)?;
    block.next += 1;
    Ok(block.next - 1)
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
            let at = SocketAddr::new(self.ip, next_port()?);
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
            all.push(PortBlock::reserve_any_free(&all).unwrap());
        }
        assert_eq!(
            all.iter()
                .map(|block| block.next)
                .collect::<BTreeSet<u16>>()
                .len(),
            4
        );
    }

    #[test]
    fn allocated_addresses_are_unique() {
        let count = usize::from(PORTS_PER_BLOCK) + 1;
        let all: BTreeSet<SocketAddr> = (0..count).map(|_| free().unwrap()).collect();
        assert_eq!(all.len(), count);
    }
}
