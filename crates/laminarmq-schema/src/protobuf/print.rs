//! Prints a descriptor as text. Types have their full names, and options are in the order of their numbers.

use crate::limits::{NESTING_MAX, SCHEMA_BYTES_MAX};
use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MapKey, MessageDescriptor, ServiceDescriptor, Syntax, Value,
};
use std::collections::{HashSet, VecDeque};
use std::fmt::Display;

/// The order of messages is always kept, because records name their message by its index.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// Parsing the text gives the same indexes, also counting the messages of maps.
    Declared,
    /// Imports by name, and fields by number.
    Normal,
}

pub(super) fn print(file: &FileDescriptor, order: Order) -> String {
    let mut printer = Printer {
        text: String::new(),
        depth: 0,
        syntax: file.syntax(),
        order,
    };
    printer.file(file);
    printer.text
}

struct Printer {
    text: String,
    depth: usize,
    syntax: Syntax,
    order: Order,
}

impl Printer {
    fn line(&mut self, line: impl Display) {
        // Deeper levels are not indented further, so that the text does not grow with the square of the input.
        self.text += &format!("{}{line}\n", "  ".repeat(self.depth.min(8)));
    }

    fn block(
        &mut self,
        head: impl Display,
        options: &DynamicMessage,
        body: impl FnOnce(&mut Self),
    ) {
        if self.depth == 0 {
            self.line("");
        }
        self.line(format_args!("{head} {{"));
        self.depth += 1;
        self.options(options);
        body(self);
        self.depth -= 1;
        self.line("}");
    }

    fn options(&mut self, all: &DynamicMessage) {
        options(all)
            .into_iter()
            .for_each(|it| self.line(format_args!("option {it};")));
    }

    fn file(&mut self, file: &FileDescriptor) {
        self.line(format_args!(
            "syntax = \"proto{}\";",
            if self.syntax == Syntax::Proto3 { 3 } else { 2 }
        ));
        if !file.package_name().is_empty() {
            self.line(format_args!("package {};", file.package_name()));
        }
        let public: HashSet<_> = file.public_dependencies().map(|it| it.index()).collect();
        let mut imports = Vec::from_iter(file.dependencies().map(|it| {
            (
                quote(it.name()),
                if public.contains(&it.index()) {
                    "public "
                } else {
                    ""
                },
            )
        }));
        if self.order == Order::Normal {
            imports.sort();
        }
        imports
            .into_iter()
            .for_each(|(name, kind)| self.line(format_args!("import {kind}{name};")));
        self.options(&file.options());
        let groups = groups(
            file.extensions()
                .map(|it| it.field_descriptor_proto().clone()),
        );
        file.messages()
            .filter(|it| !groups.contains(it.full_name()))
            .for_each(|it| self.message(&it));
        file.enums().for_each(|it| self.enumeration(&it));
        file.extensions().for_each(|it| self.extension(&it));
        file.services().for_each(|it| self.service(&it));
    }

    fn message(&mut self, message: &MessageDescriptor) {
        self.block(
            format_args!("message {}", message.name()),
            &message.options(),
            |it| it.members(message),
        );
    }

    fn members(&mut self, message: &MessageDescriptor) {
        let declared = message.descriptor_proto();
        let groups = groups(declared.field.iter().chain(&declared.extension).cloned());
        let is_inline =
            |it: &MessageDescriptor| it.is_map_entry() || groups.contains(it.full_name());
        let mut nested = VecDeque::from_iter(message.child_messages().filter(|it| !is_inline(it)));
        let (mut fields, mut oneofs) = (Vec::from_iter(message.fields()), HashSet::new());
        if self.order == Order::Declared {
            fields.sort_by(|a, b| a.path().cmp(b.path()));
        }
        for field in &fields {
            if let Some(inline) = field
                .kind()
                .as_message()
                .filter(|it| self.order == Order::Declared && is_inline(it))
            {
                while let Some(earlier) = nested.pop_front_if(|it| it.path() < inline.path()) {
                    self.message(&earlier);
                }
            }
            match field.containing_oneof().filter(|it| !it.is_synthetic()) {
                None => self.field(field),
                Some(oneof) if oneofs.insert(oneof.name().to_owned()) => {
                    let mut members = Vec::from_iter(oneof.fields());
                    members.sort_by_key(FieldDescriptor::number);
                    self.block(
                        format_args!("oneof {}", oneof.name()),
                        &oneof.options(),
                        |it| members.iter().for_each(|field| it.field(field)),
                    );
                }
                Some(_) => {}
            }
        }
        self.statements(
            "reserved",
            message
                .reserved_ranges()
                .map(|it| range(it.start, it.end.saturating_sub(1)))
                .chain(message.reserved_names().map(quote)),
        );
        self.statements(
            "extensions",
            message
                .extension_ranges()
                .map(|it| range(it.start, it.end.saturating_sub(1))),
        );
        nested.iter().for_each(|it| self.message(it));
        message.child_enums().for_each(|it| self.enumeration(&it));
        message
            .child_extensions()
            .for_each(|it| self.extension(&it));
    }

