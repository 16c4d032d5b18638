//! Names the operation and the key of a request to DynamoDB, S3 or SQS. Nothing else of its query, headers or body is kept.

use std::{borrow::Cow, mem};

use base64::{Engine, prelude::BASE64_STANDARD};
use httparse::Header;
use memchr::memmem::find;
use percent_encoding::percent_decode_str;

use super::{
    call::{Expects, Protocol, Request, UNKNOWN},
    fields::{Fields, Form, Json, Path},
    scan::header,
    wanted::{DYNAMODB, S3, SQS, Wanted},
};

/// The command of other requests, such as health checks. Their paths can have tokens, so they get no key.
pub(super) const OTHER_HTTP: &str = "HTTP";

/// Any web application can have a field `Action`, so only these make a request one to SQS.
const SQS_ACTIONS: &str = "AddPermission CancelMessageMoveTask ChangeMessageVisibility ChangeMessageVisibilityBatch CreateQueue \
    DeleteMessage DeleteMessageBatch DeleteQueue GetQueueAttributes GetQueueUrl ListDeadLetterSourceQueues ListMessageMoveTasks \
    ListQueueTags ListQueues PurgeQueue ReceiveMessage RemovePermission SendMessage SendMessageBatch SetQueueAttributes \
    StartMessageMoveTask TagQueue UntagQueue";

/// A request whose head has been read.
#[derive(Debug)]
pub(super) struct Operation {
    found: Found,
    body: Body,
}

#[derive(Debug)]
enum Body {
    Ignored,
    Json(Json),
    Form(Form),
}

#[derive(Debug, Default)]
struct Found {
    request: Request,
    service: Service,
    /// The table or the queue.
    container: Option<Vec<u8>>,
    index: Option<Vec<u8>>,
    /// How many attributes the field `Key` has, and the value of the last one.
    key: (u32, Option<Vec<u8>>),
    /// Whether an attribute has the value that the user asks for.
    has_wanted_value: bool,
    /// Whether `WaitTimeSeconds` is 0. Without that field, the queue's own setting counts.
    is_short_poll: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Service {
    #[default]
    S3,
    DynamoDb,
    Sqs,
}

impl Operation {
    pub(super) fn new(method: &str, target: &str, headers: &[Header<'_>], wanted: Option<&Wanted>) -> Self {
        let (path, query) = path_and_query(target);
        let mut found = Found::default();
        found.request.protocol = Protocol::Aws;
        let forwarded_for =
            header(headers, "x-forwarded-for").and_then(|list| str::from_utf8(list).ok()?.rsplit(',').next());
        found.request.forwarded_for = forwarded_for.and_then(|address| address.trim().parse().ok());
        found.request.expects = if method == "HEAD" { Expects::HeadOnly } else { Expects::Reply };
        let is_form = header(headers, "content-type").is_some_and(|kind| kind.starts_with(b"application/x-www-form"));
        let s3 = s3_operation(method, path, query, headers);
        let body = if let Some(target) = header(headers, "x-amz-target") {
            found.name_by_target(target)
        } else if has_field(query, "Action") || is_form && method == "POST" && s3.is_none() {
            // The older protocol of SQS. The queue is in the path, unless a field names it.
            (found.service, found.request.command) = (Service::Sqs, OTHER_HTTP.into());
            found.container = queue(path.as_bytes());
            let (mut form, mut fields) = (Form::default(), Reader { found: &mut found, wanted });
            form.read(query.as_bytes(), &mut fields);
            form.end_field(&mut fields);
            Body::Form(form)
        } else {
            found.request.command = s3.unwrap_or(OTHER_HTTP).into();
            found.request.protocol =
                if is_signed_for_s3(query, headers) { Protocol::SignedS3 } else { Protocol::PlainHttp };
            let name = object_name(path);
            if s3.is_some() && !name.is_empty() {
                found.request.offer_key(&[S3.as_bytes(), &name].concat(), wanted);
            }
            Body::Ignored
        };
        Self { found, body }
    }

    pub(super) fn memory(&self) -> usize {
        let Found { request, container, index, key: (_, key), .. } = &self.found;
        let body = match &self.body {
            Body::Ignored => 0,
            Body::Json(json) => json.memory(),
            Body::Form(form) => form.memory(),
        };
        size_of::<Self>()
            + body
            + request.memory()
            + [container, index, key].into_iter().flatten().map(Vec::len).sum::<usize>()
    }

    pub(super) fn read_body(&mut self, part: &[u8], wanted: Option<&Wanted>) {
        let mut fields = Reader { found: &mut self.found, wanted };
        match &mut self.body {
            Body::Ignored => {}
            Body::Json(json) => json.read(part, &mut fields),
            Body::Form(form) => form.read(part, &mut fields),
        }
    }

    /// After a gap, a value could be taken for a name. And `Key` may have had another attribute.
    pub(super) fn ignore_rest(&mut self) {
        self.body = Body::Ignored;
        self.found.key = (0, None);
    }

    pub(super) fn into_request(mut self, bytes: u64, wanted: Option<&Wanted>) -> Request {
        if let Body::Form(form) = &mut self.body {
            form.end_field(&mut Reader { found: &mut self.found, wanted });
        }
        let key = self.found.take_key(wanted);
        let mut request = Request { bytes, ..self.found.request };
        request.blocks = request.command == "ReceiveMessage" && !self.found.is_short_poll;
        if let Some(key) = key {
            request.offer_key(&key, wanted);
        }
        request
    }
}

impl Found {
    /// `target` is such as `DynamoDB_20120810.GetItem`.
    fn name_by_target(&mut self, target: &[u8]) -> Body {
        let (service, name) = target.split_at(memchr::memchr(b'.', target).map_or(0, |dot| dot + 1));
        self.service = match service {
            b"AmazonSQS." => Service::Sqs,
            _ if service.starts_with(b"DynamoDB") => Service::DynamoDb,
            _ => {
                self.request.command = OTHER_HTTP.into();
                return Body::Ignored;
            }
        };
        self.request.command = operation_name(name);
        Body::Json(Json::default())
    }

