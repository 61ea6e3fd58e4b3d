//! Parses a schema, and rewrites its JSON to the normal form: full names, sorted aliases, and primitives as strings. Unlike Avro's
//! canonical form, that keeps defaults and documentation.
//!
//! Defaults are not checked against their types: connectors write some that do not match, and Confluent's registry accepts them.

use super::types::{Decimal, Field, Name, Schema, Symbols, Type};
use crate::json_text;
use crate::limits::NAME_BYTES_MAX;
use serde_json::{Map, Value};
use std::collections::{HashMap, HashSet};

type Object = Map<String, Value>;

#[derive(Default)]
struct Parser {
    types: Vec<Type>,
    names: HashMap<String, usize>,
    /// The names of imports, which a schema may define again.
    imported: HashMap<String, usize>,
}

impl Schema {
    /// Also returns the normal form.
    pub(crate) fn parse(text: &str, imports: &[(&str, &str)]) -> Result<(Self, Value), String> {
        let mut parser = Parser::default();
        for (name, text) in imports {
            parser
                .document(text)
                .map_err(|why| format!("the reference {name:?}: {why}"))?;
            parser.imported.extend(parser.names.drain());
        }
        let (root, normal) = parser.document(text)?;
        Ok((
            Self {
                types: parser.types,
                root,
            },
            normal,
        ))
    }
}

impl Parser {
    fn document(&mut self, text: &str) -> Result<(usize, Value), String> {
        let mut json = json_text::parse(text)?;
        Ok((self.parse(&mut json, "")?, json))
    }

    fn add(&mut self, it: Type) -> usize {
        self.types.push(it);
        self.types.len() - 1
    }

    fn parse(&mut self, json: &mut Value, namespace: &str) -> Result<usize, String> {
        match json {
            Value::String(name) => self.named(name, namespace),
            Value::Array(branches) => self.union(branches, namespace),
            Value::Object(object) => {
                let parsed = self.object(object, namespace)?;
                if let Some(only) = object.get("type").filter(|_| object.len() == 1) {
                    *json = only.clone();
                }
                Ok(parsed)
            }
            other => Err(format!("{other} is not a type")),
        }
    }

    fn named(&mut self, name: &mut String, namespace: &str) -> Result<usize, String> {
        if let Some(it) = primitive(name) {
            return Ok(self.add(it));
        }
        let find = |name: &str| {
            self.names
                .get(name)
                .or_else(|| self.imported.get(name))
                .copied()
        };
        let found = find(&qualify(name, namespace)).or_else(|| find(name));
        let found = found.ok_or_else(|| {
            format!(
                "the type {name:?} is not defined; define it before its use, or add a reference"
            )
        })?;
        self.types[found].name().clone_into(name);
        Ok(found)
    }

    fn union(&mut self, branches: &mut [Value], namespace: &str) -> Result<usize, String> {
        let branches = branches
            .iter_mut()
            .map(|it| self.parse(it, namespace))
            .collect::<Result<Vec<_>, _>>()?;
        let mut names = HashSet::new();
        for branch in branches.iter().map(|it| &self.types[*it]) {
            if matches!(branch, Type::Union(_)) {
                return Err("a union cannot contain another union".to_owned());
            }
            if !names.insert(branch.name()) {
                return Err(format!("a union contains {} twice", branch.name()));
            }
        }
        Ok(self.add(Type::Union(branches)))
    }

    fn object(&mut self, object: &mut Object, namespace: &str) -> Result<usize, String> {
        let (decimal, kind) = (decimal(object), member(object, "type")?);
        let parsed = match kind.as_str() {
            Some("record" | "error") => return self.record(object, namespace),
            Some("array") => Type::Array(self.parse(member(object, "items")?, namespace)?),
            Some("map") => Type::Map(self.parse(member(object, "values")?, namespace)?),
            Some("bytes") => Type::Bytes(decimal),
            Some("enum") => Type::Enum(self.define(object, namespace)?, Box::new(symbols(object)?)),
            Some("fixed") => {
                let size = member(object, "size")?
                    .as_u64()
                    .and_then(|it| usize::try_from(it).ok());
                Type::Fixed(
                    self.define(object, namespace)?,
                    size.ok_or("the size of a fixed type must be a number from 0")?,
                    decimal,
                )
            }
            _ => return self.parse(kind, namespace),
        };
        Ok(self.add(parsed))
    }

    /// Gives its name to the type that is added next.
    fn define(&mut self, object: &mut Object, enclosing: &str) -> Result<Name, String> {
        let namespace = object.remove("namespace");
        let full = qualify(
            name(object)?,
            namespace
                .as_ref()
                .and_then(Value::as_str)
                .unwrap_or(enclosing),
        );
        let (namespace, short) = full.rsplit_once('.').unwrap_or(("", &full));
        check_name(short)?;
        if full.len() > NAME_BYTES_MAX || primitive(&full).is_some() {
            return Err(format!(
                "{short:?} is the name of a primitive, or has more than {NAME_BYTES_MAX} bytes with its namespace"
            ));
        }
        if self.names.insert(full.clone(), self.types.len()).is_some() {
            return Err(format!("{full} is defined twice"));
        }
        object.insert("name".to_owned(), full.as_str().into());
        if namespace.is_empty() && !enclosing.is_empty() {
            object.insert("namespace".to_owned(), "".into());
        }
        Ok(Name {
            aliases: aliases(object, namespace)?,
            full,
        })
    }

