//! Tests node registration (stale and duplicate disks, duplicate processes, weight limits) and the cluster
//! clock.

use wmall_proto::event::EventKind;
use wmall_proto::rpc::RegisteredDisk;

use super::*;

impl Machine {
    /// Registers node `i` from `process`, with its disk in the first incarnation and at start count `starts`.
    fn register_with_starts(&mut self, i: u8, process: u8, starts: u64) -> RegisteredDisk {
        self.register_with_stale_disks(i, process, starts, &[])
    }

    /// Like `register_with_starts`, with `older` listing the disks that the leader found to be stale copies.
    fn register_with_stale_disks(
        &mut self,
        i: u8,
        process: u8,
        starts: u64,
        older: &[DiskId],
    ) -> RegisteredDisk {
        let mut registration = Registration {
            process: [process; 16],
            ..registration(i, i)
        };
        registration.disks[0].starts = starts;
        match self.register_as(registration, older) {
            Ok(Response::Registered(disks)) => disks[0],
            other => panic!("{other:?}"),
        }
    }

    fn count_disk_copied_events(&self) -> usize {
        let query = Query::Events {
            first: 1,
            limit: 100,
        };
        let Ok(QueryReply::Events { events, .. }) =
            self.state.query(&query, &UnavailableDisks::new())
        else {
            panic!("no events")
        };
        events
            .iter()
            .filter(|e| matches!(e.what, EventKind::DiskCopied { .. }))
            .count()
    }

    fn is_disk_clean(&self, disk: u32) -> bool {
        crate::clean_groups(&self.state.topology(), DiskId(disk)).len() == 1
    }
}

#[test]
fn stale_or_duplicate_disk_does_not_count_until_reverified() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    let registered = |starts| RegisteredDisk {
        id: DiskId(1),
        starts,
    };

    assert_eq!(
        m.register_with_starts(1, 10, 5),
        registered(5),
        "a start counts on"
    );
    assert_eq!(
        m.register_with_starts(1, 10, 5),
        registered(5),
        "the same process registers again"
    );
    assert!(m.is_disk_clean(1) && m.count_disk_copied_events() == 0);

    // The disk is replaced by an older copy of itself.
    assert_eq!(
        m.register_with_starts(1, 11, 3),
        registered(6),
        "it goes on above all that any copy has had"
    );
    assert!(!m.is_disk_clean(1) && m.count_disk_copied_events() == 1);

    let all = m.list_all_missing(1);
    assert!(!all.0.is_empty() && !all.1.is_empty());
    m.close_tickets(1, &all.0, all.1, all.2);
    assert!(m.is_disk_clean(1));

    // The older copy of the disk registers again, continuing from the start count that it was
    // assigned. Then the original disk returns, and is now the one that looks stale.
    assert_eq!(m.register_with_starts(1, 12, 7), registered(7));
    assert!(m.is_disk_clean(1) && m.count_disk_copied_events() == 1);
    assert_eq!(m.register_with_starts(1, 13, 6), registered(8));
    assert!(!m.is_disk_clean(1) && m.count_disk_copied_events() == 2);

    // A copy taken while the disk was in use has a plausible start count, but its journal ends too early.
    assert_eq!(
        m.register_with_stale_disks(3, 30, 2, &[DiskId(3)]),
        RegisteredDisk {
            id: DiskId(3),
            starts: 2
        }
    );
    assert!(!m.is_disk_clean(3) && m.count_disk_copied_events() == 3);

    // Two processes report the same start count, so the second has a duplicate.
    assert_eq!(
        m.register_with_starts(2, 20, 9),
        RegisteredDisk {
            id: DiskId(2),
            starts: 9
        }
    );
    assert_eq!(
        m.register_with_starts(2, 21, 9),
        RegisteredDisk {
            id: DiskId(2),
            starts: 10
        }
    );
    assert!(!m.is_disk_clean(2));
    m.assert_same_after_reload();
}

#[test]
fn loser_of_a_registration_race_must_retry() {
    let mut m = Machine::new();
    m.register_with_starts(1, 10, 5);

    let registration = Registration {
        process: [11; 16],
        ..registration(1, 1)
    };
    let late = Command::Register {
        registration,
        replaces: Some([1; 16]),
        older: vec![],
    };
    assert_eq!(ok_or_error_code(m.run(late)), Err(ErrorCode::Busy));
    assert_eq!(
        m.state.process_of(&NodeName::new("data-1").unwrap()),
        Some([10; 16])
    );

    m.state.begin_again(Membership::default()).unwrap();
    assert_eq!(
        m.state.process_of(&NodeName::new("data-1").unwrap()),
        None,
        "all register anew"
    );
}

