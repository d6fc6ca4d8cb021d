//! Tests mixed releases, and raising the feature level once all nodes support it.

use wmall_proto::Role;
use wmall_proto::release::VIEWERS;

use super::*;
use crate::command::Operate;

/// Builds the registration of a node whose release supports only the levels below `VIEWERS`.
fn old_release_registration(i: u8) -> Registration {
    let release = Release {
        version: "0.0.9".into(),
        oldest_level: 1,
        newest_level: VIEWERS - 1,
    };
    Registration {
        release,
        ..registration(i, i)
    }
}

fn raise_feature_level(m: &mut Machine, level: u32) -> Result<(), RpcError> {
    m.run(Command::Operate(Operate::RaiseFeatureLevel(level)))
        .map(|_| ())
}

#[test]
fn new_level_waits_for_old_nodes_then_rejects_them() {
    let mut m = Machine::new();
    raise_feature_level(&mut m, VIEWERS - 1).unwrap();
    m.register_as(old_release_registration(2), &[]).unwrap();
    assert_eq!(
        m.state.check_role(Role::Viewer).map_err(|e| e.code),
        Err(ErrorCode::Unsupported)
    );
    assert_eq!(m.state.check_role(Role::Admin), Ok(()));

    let refused = raise_feature_level(&mut m, VIEWERS).unwrap_err();
    assert_eq!(refused.code, ErrorCode::Unsafe);
    assert!(
        refused.reason.contains("data-2") && refused.reason.contains("0.0.9"),
        "{refused}"
    );

    m.register(2, 2).unwrap();
    m.state
        .dry_run(Operate::RaiseFeatureLevel(VIEWERS), 1)
        .unwrap();
    raise_feature_level(&mut m, VIEWERS).unwrap();
    raise_feature_level(&mut m, VIEWERS).unwrap();
    assert_eq!(m.state.check_role(Role::Viewer), Ok(()));

    let refused = m.register_as(old_release_registration(3), &[]).unwrap_err();
    assert_eq!(refused.code, ErrorCode::OtherRelease);
    let expected_hint = format!("install release {}", Release::own().version);
    assert!(
        refused.hint.contains(&expected_hint),
        "data-2 runs it: {refused:?}"
    );

    assert_eq!(
        raise_feature_level(&mut m, VIEWERS - 1).unwrap_err().code,
        ErrorCode::PreconditionFailed
    );
    m.assert_same_after_reload();
}