    fn statements(&mut self, keyword: &str, all: impl Iterator<Item = String>) {
        let mut all = Vec::from_iter(all);
        all.sort();
        all.into_iter()
            .for_each(|it| self.line(format_args!("{keyword} {it};")));
    }

    fn field(&mut self, field: &FieldDescriptor) {
        self.declaration(
            field.field_descriptor_proto(),
            &field.kind(),
            &field.options(),
        );
    }

    fn extension(&mut self, extension: &ExtensionDescriptor) {
        self.line(format_args!(
            "extend .{} {{",
            extension.containing_message().full_name()
        ));
        self.depth += 1;
        self.declaration(
            extension.field_descriptor_proto(),
            &extension.kind(),
            &extension.options(),
        );
        self.depth -= 1;
        self.line("}");
    }

    fn declaration(&mut self, field: &FieldDescriptorProto, kind: &Kind, own: &DynamicMessage) {
        let label = match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional
                if field.proto3_optional()
                    || self.syntax == Syntax::Proto2 && field.oneof_index.is_none() =>
            {
                "optional "
            }
            Label::Optional => "",
        };
        let tail = format!(
            "= {}{}",
            field.number(),
            brackets(&[pseudo_options(field), options(own)].concat())
        );
        match kind.as_message() {
            // A group of its own enclosing message would be printed without end.
            Some(group)
                if field.r#type() == Type::Group
                    && self.depth < NESTING_MAX
                    && self.text.len() < 4 * SCHEMA_BYTES_MAX =>
            {
                self.block(
                    format_args!("{label}group {} {tail}", group.name()),
                    &group.options(),
                    |it| it.members(group),
                );
            }
            Some(entry) if entry.is_map_entry() => {
                let [key, value] = [entry.map_entry_key_field(), entry.map_entry_value_field()]
                    .map(|it| type_name(&it.kind()));
                self.line(format_args!("map<{key}, {value}> {} {tail};", field.name()));
            }
            _ => self.line(format_args!(
                "{label}{} {} {tail};",
                type_name(kind),
                field.name()
            )),
        }
    }

    fn enumeration(&mut self, of: &EnumDescriptor) {
        let mut values = Vec::from_iter(of.values());
        // The first is the default.
        values.sort_by(|a, b| a.path().cmp(b.path()));
        self.block(format_args!("enum {}", of.name()), &of.options(), |it| {
            for value in values {
                it.line(format_args!(
                    "{} = {}{};",
                    value.name(),
                    value.number(),
                    brackets(&options(&value.options()))
                ));
            }
            it.statements(
                "reserved",
                of.reserved_ranges()
                    .map(|it| range(it.start(), it.end()))
                    .chain(of.reserved_names().map(quote)),
            );
        });
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        let side = |is_stream, message: MessageDescriptor| {
            format!(
                "({}.{})",
                if is_stream { "stream " } else { "" },
                message.full_name()
            )
        };
        self.block(
            format_args!("service {}", service.name()),
            &service.options(),
            |it| {
                for method in service.methods() {
                    let (input, output) = (
                        side(method.is_client_streaming(), method.input()),
                        side(method.is_server_streaming(), method.output()),
                    );
                    it.block(
                        format_args!("rpc {}{input} returns {output}", method.name()),
                        &method.options(),
                        |_| {},
                    );
                }
            },
        );
    }
}

