//! Parses a schema. A descriptor is first printed as text, so both forms of a schema have one
//! identity and one way to be read.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{Cardinality, DescriptorPool, FieldDescriptor, FileDescriptor, Kind};

use super::print::{Order, print};
use super::repair::{Draft, KeptOptions, Repairs};
use super::respell::respell;
use super::{built_in, extent};
use crate::notes::Notes;
use crate::schema::Texts;

/// The name of the file in a descriptor, as in Confluent's registry.
const NAME: &str = "default";

#[derive(Debug)]
pub(crate) struct Schema {
    pub(super) file: FileDescriptor,
    pub(super) repairs: Repairs,
    /// Whether a field of the file or of an import has a substitute name.
    pub(super) has_substitutes: bool,
}

impl Schema {
    pub(crate) fn parse(text: &str, imports: &[(&str, &str)]) -> Result<(Self, Texts), String> {
        let mut linker = Linker::default();
        for (name, text) in imports {
            linker
                .add_reference(name, text)
                .map_err(|why| format!("the reference {name:?}: {why}"))?;
        }
        // Text has spaces and semicolons, which base64 has not.
        let given = match STANDARD.decode(text.trim()) {
            Ok(bytes) if bytes.is_empty() => return Err("it is empty".to_owned()),
            Ok(bytes) => linker.descriptor_as_text(&bytes)?,
            Err(_) => text.to_owned(),
        };
        let schema = linker.add_text(NAME, &given)?;
        let texts = Texts {
            given,
            normal: print(&schema, Order::Normal),
            notes: linker.notes,
        };
        Ok((schema, texts))
    }

    pub(crate) fn serialized(&self) -> String {
        STANDARD.encode(self.repairs.descriptor(&self.file))
    }
}

/// Adds files to a pool, each after those that it imports.
#[derive(Default)]
struct Linker {
    pool: DescriptorPool,
    references: Vec<String>,
    has_substitutes: bool,
    notes: Notes,
}

impl Linker {
    fn add_reference(&mut self, name: &str, text: &str) -> Result<(), String> {
        if self.pool.get_file_by_name(name).is_some() {
            self.notes.add_extension(format!(
                "an earlier reference imports the built-in {name:?}"
            ));
        } else {
            self.add_text(name, text)?;
        }
        self.references.push(name.to_owned());
        Ok(())
    }

    fn add_text(&mut self, name: &str, text: &str) -> Result<Schema, String> {
        let file = parse_text(name, text).or_else(|why| {
            let respelled = respell(text).and_then(|text| parse_text(name, &text).ok());
            self.notes.add_extension(&why);
            respelled.ok_or(why)
        })?;
        self.add(&file, None)
    }

    /// Leaves the pool unchanged.
    fn descriptor_as_text(&mut self, bytes: &[u8]) -> Result<String, String> {
        let file = FileDescriptorProto::decode(bytes)
            .map_err(|error| format!("it is neither text nor a descriptor: {error}"))?;
        let before = self.pool.clone();
        let schema = self.add(&file, Some(bytes))?;
        self.pool = before;
        Ok(print(&schema, Order::Declared))
    }

