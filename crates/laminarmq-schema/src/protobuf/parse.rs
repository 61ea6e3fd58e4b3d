//! Parses a schema. A descriptor is first printed as text, so both forms of a schema have one identity and one way to be read.

use super::built_in;
use super::print::{Order, print};
use crate::json_text::too_deep;
use crate::limits::{DECLARATIONS_MAX, NAME_BYTES_MAX, NESTING_MAX};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
};
use prost_reflect::{Cardinality, DescriptorPool, FieldDescriptor, FileDescriptor, Kind};

/// The name of the file in a descriptor, as in Confluent's registry.
const NAME: &str = "default";

#[derive(Debug)]
pub(crate) struct Schema(pub(super) FileDescriptor);

impl Schema {
    /// Also returns its text.
    pub(crate) fn parse(text: &str, imports: &[(&str, &str)]) -> Result<(Self, String), String> {
        let mut pool = DescriptorPool::new();
        for (name, text) in imports {
            add_text(&mut pool, name, text)
                .map_err(|why| format!("the reference {name:?}: {why}"))?;
        }
        // Text has spaces and semicolons, which base64 has not.
        let text = match STANDARD.decode(text.trim()) {
            Ok(bytes) if bytes.is_empty() => return Err("it is empty".to_owned()),
            Ok(bytes) => print(&add_descriptor(&mut pool.clone(), &bytes)?, Order::Declared),
            Err(_) => text.to_owned(),
        };
        Ok((Self(add_text(&mut pool, NAME, &text)?), text))
    }

    pub(crate) fn normal_form(&self) -> String {
        print(&self.0, Order::Normal)
    }

    pub(crate) fn serialized(&self) -> String {
        STANDARD.encode(self.0.encode_to_vec())
    }
}

fn add_text(pool: &mut DescriptorPool, name: &str, text: &str) -> Result<FileDescriptor, String> {
    check_nesting(text)?;
    let mut file = protox_parse::parse(name, text).map_err(|error| {
        match error.span().and_then(|it| text.get(..it.start)) {
            Some(before) => format!("line {}: {error}", before.matches('\n').count() + 1),
            None => error.to_string(),
        }
    })?;
    file.source_code_info = None;
    prepare(pool, &file)?;
    pool.add_file_descriptor_proto(file)
        .map_err(|it| it.to_string())?;
    added(pool)
}

fn add_descriptor(pool: &mut DescriptorPool, bytes: &[u8]) -> Result<FileDescriptor, String> {
    prepare(
        pool,
        &FileDescriptorProto::decode(bytes)
            .map_err(|it| format!("it is neither text nor a descriptor: {it}"))?,
    )?;
    // From the bytes, because the decoded form lacks custom options.
    pool.decode_file_descriptor_proto(bytes)
        .map_err(|it| it.to_string())?;
    added(pool)
}

/// Returns the last file. The pool accepts the option `map_entry` for any message, and later panics if it is none.
fn added(pool: &DescriptorPool) -> Result<FileDescriptor, String> {
    let file = pool.files().last().expect("one was added");
    let is_key = |it: &FieldDescriptor| {
        !matches!(
            it.kind(),
            Kind::Message(_) | Kind::Enum(_) | Kind::Bytes | Kind::Float | Kind::Double
        )
    };
    let mut pending = Vec::from_iter(file.messages());
    while let Some(message) = pending.pop() {
        let is_entry = message
            .get_field(1)
            .filter(is_key)
            .and(message.get_field(2))
            .is_some()
            && message
                .fields()
                .all(|it| it.cardinality() != Cardinality::Repeated);
        if message.is_map_entry() && !is_entry {
            return Err(format!("{} is not the entry of a map", message.full_name()));
        }
        pending.extend(message.child_messages());
    }
    Ok(file)
}