#[test]
fn wiping_a_disk_resets_its_start_count() {
    let mut m = Machine::new();
    m.register_with_starts(1, 10, 50);
    m.register(1, 77).unwrap();
    assert_eq!(m.count_disk_copied_events(), 0, "another life is no copy");
    assert_eq!(
        m.state
            .registered(&registration(1, 77))
            .map(|d| d[0].starts),
        Some(1)
    );
}

#[test]
fn clock_is_monotonic_and_jumps_once_per_restore() {
    let mut m = Machine::new();
    let at = |m: &Machine| m.state.clock();
    assert!(at(&m).now_ms > 0 && !at(&m).may_jump);
    let before = at(&m).now_ms;

    // An entry from a previous leader whose clock was behind.
    let items = vec![Envelope {
        request: None,
        by: None,
        command: Command::Note { act: "x".into() },
    }];
    m.index += 1;
    let log_id = LogId::new(1, 1, m.index);
    let bytes = codec::encode(&Batch { now_ms: 1, items });
    m.state
        .apply(vec![(log_id, Entry::Commands(bytes.into()))])
        .unwrap();
    assert_eq!(at(&m).now_ms, before);

    m.state.begin_again(Membership::default()).unwrap();
    assert_eq!(
        at(&m),
        Clock {
            now_ms: before,
            may_jump: true
        },
        "how long ago that was, the nodes' clocks tell"
    );

    m.ahead_ms = 1_000_000;
    m.run(Command::BeginEpoch {
        epoch: 3,
        rows_from: 1 << 50,
    })
    .unwrap();
    assert!(at(&m).now_ms > 1_000_000 && !at(&m).may_jump);
}

/// Builds a registration of node `i` in `zone`, with the given disk names and weights.
fn registration_in_zone(i: u8, zone: &str, disks: &[(&str, u32)]) -> Registration {
    let node = registration(i, i);
    let disk = |&(name, weight): &(&str, u32)| DiskRegistration {
        name: NodeName::new(name).unwrap(),
        weight,
        ..node.disks[0].clone()
    };
    Registration {
        zone: zone.parse().unwrap(),
        disks: disks.iter().map(disk).collect(),
        ..node.clone()
    }
}

impl Machine {
    /// Returns the effective weight and any pending weight of each disk of a node, ordered by disk ID.
    fn weights(&self, node: &str) -> Vec<(u32, Option<u32>)> {
        let topology = self.state.topology();
        let disks = topology.disks.values().filter(|d| d.node.as_str() == node);
        disks
            .map(|d| (d.weight, d.weight_waits.then_some(d.configured_weight)))
            .collect()
    }

    fn run_operator_command(
        &mut self,
        operate: crate::command::Operate,
    ) -> Result<Response, ErrorCode> {
        self.run(Command::Operate(operate)).map_err(|e| e.code)
    }
}

#[test]
fn duplicate_process_is_reported_for_a_day() {
    const DAY_MS: u64 = 86_400_000;
    let mut m = Machine::new();
    let node = NodeName::new("data-1").unwrap();
    let at: wmall_proto::Address = "10.0.0.9:7".parse().unwrap();
    let seen = |m: &Machine, now_ms| {
        m.state
            .clones(now_ms)
            .into_iter()
            .map(|c| (c.name.to_string(), c.refused))
            .collect::<Vec<_>>()
    };

    assert!(m.state.is_news(&node, Some(&at), 0) && seen(&m, 0).is_empty());
    m.run(Command::RecordClone {
        node: node.clone(),
        address: Some(at.clone()),
    })
    .unwrap();
    let now_ms = m.state.clones(0)[0].seen_ms;
    assert_eq!(
        seen(&m, now_ms + DAY_MS - 1),
        [("data-1".to_string(), Some(at.clone()))]
    );
    assert!(seen(&m, now_ms + DAY_MS).is_empty());

    assert!(
        !m.state.is_news(&node, Some(&at), now_ms + 599_999),
        "it asks every five seconds"
    );
    assert!(
        m.state.is_news(&node, None, now_ms + 15_000)
            && m.state.is_news(&node, Some(&at), now_ms + 600_000)
    );
    assert!(
        !m.state.is_news(&node, None, now_ms + 14_999),
        "nor are two that take turns worth more"
    );

    let stranger = NodeName::new("data-99").unwrap();
    m.run(Command::RecordClone {
        node: stranger,
        address: None,
    })
    .unwrap();
    assert_eq!(
        seen(&m, now_ms).len(),
        1,
        "one that never registered is no node's second process"
    );
    m.assert_same_after_reload();
}

