//! Changes a file that Confluent's registry accepts until `prost-reflect` accepts it too. No repair
//! changes the encoding of records, and the printed text has all that a repair has removed.
//!
//! The descriptor is edited as a dynamic message, because only that keeps custom options.

use std::collections::{HashMap, HashSet};

use prost::Message as _;
use prost_reflect::prost_types::{FieldDescriptorProto, FileDescriptorProto, UninterpretedOption};
use prost_reflect::{
    DynamicMessage, FileDescriptor, MessageDescriptor, ReflectMessage as _, Value,
};

use super::options;

/// The substitute name of a field is its name, this mark and its number.
const MARK: &str = "LaminarmqSubstitute";

/// The numbers of fields and the indexes that lead to a declaration in a descriptor.
type Path = Vec<i32>;

/// What was removed from a file.
#[derive(Debug, Default)]
pub(super) struct Repairs {
    pub(super) missing_imports: Vec<String>,
    /// As `name = value`.
    options: HashMap<Path, Vec<String>>,
    /// The fields with substitute names, and the `json_name` that each had.
    substituted: HashMap<Path, Option<String>>,
}

impl Repairs {
    pub(super) fn has_substitutes(&self) -> bool {
        !self.substituted.is_empty()
    }

    pub(super) fn options(&self, path: &[i32]) -> &[String] {
        self.options.get(path).map_or(&[], Vec::as_slice)
    }

    /// The field at `path` as it was declared.
    pub(super) fn declared_field(
        &self,
        path: &[i32],
        field: &FieldDescriptorProto,
    ) -> FieldDescriptorProto {
        let mut field = field.clone();
        if let Some(json_name) = self.substituted.get(path) {
            field.name = std::mem::replace(&mut field.json_name, json_name.clone());
        }
        field
    }

    /// The encoded descriptor for clients, with the declared names.
    pub(super) fn descriptor(&self, file: &FileDescriptor) -> Vec<u8> {
        let encoded = file.encode_to_vec();
        if !self.has_substitutes() {
            return encoded;
        }
        let mut draft = Draft::decode(&encoded).expect("it was decoded for its repair");
        draft.visit(|field, path, _| {
            let Some(json_name) = self.substituted.get(path) else {
                return;
            };
            if let Some(name) = field.take_field_by_name("json_name") {
                field.set_field_by_name("name", name);
            }
            if let Some(json_name) = json_name {
                field.set_field_by_name("json_name", Value::String(json_name.clone()));
            }
        });
        draft.encode()
    }
}

/// The name of a field without the suffix of a substitute.
pub(super) fn declared_name(name: &str) -> &str {
    name.rsplit_once(MARK)
        .map_or(name, |(declared, _)| declared)
}

/// Gives the members in the JSON of a record their declared names.
pub(super) fn restore_names(json: &str) -> String {
    let mut pieces = json.split(MARK);
    let mut restored = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let rest = piece.trim_start_matches(|digit: char| digit.is_ascii_digit());
        if rest.len() < piece.len() && rest.starts_with("\":") {
            restored.push_str(rest);
        } else {
            restored.extend([MARK, piece]);
        }
    }
    restored
}

/// The options that are still interpreted.
#[derive(Clone, Copy)]
pub(super) enum KeptOptions {
    /// Those of Protobuf and of Confluent.
    BuiltIn,
    /// Those that records depend on.
    Encoding,
}

impl KeptOptions {
    /// `standard` has the options of Protobuf for this kind of declaration.
    fn contains(self, name: &str, standard: &MessageDescriptor) -> bool {
        let is_standard = standard.get_field_by_name(name).is_some();
        match self {
            Self::BuiltIn => is_standard || name.starts_with("(.confluent."),
            Self::Encoding => is_standard && matches!(name, "packed" | "allow_alias" | "map_entry"),
        }
    }
}

/// A file that is being repaired.
pub(super) struct Draft {
    file: DynamicMessage,
    repairs: Repairs,
}

