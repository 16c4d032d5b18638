//! What `keyviz-fanout clients` finds in captures.

use std::{fs, net::SocketAddr};

use keyviz_fanout::clients_of_capture;
use serde_json::Value;

use crate::clients_oracle::{ACK, Connection, Packet, pcap, plain_pcap};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
const MD5: &str = "\"0123456789abcdef0123456789abcdef\"";

/// Connections, and their packets so far. Each request takes 10 ms until the next packet.
#[derive(Default)]
pub(crate) struct Traffic {
    connections: Vec<Connection>,
    pub(crate) packets: Vec<Packet>,
    ms: u32,
}

impl Traffic {
    /// With one connection from 10.0.0.5 to 10.0.0.1, which is number 0.
    pub(crate) fn new() -> Self {
        let mut traffic = Self::default();
        traffic.connect("10.0.0.5", "10.0.0.1:6379");
        traffic
    }

    /// The same, but the capture has missed how the connection began.
    fn joined() -> Self {
        Self { packets: Vec::new(), ..Self::new() }
    }

    pub(crate) fn connect(&mut self, client: &str, server: &str) -> usize {
        let port = 40_000 + u16::try_from(self.connections.len()).unwrap();
        let mut connection = Connection::new(SocketAddr::new(client.parse().unwrap(), port), server.parse().unwrap());
        self.packets.extend(connection.handshake(self.ms));
        self.connections.push(connection);
        self.connections.len() - 1
    }

    fn say(&mut self, connection: usize, side: usize, text: impl AsRef<[u8]>) -> &mut Self {
        for piece in text.as_ref().chunks(1400) {
            self.packets.push(self.connections[connection].packet(side, self.ms, ACK, piece));
        }
        self.ms += 10;
        self
    }

    pub(crate) fn call(&mut self, connection: usize, request: impl AsRef<[u8]>, reply: &str) -> &mut Self {
        self.say(connection, 0, request).say(connection, 1, reply)
    }

    fn result(&self, wanted: Option<&str>) -> Value {
        clients_of_capture(&plain_pcap(&self.packets), wanted).unwrap()
    }

    fn rows(&self) -> Vec<String> {
        rows(&self.result(None), &["command", "key", "requests"])
    }
}

/// These fields of each row, sorted as text.
fn rows(result: &Value, fields: &[&str]) -> Vec<String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let line = |row: &Value| fields.iter().map(|field| text(&row[field])).collect::<Vec<_>>().join(" ");
    let mut lines: Vec<_> = result["rows"].as_array().unwrap().iter().map(line).collect();
    lines.sort();
    lines
}

