//! Anonymous credentials: one pseudonym, allowance and vote for each holder, however it enrols.

use wmall_ledger::{Fault, Reader};
use wmall_proofs::credential::{self, Credential, IssuerKey};

use super::shielded::protocol_3_genesis;
use crate::credentials::{
    Act, Allowance, Enrol, Issuer, PURPOSES, PurposeId, PurposeTerms, WeeklyCertificate,
    end_of_week, header, messages, week_of,
};
use crate::tests::*;

fn poll_purpose_id(name: &str) -> PurposeId {
    PurposeId {
        owner: account(1),
        name: name.into(),
    }
}

fn issue_credential(
    chain: &Chain,
    (secret, request): &([u8; 64], Vec<u8>),
    issuer: u8,
    level: &str,
) -> Credential {
    let key = IssuerKey::of_seed(&[issuer; 32]).unwrap();
    let header = header(&chain.id.0.0, &account(0));
    let messages = Vec::from_iter(
        messages(
            week_of(chain.now),
            [level.into(), "north".into()].iter().map(Some),
        )
        .into_iter()
        .flatten(),
    );

    let signature = key.sign(request, &header, &messages).unwrap();
    Credential {
        issuer_key: key.public(),
        header,
        messages,
        signature,
        secret: *secret,
    }
}

fn enrolment(
    chain: &Chain,
    session: u8,
    credential: &Credential,
    change: fn(&mut Enrol),
) -> Unsigned {
    let context = poll_purpose_id("menu").context(&chain.id.0.0);
    let show = |binding: &_| credential.show(binding, &context, &[0, 1]);
    let mut enrol = Enrol {
        purpose: poll_purpose_id("menu"),
        issuer: account(0),
        issuer_key: credential.issuer_key.clone(),
        week: wmall_ledger::decode(&credential.messages[0]).unwrap(),
        disclosed: vec![
            Some(String::from_utf8(credential.messages[1].clone()).unwrap()),
            None,
        ],
        pseudonym: show(&[0; 32]).unwrap().0,
        proof: Vec::new(),
    };
    change(&mut enrol);

    let mut unsigned = chain
        .sign_with_next_nonce(account(session), 0, &[session], Act::Enrol(enrol).body())
        .unsigned;
    crate::add_proof(&mut unsigned, |binding| Ok(show(binding)?.1)).unwrap();
    unsigned
}

fn enrol(chain: &mut Chain, session: u8, credential: &Credential, change: fn(&mut Enrol)) -> u16 {
    chain
        .run_single_transaction(sign_transaction(
            enrolment(chain, session, credential, change),
            &[session],
        ))
        .unwrap()
        .0
}

#[test]
fn holder_counts_once_across_sessions_and_weeks() {
    let mut chain = Chain::from_genesis(&protocol_3_genesis(FeeRule::FREE));
    let [alice, bob] = [(); 2].map(|()| credential::request().unwrap());
    let issuer = Issuer {
        key: IssuerKey::of_seed(&[0; 32]).unwrap().public(),
        attributes: vec!["level".into(), "region".into()],
    };
    assert_eq!(chain.send(0, Act::Found(issuer).body()), 0);

    let apply = Act::Apply {
        issuer: account(0),
        request: alice.1.clone(),
        backup: Vec::new(),
    }
    .body();
    assert_eq!(
        [chain.send(2, apply.clone()), chain.send(2, apply)],
        [0, 2001],
        "a second secret would be a second vote"
    );

    let certify = |week| {
        let values = vec!["gold".into(), "north".into()];
        Act::Certify {
            certificates: vec![WeeklyCertificate {
                holder: account(2),
                week,
                values,
                signature: vec![0; 80],
            }],
        }
        .body()
    };
    assert_eq!(
        [
            chain.send(0, certify(1)),
            chain.send(0, certify(2)),
            chain.send(3, certify(0))
        ],
        [0, 18, 2000]
    );

    let terms = PurposeTerms {
        issuer: account(0),
        requires: vec![Some("gold".into()), None],
        until_ms: end_of_week(1),
        options: vec!["tea".into(), "noodles".into()],
        allowance: Some(Allowance {
            asset: POINTS_ASSET_ID,
            units: 30,
            budget: 100,
        }),
    };
    for name in ["menu", "other"] {
        assert_eq!(
            chain.send(
                1,
                Act::Open {
                    name: name.into(),
                    terms: terms.clone()
                }
                .body()
            ),
            0
        );
    }

    let gold = issue_credential(&chain, &alice, 0, "gold");
    let iron = issue_credential(&chain, &bob, 0, "iron");
    let forged = issue_credential(&chain, &bob, 9, "gold");
    let bad_proof = Fault::BadProof as u16;
    let vote = || {
        Act::Vote {
            purpose: poll_purpose_id("menu"),
            option: 1,
        }
        .body()
    };

    assert_eq!(
        [
            enrol(&mut chain, 10, &iron, |_| ()),
            enrol(&mut chain, 10, &forged, |_| ())
        ],
        [2004, 2004]
    );
    assert_eq!(
        enrol(&mut chain, 10, &iron, |enrol| enrol.disclosed[0] =
            Some("gold".into())),
        bad_proof
    );
    assert_eq!(
        enrol(&mut chain, 10, &gold, |enrol| enrol.purpose =
            poll_purpose_id("other")),
        bad_proof
    );

    let stolen = Unsigned {
        sender: account(11),
        nonce: 0,
        ..enrolment(&chain, 10, &gold, |_| ())
    };
    assert_eq!(
        chain
            .run_single_transaction(sign_transaction(stolen, &[11]))
            .unwrap()
            .0,
        bad_proof
    );

    assert_eq!(
        [
            chain.send(10, vote()),
            enrol(&mut chain, 10, &gold, |_| ()),
            chain.send(10, vote()),
            chain.send(10, vote())
        ],
        [2005, 0, 0, 2006]
    );

    let pay = || {
        Act::Pay {
            purpose: poll_purpose_id("menu"),
            asset: POINTS_ASSET_ID,
            units: 10,
            reference: String::new(),
        }
        .body()
    };
    assert_eq!(
        [
            chain.send(10, pay()),
            enrol(&mut chain, 11, &gold, |_| ()),
            chain.send(11, vote()),
            chain.send(10, pay())
        ],
        [0, 0, 2006, 2005]
    );

    chain.now = end_of_week(0);
    let renewed = issue_credential(&chain, &alice, 0, "gold");
    assert_eq!(
        [
            chain.send(11, vote()),
            enrol(&mut chain, 11, &gold, |_| ()),
            enrol(&mut chain, 11, &renewed, |_| ()),
            chain.send(11, vote())
        ],
        [2005, 2004, 0, 2006]
    );

    chain.now = end_of_week(1);
    assert_eq!(chain.send(11, vote()), 2003);
    let purpose = Reader(&chain.state)
        .get(&PURPOSES, &poll_purpose_id("menu"))
        .unwrap()
        .unwrap();
    assert_eq!((purpose.enrolled, purpose.votes), (1, vec![0, 1]));
    assert_eq!(
        [10, 11, 1].map(|who| chain.balance(&account(who))),
        [20, 0, 980]
    );
}