impl Draft {
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let file = DynamicMessage::decode(FileDescriptorProto::default().descriptor(), bytes);
        Ok(Self {
            file: file.map_err(|error| error.to_string())?,
            repairs: Repairs::default(),
        })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        self.file.encode_to_vec()
    }

    pub(super) fn into_repairs(self) -> Repairs {
        self.repairs
    }

    pub(super) fn replace_imports(&mut self, missing: &[String], added: &[String]) {
        let declared = std::mem::take(list(&mut self.file, "dependency"));
        let public = std::mem::take(list(&mut self.file, "public_dependency"));
        let public: HashSet<_> = public.iter().filter_map(Value::as_i32).collect();
        self.file.clear_field_by_name("weak_dependency");

        let mut skipped: HashSet<_> = missing.iter().map(String::as_str).collect();
        let names = declared
            .iter()
            .filter_map(Value::as_str)
            .chain(added.iter().map(String::as_str));
        let kept = (0..).zip(names).filter(|(_, name)| skipped.insert(name));
        for (index, (declared_index, name)) in (0..).zip(kept) {
            list(&mut self.file, "dependency").push(Value::String(name.to_owned()));
            if public.contains(&declared_index) {
                list(&mut self.file, "public_dependency").push(Value::I32(index));
            }
        }
        self.repairs.missing_imports.extend_from_slice(missing);
    }

    /// Without a dot before it, a package such as `io.confluent` hides such a name. Returns whether
    /// the file has any of these options.
    pub(super) fn qualify_confluent_options(&mut self) -> bool {
        let mut is_found = false;
        self.visit(|declaration, _, _| {
            let Some(all) = options_of(declaration) else {
                return;
            };
            for option in list(all, "uninterpreted_option")
                .iter_mut()
                .filter_map(Value::as_message_mut)
            {
                let first = list(option, "name")
                    .first_mut()
                    .and_then(Value::as_message_mut);
                let name =
                    first.and_then(|part| part.get_field_by_name_mut("name_part")?.as_string_mut());
                let Some(name) = name else { continue };
                if name.starts_with("confluent.") {
                    name.insert(0, '.');
                }
                is_found |= name.starts_with(".confluent.");
            }
        });
        is_found
    }

    pub(super) fn remove_options_except(&mut self, kept: KeptOptions) {
        self.visit(|declaration, path, repairs| {
            let Some(all) = options_of(declaration) else {
                return;
            };
            let standard = all.descriptor();
            list(all, "uninterpreted_option").retain(|option| {
                let option = option
                    .as_message()
                    .and_then(|option| option.transcode_to().ok());
                let option: UninterpretedOption = option.unwrap_or_default();
                let (name, value) = options::uninterpreted(&option);
                let is_kept = kept.contains(&name, &standard);
                if !is_kept {
                    repairs
                        .options
                        .entry(path.to_vec())
                        .or_default()
                        .push(format!("{name} = {value}"));
                }
                is_kept
            });
        });
    }

    /// The pool rejects fields whose names differ only in case and underscores, such as `id` and
    /// `_id`. Each gets a substitute, and its name as `json_name`, by which JSON is still read.
    pub(super) fn substitute_similar_names(&mut self) {
        let mut counts = HashMap::<_, usize>::new();
        self.visit(|field, path, _| {
            if let Some(key) = similarity_key(field, path) {
                *counts.entry(key).or_default() += 1;
            }
        });
        self.visit(|field, path, repairs| {
            if similarity_key(field, path).is_none_or(|key| counts[&key] == 1) {
                return;
            }
            let declared: FieldDescriptorProto = field.transcode_to().unwrap_or_default();
            let substitute = format!("{}{MARK}{}", declared.name(), declared.number());
            field.set_field_by_name("name", Value::String(substitute));
            field.set_field_by_name("json_name", Value::String(declared.name().to_owned()));
            repairs
                .substituted
                .insert(path.to_vec(), declared.json_name);
        });
    }

    /// Calls `edit` for the file and for each of its declarations.
    fn visit(&mut self, mut edit: impl FnMut(&mut DynamicMessage, &[i32], &mut Repairs)) {
        let mut pending = vec![(&mut self.file, Path::new())];
        while let Some((declaration, path)) = pending.pop() {
            edit(declaration, &path, &mut self.repairs);
            for (field, value) in declaration.fields_mut() {
                let children = value
                    .as_list_mut()
                    .into_iter()
                    .flatten()
                    .filter_map(Value::as_message_mut);
                for (index, child) in (0..).zip(children) {
                    let steps = [field.number().cast_signed(), index];
                    pending.push((child, [&path[..], &steps].concat()));
                }
            }
        }
    }
}

/// Equal for the similar fields of one message. Other declarations have none.
fn similarity_key(declaration: &DynamicMessage, path: &[i32]) -> Option<(Path, String)> {
    if declaration.descriptor().name() != "FieldDescriptorProto"
        || declaration.has_field_by_name("extendee")
    {
        return None;
    }
    let (_, siblings) = path.split_last()?;
    let name = declaration.get_field_by_name("name")?;
    Some((
        siblings.to_vec(),
        name.as_str()?.replace('_', "").to_ascii_lowercase(),
    ))
}

fn list<'a>(message: &'a mut DynamicMessage, name: &str) -> &'a mut Vec<Value> {
    message
        .get_field_by_name_mut(name)
        .and_then(Value::as_list_mut)
        .expect("a repeated field of descriptor.proto")
}

fn options_of(declaration: &mut DynamicMessage) -> Option<&mut DynamicMessage> {
    if !declaration.has_field_by_name("options") {
        return None;
    }
    declaration
        .get_field_by_name_mut("options")?
        .as_message_mut()
}
