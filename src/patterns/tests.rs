//! Applications with many kinds of keys. Each kind must get a row of its own, from the few keys that a node samples.

use std::{collections::BTreeSet, sync::Arc};

use fastrand::Rng;

use super::{Learner, Picture, Sampled, glob::most_specific, rows::Row};
use crate::{elastickv::Kind, matrix::RowMeta};

/// Templates of keys. Each word between `<` and `>` stands for a kind of ids.
const WORKERS: [&str; 12] = [
    "it-<hex>",
    ":1:django.contrib.sessions.cache<token>",
    ":1:template.cache.sidebar.<hex>",
    ":1:throttle_anon_<address>",
    ":1:profile:<name>",
    "spring:session:sessions:<uuid>",
    "spring:session:sessions:expires:<uuid>",
    "customers::<email>",
    "oauth2::<token>",
    "celery-task-meta-<uuid>",
    "cache:user:<number>",
    "cache:order:<number>",
];
const SHOPS: [&str; 20] = [
    "laravel_cache:<hex>",
    "laravel_cache:<hex>:timer",
    "views/products/<number>-<date>/<hex>",
    "rack::attack:<number>:logins/ip:<address>",
    "bull:mail:<number>",
    "bull:mail:<number>:lock",
    "feed:home:<number>",
    "subscribed:timeline:<number>",
    "article/<slug>/comments",
    "i18n:<language>:menu:<number>",
    "activity:logins:<date>",
    "sess:<token>",
    "api:v2:quota:<email>",
    "api:v3:quota:<uuid>",
    "{tenant<number>}.settings",
    "presence|<name>",
    "geo.ip.<address>",
    "wp_options_<hex>",
    "cart#<uuid>#items",
    "idempotency=<uuid>",
];
const WORDS: [&str; 24] = [
    "amber", "anna", "ben", "birch", "carla", "cedar", "dana", "dune", "elif", "ember", "finn", "fjord", "greta",
    "grove", "hugo", "ines", "ivy", "kai", "lake", "milo", "moss", "noah", "omar", "reed",
];

fn key(template: &str, random: &mut Rng) -> String {
    let words = |random: &mut Rng, count, between| {
        (0..count).map(|_| WORDS[random.usize(..24)]).collect::<Vec<_>>().join(between)
    };
    let mut id = |kind: &str| match kind {
        "hex" => format!("{:032x}", random.u128(..)),
        "uuid" => uuid::Uuid::from_u128(random.u128(..)).to_string(),
        "number" => random.u32(1..90_000).to_string(),
        "token" => (0..24).map(|_| random.alphanumeric()).collect(),
        "address" => format!("192.0.2.{}", random.u8(..)),
        "date" => format!("2026-12-{:02}", random.u8(1..29)),
        "language" => ["de", "en", "es", "fr", "ja", "pt"][random.usize(..6)].to_owned(),
        "name" => words(random, 2, ""),
        "slug" => words(random, 3, "-"),
        _ => words(random, 2, ".") + "@example.org",
    };
    template
        .split(['<', '>'])
        .enumerate()
        .map(|(place, part)| if place % 2 == 0 { part.to_owned() } else { id(part) })
        .collect()
}

/// The rows of an answer after 30 windows, in each of which three keys of each template were sampled.
fn rows(templates: &[&str], given: &[String], random: &mut Rng) -> BTreeSet<String> {
    let (mut learner, mut recorded) = (Learner::default(), Vec::<(Arc<RowMeta>, u64)>::new());
    for end in 0..30 {
        let keys: Vec<_> = templates.iter().flat_map(|template| [0; 3].map(|_| key(template, random))).collect();
        let mut sampled: Vec<_> =
            keys.iter().map(|key| Sampled { key: key.as_bytes(), kind: Kind::String, requests: 8 }).collect();
        sampled.push(Sampled { key: b"cache:user:4711", kind: Kind::String, requests: 200 });
        let rows = learner.add_up(end, &sampled, 5, given);
        assert_eq!(rows.iter().map(|(_, requests)| requests).sum::<u64>(), 8 * keys.len() as u64 + 205);
        recorded.extend(rows.into_iter().map(|(meta, requests)| (Arc::new(meta), requests)));
    }
    let picture = Picture::new(&recorded, 30);
    recorded.iter().map(|(meta, _)| picture.row_of(meta).place().text()).collect()
}

#[test]
fn each_kind_of_keys_and_each_hot_key_has_a_row_of_its_own() {
    for (seed, templates) in [(1, &WORKERS[..]), (2, &WORKERS), (1, &SHOPS), (2, &SHOPS), (3, &SHOPS)] {
        let mut random = Rng::with_seed(seed);
        let rows = rows(templates, &[], &mut random);
        assert!(rows.len() <= 30 && rows.contains("cache:user:4711"), "{rows:#?}");
        let mut row_of = |template: &&str| {
            let row = |_| most_specific(rows.iter().map(String::as_str), key(template, &mut random).as_bytes());
            let found: BTreeSet<_> = (0..20).map(row).collect();
            found.first().copied().flatten().filter(|_| found.len() == 1)
        };
        let own: BTreeSet<_> = templates.iter().filter_map(&mut row_of).collect();
        println!("seed {seed}: {} of {}", own.len(), templates.len());
        assert!(own.len() * 10 >= templates.len() * 9, "seed {seed}: only {own:#?} of {rows:#?}");
    }
}

#[test]
fn hot_keys_take_more_than_a_quarter_of_the_rows_only_from_colder_patterns() {
    let names: Vec<_> = (0..24).map(|nth| (format!("kind{nth}:*"), format!("kind0:{nth}"))).collect();
    for (requests, expected) in [(10, 8), (1000, 15)] {
        let rows = names.iter().flat_map(|(pattern, key)| {
            [(Row::Learned(pattern), 100), (Row::Hot { key: key.as_bytes(), pattern: Some("kind0:*") }, requests)]
        });
        let recorded: Vec<_> = rows.map(|(row, requests)| (Arc::new(row.recorded(None)), requests)).collect();
        let picture = Picture::new(&recorded, 30);
        let shown: BTreeSet<_> = recorded.iter().map(|(meta, _)| &picture.row_of(meta).bucket_id).collect();
        assert_eq!((shown.len(), shown.iter().filter(|id| id.starts_with("key:")).count()), (30, expected));
    }
}

#[test]
fn a_given_pattern_takes_its_keys_from_the_learned_ones() {
    let rows = rows(&["cache:user:<number>", "cache:order:<number>"], &["cache:*".to_owned()], &mut Rng::with_seed(1));
    assert_eq!(rows, ["all other keys", "cache:*", "cache:user:4711"].map(str::to_owned).into());
}
