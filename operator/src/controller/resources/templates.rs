//! Merges `spec.templates` into the objects of a cluster.
//! Maps are merged by key, and so are the lists in [`key_of`]. Any other value replaces the operator's.
//! Invariants: an empty template changes no byte. A template that changes what the operator relies on is
//! refused, and never ignored.

use std::path::Path;

use serde_json::{Value, json};

use super::super::kind::Kind;
use super::super::names::Names;
use super::super::plan::holds;
use super::network::{is_client, is_for_all_clients};
use super::statefulset::VOLUME_DIR;
use crate::spec::{Template, Templates};

/// What no template may change or extend. The first container is the node.
const FIXED: [&str; 6] = [
    "/spec/podSelector",
    "/spec/containers/0/image",
    "/spec/containers/0/command",
    "/spec/resources/requests/storage",
    "/spec/storageClassName",
    "/spec/volumeName",
];
/// What a template may only add to.
const KEPT: [&str; 6] = [
    "/spec/containers/0/resources",
    "/spec/ports",
    "/spec/volumes",
    "/spec/containers/0/env",
    "/spec/containers/0/ports",
    MOUNTS,
];
const MOUNTS: &str = "/spec/containers/0/volumeMounts";

/// Merges the templates for this object into `body`.
///
/// Errors: the message about a template that is refused.
pub(super) fn customise(templates: &Templates, names: &Names, kind: Kind, body: &mut Value) -> Result<(), String> {
    let mut common = Template::new();
    if !templates.metadata.is_empty() {
        common.insert("metadata".to_owned(), json!(templates.metadata));
    }
    let is_for_clients = body.pointer("/metadata/name") == Some(&json!(names.cluster));
    let mut put = |place: &str, field: &str, template: &Template| {
        let merged = body.pointer_mut(place).map_or(Ok(()), |part| merge_checked(names, part, template));
        merged.map_err(|what| {
            format!(
                "spec.templates.{field} changes {what}, which belongs to the operator or to another field of the \
                 spec. Remove it from the template."
            )
        })
    };
    put("", "metadata", &common)?;
    match kind {
        Kind::ServiceAccount => put("", "serviceAccount", &templates.service_account),
        Kind::Service if is_for_clients => put("", "service", &templates.service),
        Kind::Service | Kind::ConfigMap => Ok(()),
        Kind::NetworkPolicy if opens_all_ports(&templates.network_policy) => Err(
            "spec.templates.networkPolicy has a rule without ports, which would also open the peer and admin ports. \
             For clients, add ports: [{port: 7400}]."
                .to_owned(),
        ),
        Kind::NetworkPolicy => put("", "networkPolicy", &templates.network_policy),
        Kind::PodDisruptionBudget => put("", "podDisruptionBudget", &templates.pod_disruption_budget),
        Kind::ServiceMonitor => put("", "serviceMonitor", &templates.service_monitor),
        Kind::StatefulSet => {
            put("/spec/template", "metadata", &common)?;
            put("/spec/template", "pod", &templates.pod)?;
            put("/spec/volumeClaimTemplates/0", "claim", &templates.claim)
        }
    }
}

fn opens_all_ports(policy: &Template) -> bool {
    let rules = policy.get("spec").and_then(|spec| spec.get("ingress")?.as_array());
    rules.into_iter().flatten().any(|rule| rule.pointer("/ports/0/port").is_none())
}

/// Errors: the field that the template must not change.
fn merge_checked(names: &Names, body: &mut Value, template: &Template) -> Result<(), String> {
    if template.is_empty() {
        return Ok(());
    }
    if let Some(field) = reserved(names, template) {
        return Err(field);
    }
    let ours = body.clone();
    merge("", body, &json!(template));
    let is_changed = |path: &&str| ours.pointer(path) != body.pointer(path);
    let is_harmed =
        |path: &&str| ours.pointer(path).is_some_and(|ours| !body.pointer(path).is_some_and(|now| holds(now, ours)));
    // Only a claim has no selector of ours.
    let selector = Some("/spec/selector").filter(|path| ours.pointer(path).is_some());
    let hides_data = (data_mounts(&ours) != data_mounts(body)).then_some(MOUNTS);
    match FIXED.into_iter().chain(selector).find(is_changed).or(hides_data).or_else(|| KEPT.into_iter().find(is_harmed))
    {
        Some(path) => Err(path.trim_start_matches('/').replace("/0", "[node]").replace('/', ".")),
        None => Ok(()),
    }
}