#[test]
fn large_weight_or_zone_change_needs_approval() {
    use crate::command::Operate;
    let mut m = Machine::new();

    // Every other node has one disk of weight 1.
    m.register_as(registration_in_zone(5, "z1", &[("d", 1_000_000)]), &[])
        .unwrap();
    assert_eq!(m.weights("data-5"), [(1, Some(1_000_000))]);

    let node = NodeName::new("data-5").unwrap();
    // An operator can decline the request.
    let declined_disk = DiskId(5);
    m.run_operator_command(Operate::StageWeight {
        disk: declined_disk,
        weight: 1,
    })
    .unwrap();
    let version = m.state.draft().version;
    m.run_operator_command(Operate::ApplyLayout { version })
        .unwrap();
    assert_eq!(m.weights("data-5"), [(1, None)]);

    m.register_as(registration_in_zone(5, "z1", &[("d", 999_999)]), &[])
        .unwrap();
    assert_eq!(
        m.weights("data-5"),
        [(1, Some(999_999))],
        "and is asked again for something else"
    );
    m.register_as(registration_in_zone(5, "z1", &[("d", 1_000_000)]), &[])
        .unwrap();

    // The limit holds across repeated registrations and any number of disks.
    let many: Vec<String> = (0..10).map(|i| format!("d{i}")).collect();
    let many: Vec<(&str, u32)> = many.iter().map(|name| (name.as_str(), 2)).collect();
    m.register_as(registration_in_zone(5, "z1", &many), &[])
        .unwrap();
    let taken: u32 = m.weights("data-5").iter().map(|(weight, _)| weight).sum();
    assert_eq!(
        taken,
        3,
        "three times what others have: {:?}",
        m.weights("data-5")
    );

    // The node requests a different zone than it first registered with.
    m.register_as(registration_in_zone(5, "z0", &[("d", 1_000_000)]), &[])
        .unwrap();
    let zone = |m: &Machine| {
        let info = m.state.topology().nodes[&node].clone();
        (
            info.zone.to_string(),
            info.waiting_zone.map(|zone| zone.to_string()),
        )
    };
    assert_eq!(zone(&m), ("z1".into(), Some("z0".into())));

    let again = registration_in_zone(5, "z0", &[("d", 1_000_000)]);
    assert!(
        m.state.registered(&again).is_some(),
        "to ask again changes nothing"
    );

    // The operator applies the layout draft as it was reviewed. Changes that the node requests
    // after the review still need approval.
    m.run_operator_command(Operate::StageWaiting { node: node.clone() })
        .unwrap();
    let draft = m.state.draft();
    assert_eq!(draft.zones, [(node.clone(), "z0".parse().unwrap())]);
    m.register_as(registration_in_zone(5, "z7", &[("d", 900_000)]), &[])
        .unwrap();
    assert_eq!(m.state.draft(), draft, "a node changes no draft");

    m.run_operator_command(Operate::ApplyLayout {
        version: draft.version,
    })
    .unwrap();
    assert_eq!(m.weights("data-5")[0], (1_000_000, None));
    assert_eq!(zone(&m), ("z0".into(), Some("z7".into())));

    // The node reverts to its effective zone, so nothing is pending.
    m.register_as(registration_in_zone(5, "z0", &[("d", 800_000)]), &[])
        .unwrap();
    assert_eq!(
        (zone(&m), m.weights("data-5")[0]),
        (("z0".into(), None), (800_000, None))
    );
    m.assert_same_after_reload();
}

