//! Parses a schema, and rewrites its JSON to the normal form: full names, sorted aliases, and primitives as strings. Unlike Avro's
//! canonical form, that keeps defaults and documentation.

use super::arrange::arrange;
use super::datum::Datum;
use super::decimal::Decimal;
use super::defaults;
use super::names::{check_name, full_name, name, qualify, split};
use super::types::{Field, Name, Schema, Symbols, Type, is_choice};
use crate::cells::TimeType;
use crate::json_text;
use crate::notes::Notes;
use crate::schema::Texts;
use serde_json::{Map, Value};
use std::collections::{HashMap, HashSet};

type Object = Map<String, Value>;

#[derive(Default)]
struct Parser {
    types: Vec<Type>,
    names: HashMap<String, usize>,
    /// The names of imports, which a schema may define again.
    imported: HashMap<String, usize>,
    /// Those of the document that was parsed last.
    notes: Notes,
    times: HashMap<usize, TimeType>,
}

impl Schema {
    pub(crate) fn parse(text: &str, imports: &[(&str, &str)]) -> Result<(Self, Texts), String> {
        let mut parser = Parser::default();
        for (name, text) in imports {
            parser
                .document(text)
                .map_err(|why| format!("the reference {name:?}: {why}"))?;
            parser.imported.extend(parser.names.drain());
        }
        let first_own = parser.types.len();
        let (root, mut texts) = parser.document(text)?;
        if let Err(why) = defaults::check(&parser.types, first_own) {
            texts.notes.add_defect(why);
        }
        let types = parser.types;
        let has_choices = types
            .iter()
            .any(|of| matches!(of, Type::Union(branches) if is_choice(&types, branches)));
        let schema = Self {
            types,
            root,
            has_choices,
            times: parser.times,
        };
        Ok((schema, texts))
    }
}

impl Parser {
    fn document(&mut self, text: &str) -> Result<(usize, Texts), String> {
        let first_own = self.types.len();
        self.standard_document(text).or_else(|why| {
            self.types.truncate(first_own);
            self.times.retain(|index, _| *index < first_own);
            self.names.clear();
            self.notes = Notes::default();
            self.notes.add_extension(why);
            self.standard_document(&arrange(text)?)
        })
    }

    /// Parses plain JSON that defines each type once, and before its use.
    fn standard_document(&mut self, text: &str) -> Result<(usize, Texts), String> {
        let mut json = json_text::parse(text)?;
        let root = self.parse(&mut json, "")?;
        let texts = Texts {
            given: json_text::compact(text),
            normal: json.to_string(),
            notes: std::mem::take(&mut self.notes),
        };
        Ok((root, texts))
    }

    fn add(&mut self, parsed: Type) -> usize {
        self.types.push(parsed);
        self.types.len() - 1
    }

    fn parse(&mut self, json: &mut Value, namespace: &str) -> Result<usize, String> {
        match json {
            Value::String(name) => self.named(name, namespace),
            Value::Array(branches) => self.union(branches, namespace),
            Value::Object(object) => {
                let parsed = self.object(object, namespace)?;
                if matches!(self.types[parsed], Type::Int | Type::Long)
                    && let Some(name) = object.get("logicalType").and_then(Value::as_str)
                    && let Some(time) = TimeType::named(name)
                {
                    self.times.insert(parsed, time);
                }
                if let Some(only) = object.get("type").filter(|_| object.len() == 1) {
                    *json = only.clone();
                }
                Ok(parsed)
            }
            other => Err(format!("{other} is not a type")),
        }
    }

    fn named(&mut self, name: &mut String, namespace: &str) -> Result<usize, String> {
        if let Some(primitive) = primitive(name) {
            return Ok(self.add(primitive));
        }
        let find = |name: &str| {
            self.names
                .get(name)
                .or_else(|| self.imported.get(name))
                .copied()
        };
        let found = find(&qualify(name, namespace)).or_else(|| find(name));
        let found = found.ok_or_else(|| {
            format!("the type {name:?} is not defined; define it, or add a reference")
        })?;
        self.types[found].name().clone_into(name);
        Ok(found)
    }