/// The mounts that decide what the node finds in its data directory.
fn data_mounts(pod: &Value) -> Vec<&Value> {
    let mounts = pod.pointer(MOUNTS).and_then(Value::as_array).into_iter().flatten();
    let is_on_volume = |path: &str| Path::new(path).starts_with(VOLUME_DIR);
    mounts.filter(|mount| mount.get("mountPath").and_then(Value::as_str).is_some_and(is_on_volume)).collect()
}

/// The first field of `template` that would make its object another one.
fn reserved(names: &Names, template: &Template) -> Option<String> {
    if let Some(field) = ["apiVersion", "kind", "status"].into_iter().find(|field| template.contains_key(*field)) {
        return Some(field.to_owned());
    }
    let Some(metadata) = template.get("metadata")?.as_object() else { return Some("metadata".to_owned()) };
    metadata.iter().filter(|(_, value)| !value.is_null()).find_map(|(field, value)| {
        let ("labels" | "annotations", Some(entries)) = (field.as_str(), value.as_object()) else {
            return Some(format!("metadata.{field}"));
        };
        let key = entries.keys().find(|key| key.starts_with("driftkv.io/") || names.labels().contains_key(*key))?;
        Some(format!("{key} in metadata.{field}"))
    })
}

/// What identifies an element of the list `field`, as a JSON pointer.
fn key_of(field: &str) -> Option<&'static str> {
    match field {
        "containers" | "env" | "volumes" | "imagePullSecrets" | "ports" => Some("/name"),
        "volumeMounts" => Some("/mountPath"),
        "topologySpreadConstraints" => Some("/topologyKey"),
        "endpoints" => Some("/port"),
        "ingress" => Some("/ports/0/port"),
        "tolerations" => Some(""),
        _ => None,
    }
}

/// A field without a value counts as missing, as it does in the rest of the spec.
fn merge(field: &str, body: &mut Value, more: &Value) {
    *body = match more {
        Value::Object(more) => {
            let mut fields = body.as_object().cloned().unwrap_or_default();
            for (field, value) in more.iter().filter(|(_, value)| !value.is_null()) {
                merge(field, fields.entry(field).or_insert(Value::Null), value);
            }
            Value::Object(fields)
        }
        Value::Array(more) => Value::Array(merged_list(key_of(field), body, more)),
        more => more.clone(),
    };
}

/// Whether both elements are ports with the same number, by which Kubernetes tells ports apart.
fn is_same_port(ours: &Value, more: &Value) -> bool {
    let has_number = |field| ours.get(field).is_some_and(|number| number.is_u64() && more.get(field) == Some(number));
    let is_tcp = more.get("protocol").is_none_or(|protocol| protocol == "TCP");
    is_tcp && ["port", "containerPort"].into_iter().any(has_number)
}

/// Whether both elements are rules for clients. If ours stayed beside that of the template, it would admit everybody.
fn is_same_rule(ours: &Value, more: &Value) -> bool {
    ours.pointer("/ports/0").is_some_and(is_client) && is_for_all_clients(more)
}

fn merged_list(key: Option<&str>, ours: &Value, more: &[Value]) -> Vec<Value> {
    let mut ours: Vec<(Value, bool)> =
        key.and(ours.as_array()).into_iter().flatten().map(|item| (item.clone(), false)).collect();
    let key = key.unwrap_or_default();
    let is_same = |known: &Value, item: &Value| {
        known.pointer(key) == item.pointer(key) || is_same_port(known, item) || is_same_rule(known, item)
    };
    for item in more {
        // Each of ours takes in one element at most, so a second rule for a port stays a rule of its own.
        match ours.iter_mut().find(|(known, is_taken)| !is_taken && is_same(known, item)) {
            Some((known, is_taken)) => {
                merge("", known, item);
                *is_taken = true;
            }
            None => {
                let mut new = Value::Null;
                merge("", &mut new, item);
                ours.push((new, true));
            }
        }
    }
    ours.into_iter().map(|(item, _)| item).collect()
}
