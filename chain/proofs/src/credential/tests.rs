use bls12_381_plus::G2Projective;
use data_encoding::HEXLOWER;
use serde_json::Value;

use super::*;

fn issue_test_credential((secret, request): &(HolderSecret, Vec<u8>), week: &str) -> Credential {
    let issuer = IssuerKey::of_seed(&[1; 32]).unwrap();
    let header = b"header".to_vec();
    let messages = vec![week.into(), b"gold".to_vec(), b"north".to_vec()];
    let signature = issuer.sign(request, &header, &messages).unwrap();
    Credential {
        issuer_key: issuer.public(),
        header,
        messages,
        signature,
        secret: *secret,
    }
}

fn present_credential(credential: &Credential, context: &str) -> Showing {
    let (pseudonym, proof) = credential
        .show(&[7; 32], context.as_bytes(), &[0, 1])
        .unwrap();
    let Credential {
        issuer_key,
        header,
        messages,
        ..
    } = credential.clone();
    let messages = messages
        .into_iter()
        .enumerate()
        .map(|(at, message)| (at < 2).then_some(message))
        .collect();

    Showing {
        binding: [7; 32],
        issuer_key,
        header,
        messages,
        context: context.into(),
        pseudonym,
        proof,
    }
}

#[test]
fn pseudonym_depends_only_on_holder_and_context() {
    let [alice, bob] = [(); 2].map(|()| request().unwrap());
    let all = [
        (&alice, "1", "poll"),
        (&alice, "2", "poll"),
        (&alice, "1", "shop"),
        (&bob, "1", "poll"),
    ]
    .map(|(holder, week, context)| {
        present_credential(&issue_test_credential(holder, week), context)
    });
    assert!(all.iter().all(Showing::is_valid));
    assert_eq!(
        all.each_ref().map(|one| one.pseudonym == all[0].pseudonym),
        [true, true, false, false]
    );

    assert!(
        issue_test_credential(&alice, "1").is_valid()
            && !Credential {
                secret: bob.0,
                ..issue_test_credential(&alice, "1")
            }
            .is_valid()
    );

    let issuer = IssuerKey::of_seed(&[1; 32]).unwrap();
    assert!((0..REQUEST_BYTES).all(|length| issuer.sign(&alice.1[..length], b"", &[]).is_err()));
}

#[test]
fn forged_presentations_are_rejected() {
    let [one, other] = [(); 2]
        .map(|()| present_credential(&issue_test_credential(&request().unwrap(), "1"), "poll"));
    let resized = |bytes: &[u8]| -> Vec<Vec<u8>> {
        let lengths = (0..bytes.len() + 70).filter(|length| *length != bytes.len());
        lengths
            .map(|length| bytes.iter().copied().cycle().take(length).collect())
            .collect()
    };
    let identity = G1Affine::identity().to_compressed();

    let mut proofs = resized(&one.proof);
    for (at, length) in (0..3).map(|n| (n * G1_POINT_BYTES, G1_POINT_BYTES)).chain(
        (3 * G1_POINT_BYTES..one.proof.len())
            .step_by(SCALAR_BYTES)
            .map(|at| (at, SCALAR_BYTES)),
    ) {
        for field in [&other.proof[at..at + length], &identity[..length]] {
            proofs.push([&one.proof[..at], field, &one.proof[at + length..]].concat());
        }
    }

    let pseudonyms = resized(&one.pseudonym)
        .into_iter()
        .chain([other.pseudonym.clone(), identity.into()]);
    let keys = resized(&one.issuer_key).into_iter().chain([
        IssuerKey::of_seed(&[2; 32]).unwrap().public(),
        G2Affine::from(G2Projective::IDENTITY)
            .to_compressed()
            .into(),
    ]);
    let text = |text: &str| Some(text.as_bytes().to_vec());
    let lists = [
        vec![],
        vec![text("1"), text("iron"), None],
        vec![text("1"), None, text("gold")],
        vec![None; 99],
    ];

    let forged = (proofs.into_iter().map(|proof| Showing {
        proof,
        ..one.clone()
    }))
    .chain(pseudonyms.map(|pseudonym| Showing {
        pseudonym,
        ..one.clone()
    }))
    .chain(keys.map(|issuer_key| Showing {
        issuer_key,
        ..one.clone()
    }))
    .chain(lists.map(|messages| Showing {
        messages,
        ..one.clone()
    }))
    .chain([
        Showing {
            binding: [8; 32],
            ..one.clone()
        },
        Showing {
            context: b"shop".into(),
            ..one.clone()
        },
    ])
    .chain([Showing {
        header: Vec::new(),
        ..one.clone()
    }]);

    assert!(one.is_valid());
    forged.for_each(|forged| assert!(!forged.is_valid(), "{forged:?}"));
    assert!(!starts_with_valid_g1_points(&identity, 1));
}