/// Checks the limits of a file, and adds the built-in files that it imports.
fn prepare(pool: &mut DescriptorPool, file: &FileDescriptorProto) -> Result<(), String> {
    let mut extent = Extent::default();
    extent.scope(
        file.package().len(),
        &file.message_type,
        &file.enum_type,
        &file.extension,
    );
    for service in &file.service {
        extent.names(
            file.package().len() + service.name().len(),
            service.method.iter().map(|it| it.name()).chain([""]),
        );
    }
    if extent.declarations + file.dependency.len() > DECLARATIONS_MAX
        || extent.name_bytes > NAME_BYTES_MAX
    {
        return Err(format!(
            "it has more than {DECLARATIONS_MAX} declarations, or a full name with more than {NAME_BYTES_MAX} bytes"
        ));
    }
    if pool.get_file_by_name(file.name()).is_some() {
        return Err(format!(
            "it has the name of one of its imports, {:?}",
            file.name()
        ));
    }
    file.dependency
        .iter()
        .try_for_each(|name| import(pool, name))
}

fn import(pool: &mut DescriptorPool, name: &str) -> Result<(), String> {
    if pool.get_file_by_name(name).is_some() {
        return Ok(());
    }
    if let Some(known) = DescriptorPool::global().get_file_by_name(name) {
        known
            .dependencies()
            .try_for_each(|it| import(pool, it.name()))?;
        let file = FileDescriptorProto {
            source_code_info: None,
            ..known.file_descriptor_proto().clone()
        };
        return pool
            .add_file_descriptor_proto(file)
            .map_err(|it| it.to_string());
    }
    let text = built_in::text(name).ok_or_else(|| format!("the import {name:?} is not among its references; register that file, and refer to it by this name"))?;
    add_text(pool, name, &text).map(drop)
}

#[derive(Default)]
struct Extent {
    declarations: usize,
    /// Of the longest full name.
    name_bytes: usize,
}

impl Extent {
    fn names<'a>(&mut self, prefix: usize, names: impl Iterator<Item = &'a str>) {
        for name in names {
            self.declarations += 1;
            self.name_bytes = self.name_bytes.max(prefix + name.len());
        }
    }

    fn scope(
        &mut self,
        prefix: usize,
        messages: &[DescriptorProto],
        enums: &[EnumDescriptorProto],
        extensions: &[FieldDescriptorProto],
    ) {
        self.names(prefix, extensions.iter().map(|it| it.name()));
        for it in enums {
            self.names(
                prefix,
                it.value.iter().map(|it| it.name()).chain([it.name()]),
            );
            self.declarations += it.reserved_range.len() + it.reserved_name.len();
        }
        for it in messages {
            let prefix = prefix + 1 + it.name().len();
            self.names(
                prefix,
                it.field
                    .iter()
                    .map(|it| it.name())
                    .chain(it.oneof_decl.iter().map(|it| it.name()))
                    .chain([""]),
            );
            self.declarations +=
                it.reserved_range.len() + it.reserved_name.len() + it.extension_range.len();
            self.scope(prefix, &it.nested_type, &it.enum_type, &it.extension);
        }
    }
}

/// The parser recurses for each bracket, and for each dot in the name of an option.
fn check_nesting(text: &str) -> Result<(), String> {
    let (mut rest, mut depth, mut dots) = (text.as_bytes(), 0_usize, 0);
    while let [first, tail @ ..] = rest {
        let after = |end: &[u8]| {
            tail.windows(end.len())
                .skip(1)
                .position(|it| it == end)
                .map_or(&[][..], |at| &tail[at + 1 + end.len()..])
        };
        rest = match (first, tail) {
            (b'/', [b'/', ..]) => after(b"\n"),
            (b'/', [b'*', ..]) => after(b"*/"),
            (b'#', _) => return Err("comments start with //, not with #".to_owned()),
            (b'"' | b'\'', _) => after_string(tail, *first),
            _ => tail,
        };
        match first {
            b'{' | b'[' | b'<' => depth += 1,
            b'}' | b']' | b'>' => depth = depth.saturating_sub(1),
            b'.' => dots += 1,
            b';' | b',' | b'=' | b':' => dots = 0,
            _ => {}
        }
        if depth + dots > NESTING_MAX {
            return Err(too_deep());
        }
    }
    Ok(())
}

/// A string also ends at the end of its line, where the parser resumes.
fn after_string(mut rest: &[u8], quote: u8) -> &[u8] {
    loop {
        rest = match rest {
            [b'\\', next, tail @ ..] if *next != b'\n' => tail,
            [first, tail @ ..] if *first != quote && *first != b'\n' => tail,
            _ => return rest.get(1..).unwrap_or_default(),
        };
    }
}
