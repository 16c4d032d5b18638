//! Certificates and keys in the forms that nodes read.

use base64::{Engine, prelude::BASE64_STANDARD};
use keyviz_fanout::http::{Identity, IdentityError, Trust};
use rcgen::KeyPair;

use super::authority::{Authority, Pair};

#[test]
fn pem_files_are_read_as_a_node_reads_them() {
    let Pair { chain, key } = Authority::new("roots").pair(&["localhost"]);
    let forms: [fn(&str) -> String; 6] = [
        |pem| pem.replace('\n', "\r\n"),
        |pem| pem.replace('\n', " \t\n"),
        |pem| format!("Bag Attributes\n    friendlyName: n1\n{}", pem.trim_end()),
        |pem| pem.replacen("-----\n", "-----\nComment: of n1\n\n", 1),
        |pem| format!("-----BEGIN EC PARAMETERS-----\n?\n{pem}"),
        |pem| pem.replace("PRIVATE KEY", "ECDSA PRIVATE KEY"),
    ];
    for (number, form) in forms.iter().enumerate() {
        let (chain, key) = (form(&chain), form(&key));
        assert_eq!(Identity::from_pem(chain.as_bytes(), key.as_bytes()).err(), None, "form {number}");
        assert_eq!(Trust::with_roots(chain.as_bytes()).err(), None, "form {number}");
    }
    let both = format!("{key}{chain}");
    assert!(Identity::from_pem(both.as_bytes(), both.as_bytes()).is_ok());
    assert!(Identity::from_pem(chain.as_bytes(), key.replace("PRIVATE", "RSA PRIVATE").as_bytes()).is_ok());
}

#[test]
fn a_key_without_its_public_half_is_read_if_it_is_that_of_the_certificate() {
    let authority = Authority::new("roots");
    let (pair, other) = (authority.pair(&["localhost"]), authority.pair(&["localhost"]));
    // In PKCS#8 for P-256, the version and the private number are these 37 bytes. Then comes the curve's name.
    let private = &KeyPair::from_pem(&pair.key).unwrap().serialize_der()[31..68];
    let der = [b"\x30\x31", private, b"\xa0\x0a\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07"].concat();
    let key =
        format!("-----BEGIN EC PRIVATE KEY-----\n{}\n-----END EC PRIVATE KEY-----\n", BASE64_STANDARD.encode(der));
    assert_eq!(Identity::from_pem(pair.chain.as_bytes(), key.as_bytes()).err(), None);
    assert!(matches!(Identity::from_pem(other.chain.as_bytes(), key.as_bytes()), Err(IdentityError::Key(_))));
}
