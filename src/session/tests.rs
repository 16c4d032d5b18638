use super::*;

const NOW: i64 = 1_800_000_000;

fn key(fill: u8) -> SigningKey {
    SigningKey::parse(base64::prelude::BASE64_STANDARD.encode([fill; 64]).as_bytes()).unwrap()
}

fn keys() -> Keys {
    Keys::new(key(1), None)
}

/// A signed session with these claims.
fn signed(key: &SigningKey, header: &str, claims: &str) -> String {
    let signed = format!("{header}.{}", BASE64_URL_SAFE_NO_PAD.encode(claims));
    let signature = mac(key, signed.as_bytes()).finalize().into_bytes();
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}

fn claims(sub: &str, role: &str, iat: i64, exp: i64) -> String {
    format!(r#"{{"sub":"{sub}","role":"{role}","iat":{iat},"exp":{exp},"jti":"x"}}"#)
}

#[test]
fn the_header_is_the_same_as_on_nodes() {
    assert_eq!(BASE64_URL_SAFE_NO_PAD.encode(r#"{"alg":"HS256","typ":"JWT"}"#), HEADER);
}

#[test]
fn our_own_session_is_valid_for_one_minute() {
    let (session, end) = keys().mint(NOW, Role::ReadOnly);
    assert_eq!(end, NOW + 60);
    assert_eq!(keys().verify(&session, NOW), Ok(Role::ReadOnly));
    assert_eq!(keys().verify(&session, NOW + 59), Ok(Role::ReadOnly));
    assert_eq!(keys().verify(&session, NOW + 60), Err(InvalidSession));
    let claims = BASE64_URL_SAFE_NO_PAD.decode(session.split('.').nth(1).unwrap()).unwrap();
    let claims: serde_json::Value = serde_json::from_slice(&claims).unwrap();
    assert_eq!((&claims["role"], &claims["iat"]), (&"read_only".into(), &NOW.into()));
    assert_ne!(keys().mint(NOW, Role::ReadOnly).0, session, "each session has its own id");
}

#[test]
fn the_previous_key_checks_sessions_but_does_not_sign() {
    let both = Keys::new(key(2), Some(key(1)));
    assert_eq!(both.verify(&keys().mint(NOW, Role::ReadOnly).0, NOW), Ok(Role::ReadOnly));
    assert_eq!(keys().verify(&both.mint(NOW, Role::ReadOnly).0, NOW), Err(InvalidSession));
}

#[test]
fn sessions_need_a_user_a_known_role_and_a_valid_time() {
    let role = |claims: &str| keys().verify(&signed(&key(1), HEADER, claims), NOW);
    let is_valid = |claims: &str| role(claims).is_ok();
    assert_eq!(role(&claims("a", "full", NOW, NOW + 1)), Ok(Role::Full));
    assert!(is_valid(&claims("a", "read_only", NOW + 30, NOW + 1)), "the node's clock is 30 s ahead");
    assert!(is_valid(&format!(r#"{{"sub":"a","role":"full","iat":1,"exp":{}}}"#, NOW + 1)));
    for bad in [
        claims("", "full", NOW, NOW + 1),
        claims("a", "admin", NOW, NOW + 1),
        claims("a", "full", NOW + 31, NOW + 60),
        claims("a", "full", NOW, NOW),
        claims("a", "full", 0, NOW + 1),
        claims("a", "full", i64::MIN, i64::MIN),
        format!(r#"{{"sub":"a","role":"full","exp":{}}}"#, NOW + 1),
        format!(r#"{{"sub":"a","role":"full","iat":{NOW}}}"#),
        claims("a", "full", NOW, NOW + 1).replace(r#""full""#, r#"{"full":null}"#),
        format!(r#"["a","full",{NOW},{},"x"]"#, NOW + 1),
        String::new(),
        "[]".into(),
    ] {
        assert!(!is_valid(&bad), "{bad}");
    }
}

#[test]
fn changed_or_incomplete_sessions_are_refused() {
    let good = claims("a", "full", NOW, NOW + 1);
    let session = signed(&key(1), HEADER, &good);
    let none = BASE64_URL_SAFE_NO_PAD.encode(r#"{"alg":"none","typ":"JWT"}"#);
    let unsigned = session.rsplit_once('.').unwrap().0;
    for bad in [
        String::new(),
        ".".into(),
        "..".into(),
        format!("{unsigned}."),
        unsigned.into(),
        format!("{session}.x"),
        format!("x.{session}"),
        format!("{session}="),
        format!(" {session}"),
        signed(&key(1), &none, &good),
        signed(&key(1), &BASE64_URL_SAFE_NO_PAD.encode(r#"{"typ":"JWT","alg":"HS256"}"#), &good),
        signed(&key(3), HEADER, &good),
        signed(&key(1), HEADER, &good.replace('a', "\u{0}")),
    ] {
        assert_eq!(keys().verify(&bad, NOW), Err(InvalidSession), "{bad}");
    }
    for at in 0..session.len() {
        let mut broken = session.clone().into_bytes();
        broken[at] = if broken[at] == b'A' { b'B' } else { b'A' };
        assert_eq!(keys().verify(&String::from_utf8(broken).unwrap(), NOW), Err(InvalidSession), "{at}");
    }
}

#[test]
fn keys_can_have_both_alphabets_with_or_without_padding() {
    let bytes: Vec<u8> = (0..64).map(|i| 255 - i).collect();
    let padded = base64::prelude::BASE64_STANDARD.encode(&bytes);
    assert!(padded.contains(['/', '+']) && padded.ends_with('='));
    let url = padded.replace('+', "-").replace('/', "_");
    let read = SigningKey::parse(padded.as_bytes()).unwrap();
    for same in
        [format!(" {padded}\n"), padded.trim_end_matches('=').into(), url.clone(), url.trim_end_matches('=').into()]
    {
        assert_eq!(SigningKey::parse(same.as_bytes()), Ok(read.clone()), "{same}");
    }
    assert_eq!(SigningKey::parse(b""), Err(NotAKey::Length(0)));
    assert_eq!(SigningKey::parse(b"AAAA"), Err(NotAKey::Length(3)));
    assert_eq!(SigningKey::parse(b"no base64"), Err(NotAKey::NotBase64));
}

#[test]
fn keys_are_read_in_every_form_that_a_node_reads() {
    let line = base64::prelude::BASE64_STANDARD.encode([0; 64]);
    let wrapped = |width, end| format!("{}{end}{}{end}", &line[..width], &line[width..]);
    let of_tools = [wrapped(76, "\n"), wrapped(64, "\n"), wrapped(64, "\r\n"), wrapped(87, "\n")];
    for same in of_tools.into_iter().chain([format!("\u{a0}\u{b}{line}\u{85}"), line.replace("A==", "B==")]) {
        assert_eq!(SigningKey::parse(same.as_bytes()), Ok(key(0)), "{same:?}");
    }
    assert_eq!(SigningKey::parse(wrapped(64, " ").as_bytes()), Err(NotAKey::NotBase64));
}

#[test]
fn debug_output_hides_keys() {
    assert_eq!(format!("{:?} {:?}", keys(), key(65)), "Keys SigningKey");
}

#[test]
fn a_session_is_kept_and_replaced_before_it_expires() {
    let key = SigningKey::parse("A".repeat(86).as_bytes()).unwrap();
    let sessions = Sessions::new(Keys::new(key, None));
    let first = sessions.own_at(1000, Role::ReadOnly);
    assert_eq!(sessions.own_at(1030, Role::ReadOnly), first);
    let second = sessions.own_at(1031, Role::ReadOnly);
    assert_ne!(second, first);
    assert_ne!(sessions.own_at(1031, Role::Full), second, "each role has its own session");
    assert_eq!(sessions.own_at(1031, Role::ReadOnly), second);
    assert_ne!(sessions.own_at(900, Role::ReadOnly), second, "a clock that was set back");
}