/// The full names of the messages that these fields declare as groups.
fn groups(fields: impl Iterator<Item = FieldDescriptorProto>) -> HashSet<String> {
    fields
        .filter(|it| it.r#type() == Type::Group)
        .map(|it| it.type_name().trim_start_matches('.').to_owned())
        .collect()
}

pub(super) fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(it) => format!(".{}", it.full_name()),
        Kind::Enum(it) => format!(".{}", it.full_name()),
        scalar => format!("{scalar:?}"),
    }
}

fn range<N: Display + PartialEq + Copy>(first: N, last: N) -> String {
    if first == last {
        first.to_string()
    } else {
        format!("{first} to {last}")
    }
}

fn quote(text: impl AsRef<[u8]>) -> String {
    format!("\"{}\"", text.as_ref().escape_ascii())
}

fn brackets(options: &[String]) -> String {
    if options.is_empty() {
        String::new()
    } else {
        format!(" [{}]", options.join(", "))
    }
}

/// What is written as an option, and stored in the field.
fn pseudo_options(field: &FieldDescriptorProto) -> Vec<String> {
    let default = field.default_value.as_ref().map(|it| match field.r#type() {
        Type::String => quote(it),
        // It is escaped already.
        Type::Bytes => format!("\"{it}\""),
        Type::Float | Type::Double => it.parse::<f64>().map_or(it.clone(), float),
        _ => it.clone(),
    });
    let capitalize = |word: &str| {
        word.get(..1).map_or(String::new(), |first| {
            first.to_ascii_uppercase() + &word[1..]
        })
    };
    let mut words = field.name().split('_');
    let usual =
        words.next().unwrap_or_default().to_owned() + &String::from_iter(words.map(capitalize));
    let json_name = field
        .json_name
        .as_ref()
        .filter(|it| **it != usual && field.extendee.is_none());
    default
        .map(|it| format!("default = {it}"))
        .into_iter()
        .chain(json_name.map(|it| format!("json_name = {}", quote(it))))
        .collect()
}

fn float(number: f64) -> String {
    format!("{number:?}").to_lowercase()
}

fn options(all: &DynamicMessage) -> Vec<String> {
    assignments(all, ['(', ')'])
        .into_iter()
        .map(|(name, value)| format!("{name} = {value}"))
        .collect()
}

/// One for each element of a list or a map. The names of extensions are in these brackets.
fn assignments(message: &DynamicMessage, [open, close]: [char; 2]) -> Vec<(String, String)> {
    let fields = message
        .fields()
        .map(|(it, value)| (it.name().to_owned(), it.kind(), value));
    let extensions = message
        .extensions()
        .map(|(it, value)| (format!("{open}{}{close}", it.full_name()), it.kind(), value));
    fields
        .chain(extensions)
        .flat_map(|(name, kind, value)| {
            literals(value, &kind)
                .into_iter()
                .map(move |it| (name.clone(), it))
        })
        .collect()
}

fn literals(value: &Value, kind: &Kind) -> Vec<String> {
    vec![match value {
        Value::List(items) => return items.iter().flat_map(|it| literals(it, kind)).collect(),
        Value::Map(entries) => {
            let of_value = kind
                .as_message()
                .map_or(Kind::Bool, |it| it.map_entry_value_field().kind());
            let entry = |(key, value): (&MapKey, _)| {
                format!(
                    "{{ key: {} value: {} }}",
                    literals(&key.clone().into(), kind).concat(),
                    literals(value, &of_value).concat()
                )
            };
            let mut entries = Vec::from_iter(entries.iter().map(entry));
            entries.sort();
            return entries;
        }
        Value::Message(it) => format!(
            "{{ {}}}",
            String::from_iter(
                assignments(it, ['[', ']'])
                    .into_iter()
                    .map(|(name, value)| format!("{name}: {value} "))
            )
        ),
        Value::EnumNumber(number) => kind
            .as_enum()
            .and_then(|it| it.get_value(*number))
            .map_or(number.to_string(), |it| it.name().to_owned()),
        Value::String(it) => quote(it),
        Value::Bytes(it) => quote(it),
        Value::Bool(it) => it.to_string(),
        Value::I32(it) => it.to_string(),
        Value::I64(it) => it.to_string(),
        Value::U32(it) => it.to_string(),
        Value::U64(it) => it.to_string(),
        Value::F32(it) => float((*it).into()),
        Value::F64(it) => float(*it),
    }]
}