#[test]
fn wait_for_layout_token_keeps_weights_pending() {
    use crate::command::Operate;
    use wmall_proto::Role;
    use wmall_proto::identity::{TokenId, TokenRecord};

    let mut m = Machine::new();
    let id = TokenId([7; 32]);
    let token = TokenRecord {
        id,
        role: Role::Data,
        name: None,
        scopes: vec![],
        expires_ms: 1_000_000,
        created_by: None,
        wait_for_layout: true,
        used: None,
    };
    m.run(Command::CreateToken(token)).unwrap();
    let name = NodeName::new("data-5").unwrap();
    m.run(Command::UseToken {
        id,
        name: name.clone(),
        key: [1; 32],
    })
    .unwrap();

    m.register_as(registration_in_zone(5, "z1", &[("d", 1)]), &[])
        .unwrap();
    assert_eq!(m.weights("data-5"), [(0, Some(1))]);

    m.run_operator_command(Operate::StageWaiting { node: name.clone() })
        .unwrap();
    let version = m.state.draft().version;
    m.run_operator_command(Operate::ApplyLayout { version })
        .unwrap();
    assert_eq!(m.weights("data-5"), [(1, None)]);
    assert_eq!(
        m.run_operator_command(Operate::StageWaiting { node: name }),
        Err(ErrorCode::PreconditionFailed)
    );
    m.assert_same_after_reload();
}

#[test]
fn new_zone_affecting_every_group_needs_approval() {
    let mut m = Machine::new();
    // With two zones, three replicas are split two and one. A third zone would get one replica of every
    // group.
    m.register_as(registration_in_zone(5, "z9", &[("d", 1)]), &[])
        .unwrap();
    assert_eq!(m.weights("data-5"), [(0, Some(1))]);
    assert_eq!(m.state.topology().zone_count(), 2);

    m.register_as(registration_in_zone(6, "z1", &[("d", 1)]), &[])
        .unwrap();
    assert_eq!(m.weights("data-6"), [(1, None)]);
}

#[test]
fn disk_limits_are_checked_before_registration() {
    use wmall_proto::topology::{MAX_DISKS, MAX_DISKS_PER_NODE};
    let mut m = Machine::new();
    let version = |m: &Machine| m.state.topology().version;
    let names = |first: usize, count: usize| {
        (first..first + count)
            .map(|i| format!("d{i}"))
            .collect::<Vec<String>>()
    };
    let register = |m: &mut Machine, i: u8, names: &[String]| {
        let disks: Vec<(&str, u32)> = names.iter().map(|name| (name.as_str(), 1)).collect();
        ok_or_error_code(m.register_as(registration_in_zone(i, "z1", &disks), &[]))
    };

    assert_eq!(register(&mut m, 5, &names(0, 60)), Ok(()));
    let before = version(&m);
    // New disk names count toward the limit, so a node cannot fill the cluster map by renaming its disks.
    assert_eq!(
        register(&mut m, 5, &names(100, 5)),
        Err(ErrorCode::OutOfBounds)
    );
    assert_eq!(register(&mut m, 5, &[]), Err(ErrorCode::OutOfBounds));
    assert_eq!(
        register(&mut m, 5, &["a".to_string(), "a".to_string()]),
        Err(ErrorCode::OutOfBounds)
    );
    assert_eq!(version(&m), before, "nothing was registered");

    let mut node = 6;
    loop {
        let room = MAX_DISKS - m.state.topology().disks.len();
        if room == 0 {
            break;
        }
        assert_eq!(
            register(&mut m, node, &names(0, room.min(MAX_DISKS_PER_NODE))),
            Ok(())
        );
        node += 1;
    }

    assert_eq!(
        register(&mut m, node, &names(0, 1)),
        Err(ErrorCode::OutOfBounds)
    );
    assert_eq!(
        register(&mut m, 5, &names(0, 60)),
        Ok(()),
        "who is there comes up again"
    );

    assert_eq!(m.state.encoded_map().decode().unwrap(), *m.state.topology());
    let encoded = m.state.encoded_map();
    m.register(1, 99).unwrap();
    assert_ne!(m.state.encoded_map(), encoded, "another version");
}

#[test]
fn restore_adopts_revocations_reported_by_two_nodes() {
    let mut m = Machine::new();
    m.state.begin_again(Membership::default()).unwrap();
    let revocation = wmall_proto::identity::Revocation {
        actor: user(),
        before: 77,
        at_ms: u64::MAX,
    };

    for (node, adopted) in [("one", 0), ("one", 0), ("two", 1)] {
        m.run(Command::MergeRevocations(
            node.parse().unwrap(),
            vec![revocation.clone()],
        ))
        .unwrap();
        assert_eq!(m.state.topology().revoked.len(), adopted);
    }

    assert_eq!(m.state.missing_revocations(vec![revocation]), []);
    m.assert_same_after_reload();
}