    fn take_key(&mut self, wanted: Option<&Wanted>) -> Option<Vec<u8>> {
        let name = self.container.take().filter(|_| self.request.command != OTHER_HTTP)?;
        if self.service == Service::Sqs {
            return Some([SQS.as_bytes(), &name].concat());
        }
        let mut key = [DYNAMODB.as_bytes(), &name].concat();
        match (mem::take(&mut self.key), wanted.filter(|wanted| self.has_wanted_value && wanted.has_table(&name))) {
            // With two attributes, nothing says which one is the partition key.
            ((1, Some(value)), _) => key.extend(b"/".iter().chain(&value)),
            (_, Some(wanted)) => key = wanted.key().to_vec(),
            _ => key.extend(self.index.iter().flat_map(|index| b"#".iter().chain(index))),
        }
        Some(key)
    }
}

struct Reader<'a> {
    found: &'a mut Found,
    wanted: Option<&'a Wanted>,
}

/// What a field tells.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Field {
    Action,
    Queue,
    WaitTime,
    Table,
    Index,
    /// The value of an attribute of `Key`.
    Key,
    /// The value of an attribute that may be a key. It is only compared with what the user asks for.
    Attribute,
}

impl Reader<'_> {
    fn field(&self, path: &Path) -> Option<Field> {
        let names: smallvec::SmallVec<[&[u8]; 6]> = path.iter().map(Vec::as_slice).collect();
        Some(match (self.found.service, &names[..]) {
            (Service::Sqs, [b"Action"]) => Field::Action,
            (Service::Sqs, [b"QueueUrl" | b"QueueName"]) => Field::Queue,
            (Service::Sqs, [b"WaitTimeSeconds"]) => Field::WaitTime,
            (Service::DynamoDb, [b"TableName"] | [b"TransactItems", _, b"TableName"]) => Field::Table,
            (Service::DynamoDb, [b"IndexName"]) => Field::Index,
            (Service::DynamoDb, [b"Key", _, b"S" | b"N" | b"B"]) => Field::Key,
            (
                Service::DynamoDb,
                [.., b"Item" | b"Key" | b"Keys" | b"ExpressionAttributeValues", _, b"S" | b"N" | b"B"],
            ) if self.wanted.is_some_and(Wanted::is_item) => Field::Attribute,
            _ => return None,
        })
    }

    /// A batch counts for its first table, or for the wanted one.
    fn offer_table(&mut self, text: &[u8]) {
        // A table can also be named by its ARN, which ends with `table/NAME`.
        let name = text.rsplit(|byte| *byte == b'/').next().and_then(plain_name);
        let is_wanted = |name: &Vec<u8>| self.wanted.is_some_and(|wanted| wanted.has_table(name));
        if self.found.container.as_ref().is_none_or(|old| !is_wanted(old) && name.as_ref().is_some_and(is_wanted)) {
            self.found.container = name;
        }
    }
}

