use std::collections::BTreeSet;

use serde_json::Value;

use super::openapi_document;
use crate::{
    api::{ASSET_ROUTE, ROUTES, SIGN_IN_ROUTES, error::ErrorCode},
    config::KEYS,
    findings::AnyKind,
    matrix::Series,
    nodes::{FoundIn, Position, Reason, Role, WarningCode},
    questions::Shape,
    signals::{Measure, SubjectKind},
};

fn parsed() -> Value {
    serde_json::from_str(&openapi_document()).unwrap()
}

fn names(object: &Value) -> BTreeSet<&str> {
    object.as_object().unwrap().keys().map(String::as_str).collect()
}

#[test]
fn the_document_has_every_route_and_no_other() {
    let as_documented = |route| if route == ASSET_ROUTE { "/admin/keyviz/assets/{asset}" } else { route };
    let routes = ROUTES.iter().copied().map(as_documented).chain(SIGN_IN_ROUTES).chain(["/"]);
    assert_eq!(names(&parsed()["paths"]), routes.collect());
}

#[test]
fn the_document_has_every_key_of_the_configuration_and_no_other() {
    let document = parsed();
    let tables = &document["components"]["schemas"]["Effective"]["properties"];
    let documented: BTreeSet<_> = names(tables)
        .into_iter()
        .flat_map(|table| names(&tables[table]["properties"]).into_iter().map(move |key| format!("{table}.{key}")))
        .collect();
    assert_eq!(documented, KEYS.iter().map(|key| key.name.to_owned()).collect());
}

#[test]
fn the_document_has_every_kind_of_finding_and_no_other() {
    let (document, kinds) = (parsed(), BTreeSet::from(AnyKind::ALL.map(AnyKind::as_str)));
    let in_answers = document["components"]["schemas"]["Finding"]["properties"]["kind"]["enum"].as_array().unwrap();
    assert_eq!(in_answers.iter().map(|kind| kind.as_str().unwrap()).collect::<BTreeSet<_>>(), kinds);
    let id = document["paths"]["/admin/api/v1/keyviz/report"]["parameters"][0]["schema"]["pattern"].as_str().unwrap();
    let in_ids = id.strip_prefix("^(").unwrap().split_once(')').unwrap().0;
    assert_eq!(in_ids.split('|').collect::<BTreeSet<_>>(), kinds);
}

#[test]
fn the_document_has_every_word_of_each_enum_and_no_other() {
    let document = parsed();
    let enums = [
        ("ErrorCode", ErrorCode::ALL.map(ErrorCode::as_str).to_vec()),
        ("Reason", Reason::ALL.map(Reason::as_str).to_vec()),
        ("WarningCode", WarningCode::ALL.map(WarningCode::as_str).to_vec()),
        ("Role", Role::ALL.map(Role::as_str).to_vec()),
        ("FoundIn", FoundIn::ALL.map(FoundIn::as_str).to_vec()),
        ("BreakerState", Position::ALL.map(Position::as_str).to_vec()),
        ("Shape", Shape::ALL.map(Shape::as_str).to_vec()),
        ("Measure", Measure::ALL.map(Measure::as_str).to_vec()),
        ("SubjectKind", SubjectKind::ALL.map(SubjectKind::as_str).to_vec()),
        ("Series", Series::ALL.map(Series::as_str).to_vec()),
    ];
    for (name, words) in enums {
        let documented = document["components"]["schemas"][name]["oneOf"].as_array().unwrap();
        assert_eq!(documented.iter().map(|word| word["const"].as_str().unwrap()).collect::<Vec<_>>(), words, "{name}");
    }
}