    fn record(&mut self, object: &mut Object, enclosing: &str) -> Result<usize, String> {
        let name = self.define(object, enclosing)?;
        let full = name.full.clone();
        let (at, namespace) = (
            self.add(Type::Record(name, Vec::new())),
            full.rsplit_once('.').map_or("", |it| it.0),
        );
        let listed = object
            .get_mut("fields")
            .and_then(Value::as_array_mut)
            .ok_or_else(|| format!("the record {full} has no list of fields"))?;
        let (mut parsed, mut names) = (Vec::new(), HashSet::new());
        for field in listed {
            let field = self.field(
                field.as_object_mut().ok_or("a field must be an object")?,
                namespace,
            )?;
            if !names.insert(field.name.clone()) {
                return Err(format!("the record {full} has two fields {}", field.name));
            }
            parsed.push(field);
        }
        if let Type::Record(_, fields) = &mut self.types[at] {
            *fields = parsed;
        }
        Ok(at)
    }

    fn field(&mut self, object: &mut Object, namespace: &str) -> Result<Field, String> {
        let name = name(object)?.to_owned();
        check_name(&name)?;
        let of = member(object, "type")
            .and_then(|it| self.parse(it, namespace))
            .map_err(|why| format!("{name}: {why}"))?;
        if object.get("order").is_some_and(|it| it == "ascending") {
            object.remove("order");
        }
        Ok(Field {
            name,
            of,
            aliases: aliases(object, "")?,
            default: object.get("default").cloned(),
        })
    }
}

fn primitive(name: &str) -> Option<Type> {
    let all = [
        Type::Null,
        Type::Boolean,
        Type::Int,
        Type::Long,
        Type::Float,
        Type::Double,
        Type::Bytes(None),
        Type::String,
    ];
    all.into_iter().find(|it| it.name() == name)
}

fn member<'a>(object: &'a mut Object, name: &str) -> Result<&'a mut Value, String> {
    object
        .get_mut(name)
        .ok_or_else(|| format!("{name:?} is missing"))
}

fn name(object: &Object) -> Result<&str, &'static str> {
    object
        .get("name")
        .and_then(Value::as_str)
        .ok_or("a record, a field, an enum or a fixed type has no name")
}

fn check_name(name: &str) -> Result<(), String> {
    let is_valid = name.starts_with(|it: char| !it.is_numeric())
        && name.chars().all(|it| it.is_alphanumeric() || it == '_');
    match is_valid && name.len() <= NAME_BYTES_MAX {
        true => Ok(()),
        false => Err(format!(
            "invalid name {name:?}: a name has letters, digits and underscores, no digit first, and at most {NAME_BYTES_MAX} bytes"
        )),
    }
}

fn qualify(name: &str, namespace: &str) -> String {
    match name.contains('.') || namespace.is_empty() {
        true => name.trim_start_matches('.').to_owned(),
        false => format!("{namespace}.{name}"),
    }
}

fn strings(list: &Value) -> Option<Vec<&str>> {
    list.as_array()?.iter().map(Value::as_str).collect()
}

fn aliases(object: &mut Object, namespace: &str) -> Result<Vec<String>, String> {
    let Some(list) = object.remove("aliases") else {
        return Ok(Vec::new());
    };
    let mut aliases = Vec::from_iter(
        strings(&list)
            .ok_or("aliases must be a list of names")?
            .into_iter()
            .map(|it| qualify(it, namespace)),
    );
    aliases.sort();
    if !aliases.is_empty() {
        // Without the dot, an alias without a namespace would get that of the type.
        let spell = |it: &String| {
            if it.contains('.') || namespace.is_empty() {
                it.clone()
            } else {
                format!(".{it}")
            }
        };
        object.insert("aliases".to_owned(), aliases.iter().map(spell).collect());
    }
    Ok(aliases)
}

fn symbols(object: &Object) -> Result<Symbols, String> {
    let names = object
        .get("symbols")
        .and_then(strings)
        .ok_or("an enum has no list of symbols")?;
    let mut indexes = HashMap::new();
    for (at, name) in names.iter().enumerate() {
        check_name(name)?;
        if indexes.insert((*name).to_owned(), at).is_some() {
            return Err(format!("an enum has the symbol {name} twice"));
        }
    }
    let default = object.get("default").and_then(Value::as_str);
    if let Some(default) = default.filter(|it| !indexes.contains_key(*it)) {
        return Err(format!(
            "the default {default:?} of an enum is none of its symbols"
        ));
    }
    Ok(Symbols {
        names: names.into_iter().map(str::to_owned).collect(),
        indexes,
        has_default: default.is_some(),
    })
}

fn decimal(object: &Object) -> Decimal {
    object.get("logicalType").filter(|it| *it == "decimal")?;
    object
        .get("scale")
        .map_or(Some(0), |it| u8::try_from(it.as_u64()?).ok())
}