    fn union(&mut self, branches: &mut [Value], namespace: &str) -> Result<usize, String> {
        let branches = branches
            .iter_mut()
            .map(|branch| self.parse(branch, namespace))
            .collect::<Result<Vec<_>, _>>()?;
        let mut names = HashSet::new();
        for branch in branches.iter().map(|branch| &self.types[*branch]) {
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
        let decimal = Decimal::of_type(object);
        let kind = member(object, "type")?;
        let parsed = match kind.as_str() {
            Some("record" | "error") => return self.record(object, namespace),
            Some("array") => Type::Array(self.parse(member(object, "items")?, namespace)?),
            Some("map") => Type::Map(self.parse(member(object, "values")?, namespace)?),
            Some("bytes") => Type::Bytes(decimal),
            Some("enum") => Type::Enum(self.define(object, namespace)?, Box::new(symbols(object)?)),
            Some("fixed") => {
                let size = member(object, "size")?
                    .as_u64()
                    .and_then(|size| usize::try_from(size).ok());
                Type::Fixed(
                    self.define(object, namespace)?,
                    size.ok_or("the size of a fixed type must be a number from 0")?,
                    decimal,
                )
            }
            Some(name) if primitive(name).is_some() => return self.parse(kind, namespace),
            _ => {
                self.notes
                    .add_defect("a type is wrapped in a further {\"type\": ...}");
                return self.parse(kind, namespace);
            }
        };
        Ok(self.add(parsed))
    }

    /// Gives its name to the type that is added next.
    fn define(&mut self, object: &mut Object, enclosing: &str) -> Result<Name, String> {
        let full = full_name(object, enclosing)?;
        object.remove("namespace");
        if primitive(&full).is_some() {
            return Err(format!("{full:?} is the name of a primitive"));
        }
        let (namespace, _) = split(&full);
        if let Err(why) = namespace.split_terminator('.').try_for_each(check_name) {
            self.notes
                .add_defect(format!("the namespace of {full}: {why}"));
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
        let (namespace, _) = split(&full);
        let at = self.add(Type::Record(name, Vec::new()));
        let listed = object
            .get_mut("fields")
            .and_then(Value::as_array_mut)
            .ok_or_else(|| format!("the record {full} has no list of fields"))?;
        let mut parsed = Vec::new();
        let mut names = HashSet::new();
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
            .and_then(|json| self.parse(json, namespace))
            .map_err(|why| format!("{name}: {why}"))?;
        match object.get("order") {
            Some(order) if order == "ascending" => _ = object.remove("order"),
            Some(order) if !is_order(order) => self.notes.add_defect(format!(
                "the order of {name} is not ascending, descending or ignore"
            )),
            _ => {}
        }
        let default = object.get("default").map(Value::to_string);
        Ok(Field {
            name,
            of,
            aliases: aliases(object, "")?,
            default: default.as_deref().map(Datum::parse).transpose()?,
        })
    }
}

pub(super) fn primitive(name: &str) -> Option<Type> {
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
    all.into_iter().find(|primitive| primitive.name() == name)
}

fn member<'a>(object: &'a mut Object, name: &str) -> Result<&'a mut Value, String> {
    object
        .get_mut(name)
        .ok_or_else(|| format!("{name:?} is missing"))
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
            .map(|alias| qualify(alias, namespace)),
    );
    aliases.sort();
    if !aliases.is_empty() {
        // Without the dot, an alias without a namespace would get that of the type.
        let spell = |alias: &String| {
            if alias.contains('.') || namespace.is_empty() {
                alias.clone()
            } else {
                format!(".{alias}")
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
    if let Some(default) = default.filter(|symbol| !indexes.contains_key(*symbol)) {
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

fn is_order(order: &Value) -> bool {
    let order = order.as_str().unwrap_or_default().to_ascii_lowercase();
    matches!(order.as_str(), "ascending" | "descending" | "ignore")
}
