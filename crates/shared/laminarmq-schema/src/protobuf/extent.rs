//! Checks the limits of a file before the libraries spend time or stack on it.

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
};

use crate::json_text::too_deep;
use crate::limits::{DECLARATIONS_MAX, NAME_BYTES_MAX, NESTING_MAX};

pub(super) fn check_declarations(file: &FileDescriptorProto) -> Result<(), String> {
    let prefix = file.package().len();
    let mut extent = Extent::default();
    extent.scope(prefix, &file.message_type, &file.enum_type, &file.extension);
    for service in &file.service {
        let methods = service.method.iter().map(|method| method.name());
        extent.names(prefix + service.name().len(), methods.chain([""]));
    }
    if extent.declarations + file.dependency.len() > DECLARATIONS_MAX {
        return Err(format!("it has more than {DECLARATIONS_MAX} declarations"));
    }
    if extent.name_bytes > NAME_BYTES_MAX {
        return Err(format!(
            "it has a full name with more than {NAME_BYTES_MAX} bytes"
        ));
    }
    Ok(())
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
        self.names(prefix, extensions.iter().map(|extension| extension.name()));
        for enumeration in enums {
            self.names(
                prefix,
                enumeration
                    .value
                    .iter()
                    .map(|value| value.name())
                    .chain([enumeration.name()]),
            );
            self.declarations += enumeration.reserved_range.len() + enumeration.reserved_name.len();
        }
        for message in messages {
            let prefix = prefix + 1 + message.name().len();
            self.names(
                prefix,
                message
                    .field
                    .iter()
                    .map(|field| field.name())
                    .chain(message.oneof_decl.iter().map(|oneof| oneof.name()))
                    .chain([""]),
            );
            self.declarations += message.reserved_range.len()
                + message.reserved_name.len()
                + message.extension_range.len();
            self.scope(
                prefix,
                &message.nested_type,
                &message.enum_type,
                &message.extension,
            );
        }
    }
}

/// The parser recurses for each bracket, and for each dot in the name of an option.
pub(super) fn check_nesting(text: &str) -> Result<(), String> {
    let mut rest = text.as_bytes();
    let mut depth = 0_usize;
    let mut dots = 0;
    while let [first, tail @ ..] = rest {
        let after = |end: &[u8]| {
            tail.windows(end.len())
                .skip(1)
                .position(|window| window == end)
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
