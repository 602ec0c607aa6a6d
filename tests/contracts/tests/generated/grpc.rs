//! The reference of the gRPC contract, from the descriptors that nodes hand out by reflection.
//! Each file gets a section with its services, its messages and its enums. A descriptor keeps its
//! comments apart, each with a path of field numbers and indices to what it describes.

use prost::Message as _;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{
    DescriptorProto as Message, EnumDescriptorProto as Enum, FieldDescriptorProto as Field,
    FileDescriptorProto as File, FileDescriptorSet, ServiceDescriptorProto as Service,
};

use crate::markdown::{Page, code, lines, link, prose, table};

/// The files in the order of their readers: applications, operators, and the nodes themselves.
const FILES: [&str; 4] = ["kv.proto", "admin.proto", "peer.proto", "region.proto"];

// The numbers of the fields of a file in `google/protobuf/descriptor.proto`.
const MESSAGES: i32 = 4;
const ENUMS: i32 = 5;
const SERVICES: i32 = 6;
/// The comment on a file precedes this statement.
const SYNTAX: i32 = 12;
/// The calls of a service, the fields of a message and the values of an enum all have this number.
const MEMBERS: i32 = 2;

const INTRODUCTION: &str = "\
This page has every service and message of the package `driftkv.v1`. Its files are in
`proto/proto/driftkv/v1`, and you can generate a client in any language from them.

The contract grows as is usual with protobuf. A later release may add calls, fields and values of enums,
so generated types may gain fields and variants. In Rust, end each message that you build with
`..Default::default()`, and give each `match` on a generated enum an arm `_`.";

/// The text of `docs/reference/grpc.md`.
pub fn page() -> String {
    let all = FileDescriptorSet::decode(driftkv_proto::FILE_DESCRIPTOR_SET).unwrap().file;
    assert_eq!(all.len(), FILES.len(), "FILES must name every file of the contract");
    let files = FILES.map(|name| (name, all.iter().find(|file| file.name().ends_with(name)).unwrap()));
    let mut page = Page::new("gRPC contract", "the .proto files in proto/proto/driftkv/v1", INTRODUCTION);
    page.add(table(
        ["File", "Content"],
        &files.map(|(name, file)| [link(&code(name), name), comment(file, &[SYNTAX])]),
    ));
    for (name, file) in files {
        page.heading(2, name);
        page.add(comment(file, &[SYNTAX]));
        (0..).zip(&file.service).for_each(|(index, service)| add_service(&mut page, file, index, service));
        (0..).zip(&file.message_type).for_each(|(index, message)| add_message(&mut page, file, index, message));
        (0..).zip(&file.enum_type).for_each(|(index, choice)| add_enum(&mut page, file, index, choice));
    }
    page.finish()
}

fn add_service(page: &mut Page, file: &File, index: i32, service: &Service) {
    let side = |is_stream: bool, name: &str| format!("{}{}", if is_stream { "stream of " } else { "" }, link_to(name));
    let rows = (0..).zip(&service.method).map(|(member, call)| {
        let request = side(call.client_streaming(), call.input_type());
        let reply = side(call.server_streaming(), call.output_type());
        [code(call.name()), request, reply, comment(file, &[SERVICES, index, MEMBERS, member])]
    });
    page.heading(3, &format!("Service {}", service.name()));
    page.add(comment(file, &[SERVICES, index]));
    page.add(table(["Call", "Request", "Reply", "Meaning"], &rows.collect::<Vec<_>>()));
}

fn add_message(page: &mut Page, file: &File, index: i32, message: &Message) {
    let is_map = |nested: &Message| nested.options.as_ref().is_some_and(|options| options.map_entry());
    let is_flat = message.enum_type.is_empty() && message.nested_type.iter().all(is_map);
    assert!(is_flat, "{} has nested types, which this page would leave out", message.name());
    let rows = (0..).zip(&message.field).map(|(member, field)| {
        let meaning = comment(file, &[MESSAGES, index, MEMBERS, member]);
        [code(field.name()), field.number().to_string(), field_type(message, field), meaning]
    });
    let fields = table(["Field", "Number", "Type", "Meaning"], &rows.collect::<Vec<_>>());
    page.heading(3, message.name());
    page.add(comment(file, &[MESSAGES, index]));
    page.add(if fields.is_empty() { "It has no fields.".to_owned() } else { fields });
}

fn add_enum(page: &mut Page, file: &File, index: i32, choice: &Enum) {
    let rows = (0..).zip(&choice.value).map(|(member, value)| {
        [code(value.name()), value.number().to_string(), comment(file, &[ENUMS, index, MEMBERS, member])]
    });
    page.heading(3, choice.name());
    page.add(comment(file, &[ENUMS, index]));
    page.add(table(["Value", "Number", "Meaning"], &rows.collect::<Vec<_>>()));
}

fn field_type(message: &Message, field: &Field) -> String {
    // A map is a repeated message with a key and a value, which is nested in its owner.
    let entry = message.nested_type.iter().find(|entry| field.type_name().ends_with(&format!(".{}", entry.name())));
    let name = type_name(field);
    match (entry, field.oneof_index) {
        (Some(entry), _) => format!("map from {} to {}", type_name(&entry.field[0]), type_name(&entry.field[1])),
        _ if field.label() == Label::Repeated => format!("repeated {name}"),
        _ if field.proto3_optional() => format!("optional {name}"),
        (_, Some(oneof)) => format!("{name}, in oneof {}", code(message.oneof_decl[oneof as usize].name())),
        _ => name,
    }
}

fn type_name(field: &Field) -> String {
    match field.r#type() {
        Type::Message | Type::Enum => link_to(field.type_name()),
        scalar => scalar.as_str_name().trim_start_matches("TYPE_").to_lowercase(),
    }
}

/// A link to the type with this full name, such as `.driftkv.v1.Options`.
fn link_to(full_name: &str) -> String {
    let name = full_name.rsplit('.').next().unwrap();
    link(name, name)
}

/// The comments above and behind the part of `file` that `path` leads to.
fn comment(file: &File, path: &[i32]) -> String {
    let places = &file.source_code_info.as_ref().unwrap().location;
    let place = places.iter().find(|place| place.path == path).unwrap();
    lines([place.leading_comments(), place.trailing_comments()].map(prose))
}
