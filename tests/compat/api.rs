//! Nothing was removed from the gRPC API, the HTTP API, the metrics or the shipped rules.
//!
//! Descriptors and OpenAPI documents are flattened into sets of lines, so a removal or a change is a set difference.

use crate::release::Release;
use crate::upgrade::api_token;
use prost::Message;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};
use quorate_common::catalog::CATALOG;
use quorate_proto::v1;
use quorate_proto::v1::rule_service_client::RuleServiceClient;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::get;
use quorate_tests::programs;
use serde_json::{Value, json};
use std::collections::BTreeSet;

type Items = BTreeSet<String>;

/// OpenAPI keywords that may change: prose, and constraints, which can be relaxed.
const UNPINNED: &[&str] =
    &["description", "example", "examples", "info", "maximum", "minimum", "required", "summary", "tags"];

fn removed(old: &Items, new: &Items) -> Vec<String> {
    assert!(!old.is_empty(), "the fixture lists nothing");
    old.difference(new).cloned().collect()
}

fn lines(release: &Release, name: &str) -> Items {
    release.text(name).lines().map(str::to_owned).collect()
}

fn protobuf_items(set: &FileDescriptorSet) -> Items {
    let mut items = Items::new();
    for file in set.file.iter().filter(|file| file.package().starts_with("quorate.")) {
        let package = file.package();
        for service in &file.service {
            items.extend(service.method.iter().map(|method| {
                let stream = |is_stream| if is_stream { "stream " } else { "" };
                let input = format!("{}{}", stream(method.client_streaming()), method.input_type());
                let output = format!("{}{}", stream(method.server_streaming()), method.output_type());
                format!("rpc {package}.{}/{}({input}) returns ({output})", service.name(), method.name())
            }));
        }
        type_items(package, &file.message_type, &file.enum_type, &mut items);
    }
    items
}