impl Fields for Reader<'_> {
    fn wants(&self, path: &Path) -> bool {
        self.field(path).is_some()
    }

    fn text(&mut self, path: &Path, text: &[u8]) {
        match self.field(path) {
            Some(Field::Action) => {
                let action = SQS_ACTIONS.split(' ').find(|action| action.as_bytes() == text);
                self.found.request.command = action.unwrap_or(OTHER_HTTP).into();
            }
            Some(Field::Queue) => self.found.container = queue(text),
            Some(Field::WaitTime) => self.found.is_short_poll = text == b"0",
            Some(Field::Table) => self.offer_table(text),
            Some(Field::Index) => self.found.index = plain_name(text),
            Some(field @ (Field::Key | Field::Attribute)) => {
                let is_binary = path.last().is_some_and(|kind| kind == b"B");
                let value = if is_binary { BASE64_STANDARD.decode(text).unwrap_or_default() } else { text.to_vec() };
                self.found.has_wanted_value |= self.wanted.is_some_and(|wanted| wanted.has_item(&value));
                if field == Field::Key {
                    self.found.key.1 = Some(value);
                }
            }
            None => {}
        }
    }

    fn name(&mut self, path: &Path) {
        match path {
            [field, table] if field == b"RequestItems" && self.found.service == Service::DynamoDb => {
                self.offer_table(table);
            }
            [field, _] if field == b"Key" => self.found.key.0 = self.found.key.0.saturating_add(1),
            _ => {}
        }
    }
}

/// The path without the slash at its start, and the query. A request to a proxy also has a host, and perhaps a password.
fn path_and_query(target: &str) -> (&str, &str) {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let after_host = || path.split_once("://")?.1.split_once('/').map(|(_, path)| path);
    (path.strip_prefix('/').or_else(after_host).unwrap_or_default(), query)
}

fn has_field(query: &str, name: &str) -> bool {
    query.split('&').any(|field| field.split('=').next() == Some(name))
}