/// The test vectors of the IETF draft "BBS per Verifier Linkability", which the library's package includes.
#[test]
fn ietf_draft_vectors_pass() {
    let cargo = |arguments: &[&str]| {
        String::from_utf8(
            std::process::Command::new(env!("CARGO"))
                .args(arguments)
                .output()
                .unwrap()
                .stdout,
        )
        .unwrap()
    };
    let version = cargo(&["-vV"]);
    let host = version
        .lines()
        .find_map(|line| line.strip_prefix("host: "))
        .unwrap();
    let metadata: Value = serde_json::from_str(&cargo(&[
        "metadata",
        "--offline",
        "--format-version=1",
        "--filter-platform",
        host,
    ]))
    .unwrap();

    let package = metadata["packages"]
        .as_array()
        .unwrap()
        .iter()
        .find(|package| package["name"] == "zkryptium")
        .unwrap();
    let directory = std::path::Path::new(package["manifest_path"].as_str().unwrap())
        .with_file_name("fixture_data/fixture_data_nym/bls12-381-sha-256/nymProof");

    let mut passed_point_checks = 0;
    for entry in directory.read_dir().unwrap() {
        let vector: Value =
            serde_json::from_slice(&std::fs::read(entry.unwrap().path()).unwrap()).unwrap();
        let hex = |value: &Value| HEXLOWER.decode(value.as_str().unwrap().as_bytes()).unwrap();
        let [issuer_key, header, binding, context, pseudonym, proof] = [
            "signerPublicKey",
            "header",
            "presentationHeader",
            "context_id",
            "pseudonym",
            "proof",
        ]
        .map(|name| hex(&vector[name]));
        let revealed = |name: &str| -> (Vec<usize>, Vec<Vec<u8>>) {
            (0..MAX_MESSAGES)
                .filter_map(|at| Some((at, hex(vector[name].get(at.to_string())?))))
                .unzip()
        };
        let signed = revealed("revealedMessages");
        let committed = revealed("revealedCommittedMessages");
        let count = vector["L"].as_u64().unwrap() as usize;
        let secrets = vector["nym_secrets"].as_array().unwrap().len();

        let verified = PoKSignature::<Suite>::from_bytes(&proof)
            .unwrap()
            .proof_verify_with_nym(
                &parse_issuer_public_key(&issuer_key).unwrap(),
                Some(&header),
                Some(&binding),
                &BBSplusPseudonym::from_bytes(&pseudonym).unwrap(),
                &context,
                secrets,
                Some(count),
                Some(&signed.1),
                Some(&committed.1),
                Some(&signed.0),
                Some(&committed.0),
            );
        assert_eq!(
            verified.is_ok(),
            vector["result"]["valid"] == true,
            "{}",
            vector["caseName"]
        );

        passed_point_checks += usize::from(
            starts_with_valid_g1_points(&proof, 3) && starts_with_valid_g1_points(&pseudonym, 1),
        );
    }
    assert_eq!(passed_point_checks, 11);
}
