//! Compares the check of sessions with its oracle, for the seeds and for random edits of them. The fuzz target
//! `session` does the same with more inputs.

use keyviz_fanout::session::{Keys, Role, SigningKey};
use proptest::prelude::*;

use crate::{
    seeds::{near_texts, seeds},
    session_oracle::{Cluster, NOW, header, is_valid, session_of, signed},
};

const TEST: Cluster = Cluster::TEST;

/// The session was made with Python's `hmac` and `base64`.
#[test]
fn the_oracle_accepts_a_session_that_another_program_made() {
    let session = include_str!("../../.fuzz/seeds/session/whole.txt");
    assert!(is_valid(session, NOW, &[&TEST.signing]));
    assert!(!is_valid(session, NOW, &[&TEST.previous]));
}

#[test]
fn all_seeds_agree_with_the_oracle() {
    let sessions: Vec<_> =
        seeds("session").into_iter().map(|seed| session_of(&String::from_utf8(seed).unwrap())).collect();
    for session in &sessions {
        TEST.compare(session);
    }
    let good = sessions.iter().filter(|session| is_valid(session, NOW, &[&TEST.signing, &TEST.previous])).count();
    assert!((5..sessions.len()).contains(&good), "{good} of {} are valid", sessions.len());
}

#[test]
fn claims_must_be_an_object_of_texts_and_numbers() {
    let key = SigningKey::parse(&"AQEB".repeat(22).as_bytes()[..86]).unwrap();
    let keys = Keys::new(key, None);
    let verdict = |claims: &str| keys.verify(&signed(&TEST.signing, &header(), claims), NOW).is_ok();
    assert!(verdict(&format!(r#"{{"sub":"a","role":"full","iat":{NOW},"exp":{}}}"#, NOW + 1)));
    assert!(!verdict(&format!(r#"["a","full",{NOW},{},"x"]"#, NOW + 1)));
    assert!(!verdict(&format!(r#"{{"sub":"a","role":{{"full":null}},"iat":{NOW},"exp":{}}}"#, NOW + 1)));
}

proptest! {
    #[test]
    fn edited_seeds_agree_with_the_oracle(input in near_texts("session")) {
        TEST.compare(&session_of(&input));
    }

    #[test]
    fn the_oracle_accepts_a_session_of_the_daemon_for_a_minute(now in 1..1_i64 << 40) {
        let (session, end) = TEST.keys().mint(now, Role::ReadOnly);
        prop_assert_eq!(end, now + 60);
        for (at, good) in [(now - 31, false), (now - 30, true), (now, true), (now + 59, true), (now + 60, false)] {
            let is_valid = is_valid(&session, at, &[&TEST.signing]);
            prop_assert_eq!(is_valid, good, "made at {}, used at {}: {}", now, at, session);
        }
        TEST.compare(&session);
    }
}
