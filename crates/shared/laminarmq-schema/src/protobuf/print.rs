//! Prints a descriptor as text. Types have their full names, and options are in the order of their numbers.

use super::Schema;
use super::options::{self, pseudo_options, quote};
use super::repair::Repairs;
use crate::limits::{NESTING_MAX, SCHEMA_BYTES_MAX};
use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, ServiceDescriptor, Syntax,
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

pub(super) fn print(schema: &Schema, order: Order) -> String {
    let mut printer = Printer {
        text: String::new(),
        depth: 0,
        syntax: schema.file.syntax(),
        order,
        repairs: &schema.repairs,
    };
    printer.file(&schema.file);
    printer.text
}

struct Printer<'a> {
    repairs: &'a Repairs,
    text: String,
    depth: usize,
    syntax: Syntax,
    order: Order,
}

impl Printer<'_> {
    fn line(&mut self, line: impl Display) {
        // Deeper levels are not indented further, so that the text does not grow with the square of the input.
        self.text += &format!("{}{line}\n", "  ".repeat(self.depth.min(8)));
    }

    fn block(&mut self, head: impl Display, options: &[String], body: impl FnOnce(&mut Self)) {
        if self.depth == 0 {
            self.line("");
        }
        self.line(format_args!("{head} {{"));
        self.depth += 1;
        self.option_lines(options);
        body(self);
        self.depth -= 1;
        self.line("}");
    }

    /// The options of the declaration at `path`, with those that a repair has removed.
    fn options(&self, path: &[i32], interpreted: &DynamicMessage) -> Vec<String> {
        let mut others = self.repairs.options(path).to_vec();
        // The values of a repeated option keep their order.
        others.sort_by(|a, b| a.split('=').next().cmp(&b.split('=').next()));
        [options::interpreted(interpreted), others].concat()
    }

    fn option_lines(&mut self, options: &[String]) {
        for option in options {
            self.line(format_args!("option {option};"));
        }
    }

    fn file(&mut self, file: &FileDescriptor) {
        self.line(format_args!(
            "syntax = \"proto{}\";",
            if self.syntax == Syntax::Proto3 { 3 } else { 2 }
        ));
        if !file.package_name().is_empty() {
            self.line(format_args!("package {};", file.package_name()));
        }
        self.imports(file);
        self.option_lines(&self.options(&[], &file.options()));
        let groups = groups(
            file.extensions()
                .map(|extension| extension.field_descriptor_proto().clone()),
        );
        file.messages()
            .filter(|message| !groups.contains(message.full_name()))
            .for_each(|message| self.message(&message));
        file.enums()
            .for_each(|enumeration| self.enumeration(&enumeration));
        file.extensions()
            .for_each(|extension| self.extension(&extension));
        file.services().for_each(|service| self.service(&service));
    }

    fn imports(&mut self, file: &FileDescriptor) {
        let public: HashSet<_> = file
            .public_dependencies()
            .map(|import| import.index())
            .collect();
        let mut imports = Vec::new();
        for import in file.dependencies() {
            let kind = if public.contains(&import.index()) {
                "public "
            } else {
                ""
            };
            imports.push((quote(import.name()), kind));
        }
        imports.extend(
            self.repairs
                .missing_imports
                .iter()
                .map(|name| (quote(name), "")),
        );
        if self.order == Order::Normal {
            imports.sort();
        }
        for (name, kind) in imports {
            self.line(format_args!("import {kind}{name};"));
        }
    }

    fn message(&mut self, message: &MessageDescriptor) {
        self.block(
            format_args!("message {}", message.name()),
            &self.options(message.path(), &message.options()),
            |printer| printer.members(message),
        );
    }

    fn members(&mut self, message: &MessageDescriptor) {
        let declared = message.descriptor_proto();
        let groups = groups(declared.field.iter().chain(&declared.extension).cloned());
        let is_inline =
            |child: &MessageDescriptor| child.is_map_entry() || groups.contains(child.full_name());
        let mut nested =
            VecDeque::from_iter(message.child_messages().filter(|child| !is_inline(child)));
        let mut fields = Vec::from_iter(message.fields());
        let mut oneofs = HashSet::new();
        if self.order == Order::Declared {
            fields.sort_by(|a, b| a.path().cmp(b.path()));
        }
        for field in &fields {
            if let Some(inline) = field
                .kind()
                .as_message()
                .filter(|child| self.order == Order::Declared && is_inline(child))
            {
                while let Some(earlier) = nested.pop_front_if(|child| child.path() < inline.path())
                {
                    self.message(&earlier);
                }
            }
            match field
                .containing_oneof()
                .filter(|oneof| !oneof.is_synthetic())
            {
                None => self.field(field),
                Some(oneof) if oneofs.insert(oneof.name().to_owned()) => {
                    let mut members = Vec::from_iter(oneof.fields());
                    members.sort_by_key(FieldDescriptor::number);
                    self.block(
                        format_args!("oneof {}", oneof.name()),
                        &self.options(oneof.path(), &oneof.options()),
                        |printer| members.iter().for_each(|field| printer.field(field)),
                    );
                }
                Some(_) => {}
            }
        }
        self.statements(
            "reserved",
            message
                .reserved_ranges()
                .map(|numbers| range(numbers.start, numbers.end.saturating_sub(1)))
                .chain(message.reserved_names().map(quote)),
        );
        self.statements(
            "extensions",
            message
                .extension_ranges()
                .map(|numbers| range(numbers.start, numbers.end.saturating_sub(1))),
        );
        nested.iter().for_each(|child| self.message(child));
        message
            .child_enums()
            .for_each(|enumeration| self.enumeration(&enumeration));
        message
            .child_extensions()
            .for_each(|extension| self.extension(&extension));
    }

    fn statements(&mut self, keyword: &str, all: impl Iterator<Item = String>) {
        let mut all = Vec::from_iter(all);
        all.sort();
        all.into_iter()
            .for_each(|statement| self.line(format_args!("{keyword} {statement};")));
    }

    fn field(&mut self, field: &FieldDescriptor) {
        self.declaration(
            &self
                .repairs
                .declared_field(field.path(), field.field_descriptor_proto()),
            &field.kind(),
            &self.options(field.path(), &field.options()),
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
            &self.options(extension.path(), &extension.options()),
        );
        self.depth -= 1;
        self.line("}");
    }

    fn declaration(&mut self, field: &FieldDescriptorProto, kind: &Kind, own: &[String]) {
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
            brackets(&[&pseudo_options(field), own].concat())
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
                    &self.options(group.path(), &group.options()),
                    |printer| printer.members(group),
                );
            }
            Some(entry) if entry.is_map_entry() => {
                let [key, value] = [entry.map_entry_key_field(), entry.map_entry_value_field()]
                    .map(|part| type_name(&part.kind()));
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
        self.block(
            format_args!("enum {}", of.name()),
            &self.options(of.path(), &of.options()),
            |printer| {
                for value in values {
                    printer.line(format_args!(
                        "{} = {}{};",
                        value.name(),
                        value.number(),
                        brackets(&printer.options(value.path(), &value.options()))
                    ));
                }
                printer.statements(
                    "reserved",
                    of.reserved_ranges()
                        .map(|numbers| range(numbers.start(), numbers.end()))
                        .chain(of.reserved_names().map(quote)),
                );
            },
        );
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
            &self.options(service.path(), &service.options()),
            |printer| {
                for method in service.methods() {
                    let input = side(method.is_client_streaming(), method.input());
                    let output = side(method.is_server_streaming(), method.output());
                    printer.block(
                        format_args!("rpc {}{input} returns {output}", method.name()),
                        &printer.options(method.path(), &method.options()),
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
        .filter(|field| field.r#type() == Type::Group)
        .map(|field| field.type_name().trim_start_matches('.').to_owned())
        .collect()
}

pub(super) fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(enumeration) => format!(".{}", enumeration.full_name()),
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

fn brackets(options: &[String]) -> String {
    if options.is_empty() {
        String::new()
    } else {
        format!(" [{}]", options.join(", "))
    }
}