    /// `encoded` is the descriptor that `file` was decoded from. Only that has custom options.
    fn add(
        &mut self,
        file: &FileDescriptorProto,
        encoded: Option<&[u8]>,
    ) -> Result<Schema, String> {
        extent::check_declarations(file)?;
        let mut missing = Vec::new();
        for name in &file.dependency {
            if !self.import(name)? {
                missing.push(name.clone());
            }
        }
        if self.pool.get_file_by_name(file.name()).is_some() {
            return Err(format!(
                "it has the name of one of its imports, {:?}",
                file.name()
            ));
        }
        let standard = match (missing.first(), encoded) {
            (Some(name), _) => Err(missing_import(name)),
            (None, Some(bytes)) => self.link(bytes),
            (None, None) => self
                .pool
                .add_file_descriptor_proto(file.clone())
                .map_err(|error| error.to_string()),
        };
        let mut repairs = Repairs::default();
        if let Err(why) = standard {
            let draft = Draft::decode(encoded.unwrap_or(&file.encode_to_vec()))?;
            // A file without types has no other purpose than its imports.
            let has_types = !(file.message_type.is_empty() && file.enum_type.is_empty());
            repairs = match self.add_repaired(draft, &missing) {
                repaired if missing.is_empty() => repaired?,
                Ok(repairs) if has_types => repairs,
                Ok(_) => return Err(why),
                Err(cause) => return Err(format!("{cause}, and {why}")),
            };
            self.notes.add_extension(why);
        }
        self.has_substitutes |= repairs.has_substitutes();
        Ok(Schema {
            file: added(&self.pool)?,
            repairs,
            has_substitutes: self.has_substitutes,
        })
    }

    /// Removes as few options as possible. A failed attempt leaves the pool unchanged.
    fn add_repaired(&mut self, mut draft: Draft, missing: &[String]) -> Result<Repairs, String> {
        if !missing.is_empty() {
            // A reference may have another name than the import that it stands for.
            draft.replace_imports(missing, &self.references);
        }
        if draft.qualify_confluent_options() && self.import(built_in::META).is_ok() {
            draft.replace_imports(&[], &[built_in::META.to_owned()]);
        }
        draft.substitute_similar_names();
        let mut linked = self.link(&draft.encode());
        for kept in [KeptOptions::BuiltIn, KeptOptions::Encoding] {
            if linked.is_err() {
                draft.remove_options_except(kept);
                linked = self.link(&draft.encode());
            }
        }
        linked.map(|()| draft.into_repairs())
    }

    fn link(&mut self, descriptor: &[u8]) -> Result<(), String> {
        self.pool
            .decode_file_descriptor_proto(descriptor)
            .map_err(|error| error.to_string())
    }

    /// Adds the file if it is built in. Returns whether the pool has it.
    fn import(&mut self, name: &str) -> Result<bool, String> {
        if self.pool.get_file_by_name(name).is_some() {
            return Ok(true);
        }
        if name == built_in::PHONE_NUMBER {
            self.notes.add_extension(format!("it imports {name:?}"));
        }
        if let Some(known) = DescriptorPool::global().get_file_by_name(name) {
            let file = FileDescriptorProto {
                source_code_info: None,
                ..known.file_descriptor_proto().clone()
            };
            return self.add(&file, None).map(|_| true);
        }
        match built_in::text(name) {
            Some(text) => self.add_text(name, &text).map(|_| true),
            None => Ok(false),
        }
    }
}

fn parse_text(name: &str, text: &str) -> Result<FileDescriptorProto, String> {
    extent::check_nesting(text)?;
    let mut file = protox_parse::parse(name, text).map_err(|error| {
        match error.span().and_then(|span| text.get(..span.start)) {
            Some(before) => format!("line {}: {error}", before.matches('\n').count() + 1),
            None => error.to_string(),
        }
    })?;
    file.source_code_info = None;
    Ok(file)
}

fn missing_import(name: &str) -> String {
    format!(
        "the import {name:?} is not among its references; \
         register that file, and refer to it by this name"
    )
}

/// Returns the last file. The pool accepts the option `map_entry` for any message, and later panics if it is none.
fn added(pool: &DescriptorPool) -> Result<FileDescriptor, String> {
    let file = pool.files().last().expect("one was added");
    let is_key = |field: &FieldDescriptor| {
        !matches!(
            field.kind(),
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
                .all(|field| field.cardinality() != Cardinality::Repeated);
        if message.is_map_entry() && !is_entry {
            return Err(format!("{} is not the entry of a map", message.full_name()));
        }
        pending.extend(message.child_messages());
    }
    Ok(file)
}