fn arguments(words: &[&[u8]]) -> Vec<u8> {
    let bulk = |word: &&[u8]| [format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat();
    format!("*{}\r\n", words.len()).into_bytes().into_iter().chain(words.iter().flat_map(bulk)).collect()
}

/// Commands with `; ` between them.
pub(crate) fn redis(commands: &str) -> String {
    let one = |command: &str| arguments(&command.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    String::from_utf8(commands.split("; ").flat_map(one).collect()).unwrap()
}

fn post(target: &str, body: &str) -> String {
    format!("POST / HTTP/1.1\r\nX-Amz-Target: {target}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

fn dynamodb(operation: &str, body: &str) -> String {
    post(&format!("DynamoDB_20120810.{operation}"), body)
}

#[test]
fn only_the_key_positions_of_known_commands_are_shown() {
    for (request, expected) in [
        (redis("set page:a.b secret EX 5"), "SET page:a.b"),
        (redis("MSET a secret b secret"), "MSET a"),
        (redis("EVAL secret 2 a b secret"), "EVAL a"),
        (redis("EVAL secret 0 secret"), "EVAL null"),
        (redis("EVALSHA secret 7 secret"), "EVALSHA null"),
        (redis("XREAD COUNT 5 STREAMS a b 0 0"), "XREAD a"),
        (redis("XREADGROUP GROUP streams secret STREAMS a >"), "XREADGROUP a"),
        (redis("PUBLISH news secret"), "PUBLISH news"),
        (redis("AUTH secret"), "AUTH null"),
        (redis("HELLO 2 AUTH secret secret"), "HELLO null"),
        (redis("CONFIG SET requirepass secret"), "CONFIG null"),
        (redis("ACL SETUSER secret"), "ACL null"),
        (redis("json.get secret"), "JSON.GET null"),
        (redis("Secret1 secret"), "unknown null"),
        (redis("secret"), "unknown null"),
        ("get /a\r\n".into(), "GET /a"),
        ("EVAL \"return 1 secret\" 0\r\n".into(), "EVAL null"),
        ("SET 'a b' secret\n".into(), "SET a b"),
    ] {
        assert_eq!(Traffic::new().call(0, &request, ":1\r\n").rows(), [format!("{expected} 1")], "{request}");
    }
}

#[test]
fn operations_of_dynamodb_s3_and_sqs_have_their_names_and_keys() {
    let form = "MessageBody=secret&Action=SendMessage&QueueUrl=http%3A%2F%2Fn1%2F0%2Fmail";
    let form = format!(
        "POST / HTTP/1.1\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n{form}",
        form.len()
    );
    let s3 = |line: &str| format!("{line} HTTP/1.1\r\nAuthorization: AWS4-HMAC-SHA256 secret\r\n\r\n");
    let large = format!(r#"{{"Item":{{"TableName":{{"S":"{}"}}}},"TableName":"orders"}}"#, r#"secret\""#.repeat(9000));
    for (request, expected) in [
        (dynamodb("PutItem", &large), "PutItem dynamodb://orders"),
        (dynamodb("GetItem", r#"{"Key": {"id": {"N": "7"}}, "TableName": "orders"}"#), "GetItem dynamodb://orders/7"),
        (
            dynamodb("GetItem", r#"{"Key":{"a":{"S":"x"},"b":{"S":"y"}},"TableName":"orders"}"#),
            "GetItem dynamodb://orders",
        ),
        (dynamodb("Query", r#"{"IndexName":"by_day","TableName":"orders"}"#), "Query dynamodb://orders#by_day"),
        (dynamodb("BatchGetItem", r#"{"RequestItems":{"orders":{},"users":{}}}"#), "BatchGetItem dynamodb://orders"),
        (
            dynamodb("TransactWriteItems", r#"{"TransactItems":[{"Put":{"TableName":"t"}}]}"#),
            "TransactWriteItems dynamodb://t",
        ),
        (
            post("AmazonSQS.SendMessage", r#"{"MessageBody":"secret","QueueUrl":"http:\/\/n1\/mail"}"#),
            "SendMessage sqs://mail",
        ),
        (form, "SendMessage sqs://mail"),
        ("GET /media/a%20b+c.png?X-Amz-Signature=secret HTTP/1.1\r\n\r\n".into(), "GetObject s3://media/a b+c.png"),
        (s3("PUT http://user:secret@n1/media/a?uploadId=secret"), "UploadPart s3://media/a"),
        (s3("GET /media?list-type=2&prefix=secret"), "ListObjectsV2 s3://media"),
        (s3("GET /media/a%3Fv=secret%26X-Amz-Signature=secret"), "GetObject s3://media/a"),
        (s3("GET /media/a&Signature=secret"), "GetObject s3://media/a"),
        (s3("GET /media/why%3F&how"), "GetObject s3://media/why?&how"),
        ("GET /reset/secret HTTP/1.1\r\n\r\n".into(), "HTTP null"),
        ("GET /reset/secret?Action=Secret HTTP/1.1\r\n\r\n".into(), "HTTP null"),
        (s3("GET /reset/secret?X-Amz-Credential=a%2Fexecute-api%2Faws4_request"), "HTTP null"),
    ] {
        assert_eq!(Traffic::new().call(0, &request, OK).rows(), [format!("{expected} 1")], "{expected}");
    }
}

#[test]
fn interim_early_and_empty_replies_of_http_belong_to_their_requests() {
    let put =
        |name| format!("PUT /b/{name}?X-Amz-Signature= HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n");
    let mut traffic = Traffic::new();
    let head = format!("HTTP/1.1 200 OK\r\nETag: {MD5}\r\nContent-Length: 900\r\n\r\n");
    traffic.call(0, "HEAD /b/head HTTP/1.1\r\n\r\n", &head);
    traffic.call(0, put("taken"), "HTTP/1.1 100 Continue\r\n\r\n").call(0, "abc", OK);
    traffic.call(0, put("refused"), "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n");
    let shown = rows(&traffic.result(None), &["key", "errors", "unanswered"]);
    assert_eq!(shown, ["s3://b/head 0 0", "s3://b/refused 1 0", "s3://b/taken 0 0"]);
}

#[test]
fn replies_give_their_size_time_and_error_to_their_own_commands() {
    let mut traffic = Traffic::new();
    traffic.call(0, redis("GET a; INCR b"), "$3\r\nabc\r\n-ERR\r\n");
    traffic.call(0, redis("MULTI; LRANGE c 0 9; INCR d"), "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    traffic.say(0, 0, redis("EXEC")).say(0, 1, "*2\r\n*1\r\n$1\r\nx\r\n").say(0, 1, "-ERR\r\n");
    traffic.call(0, redis("BZPOPMIN e 5"), "*-1\r\n").say(0, 0, redis("GET f")).say(0, 0, redis("GET g"));
    let fields = ["command", "key", "reply_bytes", "errors", "wait_seconds", "blocked_seconds", "unanswered"];
    let expected = [
        "BZPOPMIN e 5 0 0.0 0.01 0",
        "EXEC null 4 0 0.0 0.0 0",
        "GET a 9 0 0.01 0.0 0",
        "GET f 0 0 0.01 0.0 1",
        "GET g 0 0 0.0 0.0 1",
        "INCR b 6 1 0.01 0.0 0",
        "INCR d 15 1 0.02 0.0 0",
        "LRANGE c 20 0 0.02 0.0 0",
        "MULTI null 5 0 0.0 0.0 0",
    ];
    assert_eq!(rows(&traffic.result(None), &fields), expected);
}

#[test]
fn messages_to_a_subscriber_are_neither_requests_nor_replies() {
    let (mut traffic, message) = (Traffic::joined(), redis("message news secret"));
    traffic.say(0, 1, &message).say(0, 1, redis("GET secret")).call(0, redis("PING"), &format!("{message}+PONG\r\n"));
    traffic.call(0, redis("LRANGE l 0 9"), &message);
    let shown = rows(&traffic.result(None), &["client", "command", "reply_bytes"]);
    assert_eq!(shown, [format!("10.0.0.5 LRANGE {}", message.len()), "10.0.0.5 PING 7".into()]);
}

#[test]
fn what_looks_like_a_request_inside_of_a_value_is_none() {
    let ghost = redis("GET secret");
    // The capture begins with each of these, which are the end of a value.
    for rest in [
        format!("{ghost}\r\n"),
        ghost.repeat(3) + "\r\n",
        ghost.clone(),
        "GET secret\r\n".into(),
        format!("x{ghost}\r\n"),
    ] {
        let mut traffic = Traffic::joined();
        traffic.call(0, &rest, "+OK\r\n").call(0, redis("GET real"), "$-1\r\n");
        assert_eq!(traffic.rows(), ["GET real 1"], "{rest}");
        assert_eq!(traffic.result(None)["unread"]["unrecognized_bytes"], rest.len());
    }
    let mut traffic = Traffic::new();
    traffic.call(0, arguments(&[b"SET", b"real", ghost.repeat(500).as_bytes()]), "+OK\r\n");
    traffic.packets.remove(4);
    assert_eq!(traffic.rows(), ["SET real 1"]);
}

#[test]
fn http_that_cannot_be_read_is_no_redis_command() {
    let long = format!("GET /b/a?secret={} HTTP/1.1", "s".repeat(40_000));
    let lines =
        ["GET /b/a?secret HTTP/2", "GET /b/a?secret http/1.1", "GET /b/a?secret\tHTTP/1.1", "GET /b/a?secret", &long];
    for (line, reply) in lines.iter().flat_map(|line| [OK, "-ERR\r\n", ""].map(|reply| (line, reply))) {
        for mut traffic in [Traffic::new(), Traffic::joined()] {
            let rows = traffic.call(0, format!("{line}\r\n\r\n"), reply).rows();
            assert!(!rows.concat().contains("secret"), "{line:.40} {reply}: {rows:?}");
        }
    }
    let mut traffic = Traffic::new();
    traffic.call(0, redis("GET a"), ":1\r\n").call(0, "GET /b/a?secret HTTP/1.1\r\n\r\n", ":1\r\n");
    assert_eq!(traffic.rows(), ["GET a 1"]);
    let signed = format!("GET /b/a?X-Amz-Signature={} HTTP/1.1\r\n\r\n", "s".repeat(20_000));
    assert_eq!(Traffic::new().call(0, signed, OK).rows(), ["GetObject s3://b/a 1"]);
}

#[test]
fn an_inline_command_has_a_key_only_if_redis_has_accepted_it() {
    for reply in ["-ERR unbalanced quotes\r\n", "STORED\r\n", ""] {
        assert_eq!(Traffic::new().call(0, "set \"a secret\r\n", reply).rows(), ["SET null 1"], "{reply}");
    }
    let mut traffic = Traffic::new();
    traffic.call(0, "get a\r\n", ":1\r\n").call(0, "get secret\r\n", "END\r\n").call(0, "get b\r\n", ":1\r\n");
    traffic.packets.remove(5);
    assert_eq!(traffic.rows(), ["GET a 1", "GET b 1", "GET null 1"]);
}

#[test]
fn a_reply_in_another_protocol_shows_that_the_requests_were_inside_of_a_value() {
    let (of_redis, of_http) = (redis("SET secret 1"), dynamodb("Scan", r#"{"TableName":"secret"}"#));
    for (rest, reply) in [(&of_redis, OK), (&of_redis, "\0\0\0\u{7}"), (&of_http, "+OK\r\n")] {
        assert_eq!(Traffic::joined().call(0, rest, reply).rows(), [""; 0], "{rest}");
    }
    let mut traffic = Traffic::joined();
    assert_eq!(traffic.call(0, of_http, "+OK\r\n").call(0, redis("GET real"), ":1\r\n").rows(), ["GET real 1"]);
    // The capture begins inside of a reply to a client that does not wait for it.
    let mut traffic = Traffic::joined();
    traffic.call(0, redis("GET a"), "the rest of a value\r\n:1\r\n").call(0, redis("GET a"), ":1\r\n");
    assert_eq!(traffic.rows(), ["GET a 2"]);
}

#[test]
fn plain_text_inside_of_a_value_is_no_command() {
    let list = redis("PING");
    for rest in ["set secret b\r\n".into(), "del secret\nset secret b\r\n".into(), format!("{list}set secret b\r\n")] {
        for reply in ["+OK\r\n", ":1\r\n:1\r\n", ""] {
            assert_eq!(Traffic::joined().call(0, &rest, reply).rows(), [""; 0], "{rest} {reply}");
        }
        let mut traffic = Traffic::joined();
        traffic.call(0, &rest, "+OK\r\n").call(0, redis("GET real"), ":1\r\n").call(0, redis("INCR last"), "-ERR\r\n");
        let shown = rows(&traffic.result(None), &["key", "errors"]);
        assert!(shown.contains(&"last 1".into()) && !shown.concat().contains("secret"), "{rest}: {shown:?}");
    }
    // The first reply shows where the commands of such a client begin.
    let mut traffic = Traffic::joined();
    for _ in 0..3 {
        traffic.call(0, "get a\r\n", ":1\r\n");
    }
    assert_eq!(traffic.rows(), ["GET a 2"]);
}

#[test]
fn a_list_in_a_reply_is_no_request_if_the_ports_do_not_tell_who_the_server_is() {
    let mut traffic = Traffic::default();
    traffic.connect("10.0.0.5", "10.0.0.1:49000");
    traffic.packets.clear();
    traffic.say(0, 1, redis("type secret")).call(0, redis("HGETALL user"), &redis("type secret"));
    assert_eq!(traffic.rows(), [""; 0]);
}

#[test]
fn the_path_of_an_unsigned_request_is_shown_only_if_its_server_is_s3() {
    let reply = |head: &str| format!("HTTP/1.1 {head}\r\nContent-Length: 0\r\n\r\n");
    let of_web_servers = [
        "200 OK\r\nETag: \"5f3a-2c\"".into(),
        format!("200 OK\r\nETag: W/{MD5}"),
        format!("200 OK\r\nETag: {MD5}\r\nServer: web"),
        "204 No Content".into(),
        "404 Not Found\r\nContent-Type: application/xml".into(),
    ];
    for head in of_web_servers {
        assert_eq!(Traffic::new().call(0, "GET /reset/secret HTTP/1.1\r\n\r\n", &reply(&head)).rows(), ["HTTP null 1"]);
    }
    for head in [format!("200 OK\r\nETag: {MD5}"), "200 OK\r\nx-amz-request-id: 1".into()] {
        let mut traffic = Traffic::new();
        let web = traffic.connect("10.0.0.5", "10.0.0.1:80");
        traffic.call(0, "GET /b/a HTTP/1.1\r\n\r\n", &reply(&head));
        traffic.call(0, "DELETE /b/a HTTP/1.1\r\n\r\n", &reply("204 No Content"));
        traffic.call(web, "DELETE /token/secret HTTP/1.1\r\n\r\n", &reply("204 No Content"));
        assert_eq!(traffic.rows(), ["DeleteObject s3://b/a 1", "GetObject s3://b/a 1", "HTTP null 1"]);
    }
}

fn ten_calls(mut traffic: Traffic) -> Traffic {
    let value = "v".repeat(3000);
    for _ in 0..5 {
        traffic.call(0, redis(&format!("SET k {value} EX 5")), "+OK\r\n").call(
            0,
            redis("GET k"),
            &format!("$3000\r\n{value}\r\n"),
        );
    }
    traffic
}

#[test]
fn a_lost_packet_costs_at_most_its_own_request_and_is_reported() {
    let whole = ten_calls(Traffic::new()).packets;
    for lost in 2..whole.len() - 8 {
        let packets = [&whole[..lost], &whole[lost + 1..]].concat();
        let result = clients_of_capture(&plain_pcap(&packets), None).unwrap();
        // Of each eight packets, the first and the fifth have a command.
        assert_eq!(result["requests"], if lost % 4 == 2 { 9 } else { 10 }, "{lost}: {result}");
        assert_eq!(result["unread"]["missing_bytes"], whole[lost].bytes.len() - 40, "{lost}");
    }
}

#[test]
fn the_way_of_capturing_does_not_change_the_counts() {
    let counts = |file: &[u8]| {
        rows(&clients_of_capture(file, None).unwrap(), &["command", "requests", "request_bytes", "reply_bytes"])
    };
    let packets = ten_calls(Traffic::joined()).packets;
    let expected = counts(&plain_pcap(&packets));
    assert_eq!(expected, ["GET 5 100 15045", "SET 5 15220 25"]);
    let with_type_at =
        |length, at: usize| (0..length).map(|index| if index == at { 8 } else { 0 }).collect::<Vec<u8>>();
    let vlan = [&[0; 12][..], &[0x81, 0, 0, 7, 8, 0]].concat();
    for (link, header) in
        [(1, with_type_at(14, 12)), (1, vlan), (113, with_type_at(16, 14)), (276, with_type_at(20, 0))]
    {
        assert_eq!(counts(&pcap(&packets, link, &header, usize::MAX)), expected, "link type {link}");
    }
    assert_eq!(counts(&pcap(&packets, 101, b"", 400)), expected, "a short snap length");
    let twice: Vec<_> = packets.iter().flat_map(|packet| [packet.clone(), packet.clone()]).collect();
    assert_eq!(counts(&plain_pcap(&twice)), expected, "a bridge");
    let mut offloaded = packets.clone();
    for packet in &mut offloaded {
        packet.bytes[2..4].fill(0);
    }
    assert_eq!(counts(&plain_pcap(&offloaded)), expected, "no IP length");
    let one_way: Vec<_> = packets.into_iter().filter(|packet| packet.bytes[15] == 5).collect();
    assert_eq!(counts(&plain_pcap(&one_way)), ["GET 5 100 0", "SET 5 15220 0"]);
}

#[test]
fn ipv6_and_pcapng_are_read() {
    let mut traffic = Traffic::default();
    traffic.connect("fd00::5", "[fd00::1]:6379");
    assert_eq!(rows(&traffic.call(0, redis("GET a"), ":1\r\n").result(None), &["client", "key"]), ["fd00::5 a"]);
    let read = |name| clients_of_capture(&fs::read(format!(".fuzz/seeds/clients/{name}")).unwrap(), None).unwrap();
    let (old, new) = (read("ethernet.pcap"), read("three_dropped.pcapng"));
    assert_eq!(
        (&new["rows"], &new["requests"], &new["unread"]["dropped_packets"]),
        (&old["rows"], &10.into(), &3.into())
    );
}

#[test]
fn a_request_that_a_follower_passes_on_counts_once() {
    let scan = dynamodb("Scan", r#"{"TableName":"t"}"#);
    let marked = scan.replacen("\r\n", "\r\nX-Forwarded-For: 192.0.2.1, 10.0.0.5\r\n", 1);
    let mut both = Traffic::new();
    let passed_on = both.connect("10.0.0.1", "10.0.0.2:6379");
    let (http, http_passed_on) = (both.connect("10.0.0.5", "10.0.0.1:8000"), both.connect("10.0.0.1", "10.0.0.2:8000"));
    let direct = both.connect("10.0.0.6", "10.0.0.2:6379");
    both.say(0, 0, redis("GET a"))
        .call(direct, redis("GET a"), ":1\r\n")
        .call(passed_on, redis("GET a"), ":1\r\n")
        .say(0, 1, ":1\r\n");
    both.say(http, 0, &scan).call(http_passed_on, &marked, OK).say(http, 1, OK);
    let shown = |traffic: &Traffic| rows(&traffic.result(None), &["client", "command", "requests", "via", "node"]);
    assert_eq!(shown(&both), ["10.0.0.5 GET 1 null null", "10.0.0.5 Scan 1 null null", "10.0.0.6 GET 1 null null"]);

    both.packets.retain(|packet| packet.bytes[15] == 2 || packet.bytes[19] == 2);
    let on_the_leader = ["10.0.0.1 GET 1 null 10.0.0.1", "10.0.0.5 Scan 1 10.0.0.1 null", "10.0.0.6 GET 1 null null"];
    assert_eq!(shown(&both), on_the_leader);
}

#[test]
fn rare_keys_become_patterns_and_those_with_much_of_anything_keep_their_rows() {
    let mut traffic = Traffic::new();
    for number in 0..200 {
        traffic.call(0, redis(&format!("GET user:{number}")), ":1\r\n");
    }
    for key in [&b"user:7"[..], b"\xff\x01", b"\xff\x02"].repeat(20) {
        traffic.call(0, arguments(&[b"GET", key]), ":1\r\n");
    }
    traffic.call(0, redis("GET user:900"), &format!("$900\r\n{}\r\n", "v".repeat(900))).call(
        0,
        redis("DEL user:3"),
        ":1\r\n",
    );
    let expected =
        ["DEL user:3 1", "GET 0xff01 20", "GET 0xff02 20", "GET user:* 199", "GET user:7 21", "GET user:900 1"];
    assert_eq!(traffic.rows(), expected);
}

#[test]
fn one_hot_key_comes_before_a_somewhat_busier_pattern() {
    let mut traffic = Traffic::new();
    for number in 0..100 {
        traffic.call(0, redis(&if number < 30 { "GET hot".into() } else { format!("GET user:{number}") }), ":1\r\n");
    }
    assert_eq!(traffic.result(None)["rows"][0]["key"], "hot");
}

#[test]
fn more_keys_than_memory_holds_still_add_up_and_the_hot_one_is_exact() {
    let (mut traffic, long) = (Traffic::new(), "7".repeat(4000));
    for number in 0..4500 {
        traffic.call(0, redis(&format!("GET blob:{number}{long}; GET hot")), ":1\r\n:1\r\n");
    }
    assert_eq!(traffic.rows(), ["GET blob:* 4500", "GET hot 4500"]);
}

#[test]
fn the_argument_takes_all_that_findings_name() {
    let mut traffic = Traffic::new();
    traffic.call(0, redis("MGET first user:42"), ":1\r\n").call(0, arguments(&[b"GET", b"\xff\0"]), ":1\r\n");
    traffic.call(0, arguments(&[b"DEL", b"\xac\xed\0\x05t\0\x06cart:7"]), ":1\r\n");
    let http = traffic.connect("10.0.0.5", "10.0.0.1:8000");
    for customer in ["c42", "c43"] {
        let item =
            format!(r#"{{"TableName":"orders","Item":{{"note":{{"S":"secret"}},"customer":{{"S":"{customer}"}}}}}}"#);
        traffic.call(http, dynamodb("PutItem", &item), OK);
    }
    traffic.call(http, "GET /media/a.png?X-Amz-Signature= HTTP/1.1\r\n\r\n", OK);
    traffic.call(http, post("AmazonSQS.SendMessage", r#"{"QueueUrl":"http://n1/mail"}"#), OK);
    for (names, expected) in [
        (&["user:42", "user:42 (hash)", "user:*", "keys that begin with user:"][..], "user:42 1"),
        (&["0xff00"], "0xff00 1"),
        (&["cart:7", "cart:*"], "cart:7 1"),
        (
            &["dynamodb://orders", "dynamodb://orders/*", "table orders", "orders", "DynamoDB tables"],
            "dynamodb://orders 2",
        ),
        (&["dynamodb://orders/c42", "table orders, key c42"], "dynamodb://orders/c42 1"),
        (&["dynamodb://orders/*e*"], "dynamodb://orders/*e* 2"),
        (&["index by_customer of table orders, key c42"], "dynamodb://orders#by_customer/c42 1"),
        (&["s3://media", "s3://media/*", "s3://media/a.png", "S3 bucket media"], "s3://media/a.png 1"),
        (&["sqs://mail", "queue mail"], "sqs://mail 1"),
        (&["user:4", "s3://med", "dynamodb://order", "dynamodb://orders/c4"], ""),
    ] {
        for name in names {
            assert_eq!(rows(&traffic.result(Some(name)), &["key", "requests"]).concat(), expected, "{name}");
        }
    }
}