/// A signature of version 4 names its service. Other services have any paths.
fn is_signed_for_s3(query: &str, headers: &[Header<'_>]) -> bool {
    let (authorization, decoded) = (header(headers, "authorization"), Cow::from(percent_decode_str(query)));
    let has = |part: &[u8]| [authorization.unwrap_or_default(), &decoded].iter().any(|text| find(text, part).is_some());
    let is_signed = authorization.is_some_and(|value| value.starts_with(b"AWS"))
        || header(headers, "x-amz-content-sha256").is_some()
        || ["X-Amz-Signature", "AWSAccessKeyId"].iter().any(|name| has_field(query, name));
    is_signed && (has(b"/s3/aws4_request") || !has(b"/aws4_request"))
}

/// A client that encodes a signed URL once more, or joins its parts wrongly, has the signature in the path. That is cut off.
fn object_name(path: &str) -> Vec<u8> {
    let mut name: Vec<u8> = percent_decode_str(path).collect();
    let begins_signature = |at: &usize| {
        let rest = &name[at + 1..];
        ["X-Amz-", "AWSAccessKeyId=", "Signature="].iter().any(|field| rest.starts_with(field.as_bytes()))
    };
    let end = memchr::memchr2_iter(b'?', b'&', &name).find(begins_signature).unwrap_or(name.len());
    name.truncate(memchr::memchr(b'?', &name[..end]).filter(|_| end < name.len()).unwrap_or(end));
    name
}

/// The name in S3's API. elastickv has the bucket in the path, never in the host name.
fn s3_operation(method: &str, path: &str, query: &str, headers: &[Header<'_>]) -> Option<&'static str> {
    let has = |name| has_field(query, name);
    let (is_object, is_copy) =
        (path.trim_end_matches('/').contains('/'), header(headers, "x-amz-copy-source").is_some());
    Some(match (method, is_object) {
        ("GET", _) if path.is_empty() => "ListBuckets",
        _ if path.is_empty() => return None,
        ("GET", true) if has("uploadId") => "ListParts",
        ("GET", true) if has("acl") => "GetObjectAcl",
        ("GET", true) if has("tagging") => "GetObjectTagging",
        ("GET", true) => "GetObject",
        ("HEAD", true) => "HeadObject",
        ("PUT", true) if has("uploadId") && is_copy => "UploadPartCopy",
        ("PUT", true) if has("uploadId") => "UploadPart",
        ("PUT", true) if has("acl") => "PutObjectAcl",
        ("PUT", true) if has("tagging") => "PutObjectTagging",
        ("PUT", true) if is_copy => "CopyObject",
        ("PUT", true) => "PutObject",
        ("POST", true) if has("uploads") => "CreateMultipartUpload",
        ("POST", true) if has("uploadId") => "CompleteMultipartUpload",
        ("DELETE", true) if has("uploadId") => "AbortMultipartUpload",
        ("DELETE", true) if has("tagging") => "DeleteObjectTagging",
        ("DELETE", true) => "DeleteObject",
        ("GET", false) if has("uploads") => "ListMultipartUploads",
        ("GET", false) if has("acl") => "GetBucketAcl",
        ("GET", false) if has("location") => "GetBucketLocation",
        ("GET", false) if has("list-type") => "ListObjectsV2",
        ("GET", false) => "ListObjects",
        ("HEAD", false) => "HeadBucket",
        ("PUT", false) if has("acl") => "PutBucketAcl",
        ("PUT", false) => "CreateBucket",
        ("POST", false) if has("delete") => "DeleteObjects",
        ("DELETE", false) => "DeleteBucket",
        _ => return None,
    })
}

fn operation_name(name: &[u8]) -> Cow<'static, str> {
    /// `DescribeKinesisStreamingDestination` has 35 letters.
    const LONGEST: usize = 40;
    let is_name = name.len() <= LONGEST && name.first().is_some_and(u8::is_ascii_uppercase);
    let name = str::from_utf8(name).ok().filter(|name| is_name && name.bytes().all(|byte| byte.is_ascii_alphabetic()));
    name.map_or(UNKNOWN.into(), |name| name.to_owned().into())
}

/// The name of a queue, also from its URL.
fn queue(url: &[u8]) -> Option<Vec<u8>> {
    let path = url.split(|byte| b"?#".contains(byte)).next()?;
    path.rsplit(|byte| *byte == b'/').find(|part| !part.is_empty()).and_then(plain_name)
}

/// `None` if tables, indexes and queues can't have this name.
fn plain_name(name: &[u8]) -> Option<Vec<u8>> {
    let is_plain = name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(byte));
    (is_plain && (1..=255).contains(&name.len())).then(|| name.to_vec())
}