fn type_items(scope: &str, messages: &[DescriptorProto], enums: &[EnumDescriptorProto], items: &mut Items) {
    for one in enums {
        let name = format!("{scope}.{}", one.name());
        items.extend(
            one.value.iter().map(|value| format!("enum {name}.{} = {}", value.name(), value.number())),
        );
    }
    for message in messages {
        let name = format!("{scope}.{}", message.name());
        items.insert(format!("message {name}"));
        items.extend(message.field.iter().map(|field| {
            let oneof = field.oneof_index.map(|at| message.oneof_decl[usize::try_from(at).unwrap()].name());
            let kind = format!("{:?} {:?} {}", field.label(), field.r#type(), field.type_name());
            format!("field {name}.{} = {}: {kind}, oneof {oneof:?}", field.name(), field.number())
        }));
        type_items(&name, &message.nested_type, &message.enum_type, items);
    }
}

fn openapi_items(document: &Value) -> Items {
    fn walk(value: &Value, path: &str, items: &mut Items) {
        match value {
            Value::Object(fields) => {
                // A property may have the name of a keyword.
                let is_pinned = |key: &str| path.ends_with(" properties") || !UNPINNED.contains(&key);
                for (key, field) in fields.iter().filter(|(key, _)| is_pinned(key)) {
                    let path = format!("{path} {key}");
                    walk(field, &path, items);
                    items.insert(path);
                }
            }
            // Order is irrelevant. Parameters are identified by name.
            Value::Array(elements) => {
                for element in elements {
                    let name = element["name"].as_str().map(|name| format!(" {name}")).unwrap_or_default();
                    walk(element, &format!("{path}{name}"), items);
                }
            }
            scalar => drop(items.insert(format!("{path} = {scalar}"))),
        }
    }
    let mut items = Items::new();
    walk(document, "openapi:", &mut items);
    items
}

/// OpenAPI forbids duplicate operation IDs, so these may be corrected. Unique ones stay pinned.
fn without_duplicate_operation_ids(items: &Items) -> Items {
    let id = |item: &String| item.split_once(" operationId = ").map(|(_, id)| id.to_owned());
    let ids: Vec<String> = items.iter().filter_map(id).collect();
    let is_duplicate = |own: String| ids.iter().filter(|other| **other == own).count() > 1;
    items.iter().filter(|item| !id(item).is_some_and(is_duplicate)).cloned().collect()
}

fn descriptors(release: &Release) -> FileDescriptorSet {
    FileDescriptorSet::decode(&*std::fs::read(release.path("descriptors.pb")).unwrap()).unwrap()
}

#[test]
fn grpc_methods_fields_and_enum_values_are_kept() {
    let current = protobuf_items(&FileDescriptorSet::decode(quorate_proto::DESCRIPTORS).unwrap());
    for release in Release::all() {
        release.assert_kept(&removed(&protobuf_items(&descriptors(&release)), &current));
    }
}

#[tokio::test]
async fn http_routes_parameters_and_schemas_are_kept() {
    let cluster = Cluster::start(programs!()).await;
    let token = api_token(&cluster, v1::Role::Viewer).await;
    let document = get(&cluster.ports.http, "/api/openapi.json", &token).await.json();
    for release in Release::all() {
        let old = serde_json::from_str(&release.text("openapi.json")).unwrap();
        let old = without_duplicate_operation_ids(&openapi_items(&old));
        release.assert_kept(&removed(&old, &openapi_items(&document)));
    }
}

#[test]
fn metric_names_are_kept() {
    let current = CATALOG.iter().map(|metric| metric.name.to_owned()).collect();
    for release in Release::all() {
        release.assert_kept(&removed(&lines(&release, "metrics.txt"), &current));
    }
}

#[tokio::test]
async fn shipped_rule_names_are_kept() {
    let cluster = Cluster::start(programs!()).await;
    let request = v1::ListRulesRequest { origin: v1::RuleOrigin::Shipped.into(), include_disabled: true };
    let response = RuleServiceClient::new(cluster.channel.clone()).list_rules(request).await.unwrap();
    let current = response.into_inner().rules.into_iter().map(|rule| rule.name).collect();
    for release in Release::all() {
        release.assert_kept(&removed(&lines(&release, "rules.txt"), &current));
    }
}

#[test]
fn planted_protobuf_changes_are_detected() {
    use prost_types::FileDescriptorProto as File;
    let old = FileDescriptorSet::decode(quorate_proto::DESCRIPTORS).unwrap();
    let changed = |change: fn(&mut File)| {
        let mut new = old.clone();
        change(new.file.iter_mut().find(|file| file.name() == "quorate/v1/silence.proto").unwrap());
        removed(&protobuf_items(&old), &protobuf_items(&new)).join("\n")
    };
    let detects = |expect: &str, change: fn(&mut File)| {
        let found = changed(change);
        assert!(found.contains(expect), "`{expect}` is not in `{found}`");
    };
    detects("SilenceService/EndSilence", |file| file.service.clear());
    detects("SilenceService/ListSilences", |file| drop(file.service[0].method.remove(0)));
    detects("SilenceService/ListSilences", |file| file.service[0].method[0].server_streaming = Some(true));
    detects("Silence.id = 1", |file| drop(file.message_type[0].field.remove(0)));
    detects("Silence.id = 1", |file| file.message_type[0].field[0].number = Some(99));
    detects("Silence.id = 1", |file| file.message_type[0].field[0].name = Some("key".into()));
    detects("Silence.id = 1", |file| file.message_type[0].field[0].r#type = Some(12));
    detects("Silence.id = 1", |file| file.message_type[0].field[0].label = Some(3));
    detects("SILENCE_STATE_PENDING = 1", |file| drop(file.enum_type[0].value.remove(1)));
    assert_eq!(changed(|file| file.message_type[0].field.insert(0, Default::default())), "");
}

#[test]
fn planted_openapi_changes_are_detected() {
    let old = json!({
        "paths": {"/a": {"get": {"summary": "A", "parameters": [{"name": "from"}, {"name": "to"}]}}},
        "components": {"schemas": {"A": {"properties": {"summary": {"type": "string", "enum": ["x", "y"]}}}}},
    });
    let property = "/components/schemas/A/properties";
    for (pointer, value, expect) in [
        ("/paths", json!({}), Some("paths /a")),
        ("/paths/~1a", json!({"post": {}}), Some("/a get")),
        ("/paths/~1a/get/parameters", json!([{"name": "from"}]), Some("parameters to")),
        (property, json!({}), Some("properties summary")),
        (&format!("{property}/summary/type"), json!("integer"), Some(r#"type = "string""#)),
        (&format!("{property}/summary/enum"), json!(["x"]), Some(r#"enum = "y""#)),
        (&format!("{property}/summary/enum"), json!(["z", "y", "x"]), None),
        ("/paths/~1a/get/parameters", json!([{"name": "new"}, {"name": "to"}, {"name": "from"}]), None),
        ("/paths/~1a/get/summary", json!("Reworded"), None),
    ] {
        let mut new = old.clone();
        *new.pointer_mut(pointer).unwrap() = value;
        let found = removed(&openapi_items(&old), &openapi_items(&new)).join("\n");
        assert!(expect.map_or(found.is_empty(), |expect| found.contains(expect)), "{pointer}: {found}");
    }
}
