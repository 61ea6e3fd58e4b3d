//! The parts of a line, as Kafka's console scripts, kcat and `rpk topic produce` describe them.
//!
//! For `consume` they become a format (`-f`), for `produce` the delimiter between key and value (`-K`).

/// The parts of a line. The fields of a record are in the order in which Kafka's script prints them.
#[derive(Debug, Default)]
pub(super) struct Layout {
    timestamp: bool,
    partition: bool,
    /// The token: Kafka's script labels it.
    offset: Option<&'static str>,
    headers: bool,
    key: bool,
    without_value: bool,
    /// Follows each field but the last.
    separator: Option<String>,
    /// Follows each record.
    end: Option<String>,
    /// Printed for null.
    null: Option<String>,
    /// The first position to read, and the one to stop at.
    from: Option<String>,
    to: Option<String>,
    /// Lines of the input begin with a key.
    parses_key: bool,
    /// A line without a key is a record too.
    allows_no_key: bool,
    /// Words that need no further part.
    words: Vec<String>,
}

impl Layout {
    /// A property of Kafka's console consumer.
    pub(super) fn printed(&mut self, text: &str) -> Result<(), String> {
        let (name, value) = property(text)?;
        let is_on = || match value.to_ascii_lowercase().as_str() {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(format!("`{text}` is neither true nor false")),
        };
        match name {
            "print.timestamp" => self.timestamp = is_on()?,
            "print.partition" => self.partition = is_on()?,
            "print.offset" => self.offset = is_on()?.then_some("Offset:%o"),
            "print.headers" => self.headers = is_on()?,
            "print.key" => self.key = is_on()?,
            "print.value" => self.without_value = !is_on()?,
            "key.separator" => self.separator = Some(value.to_owned()),
            "line.separator" => self.end = Some(value.to_owned()),
            "null.literal" => self.null = Some(value.to_owned()),
            _ => {
                return Err(unknown(
                    name,
                    "-f sets the format, see `laminarmq consume --help`",
                ));
            }
        }
        Ok(())
    }

    /// `--from 5 --to 10` is `-o 5:10`.
    pub(super) fn from(&mut self, place: &str) -> Result<(), String> {
        self.from = Some(place.to_owned());
        Ok(())
    }

    pub(super) fn to(&mut self, place: &str) -> Result<(), String> {
        self.to = Some(place.to_owned());
        Ok(())
    }

    /// The key before the value, as with `print.key`.
    pub(super) fn key_first(&mut self) -> Result<(), String> {
        self.key = true;
        Ok(())
    }

    /// `kcat -C -K`: the key and this delimiter before the value.
    pub(super) fn key_before(&mut self, delimiter: &str) -> Result<(), String> {
        self.key = true;
        self.separator = Some(delimiter.to_owned());
        Ok(())
    }

    /// `kcat -C -D`: this delimiter after each record.
    pub(super) fn end_with(&mut self, delimiter: &str) -> Result<(), String> {
        self.end = Some(delimiter.to_owned());
        Ok(())
    }

    /// `kcat -C -O`: the offset before the key.
    pub(super) fn offset_before(&mut self) -> Result<(), String> {
        self.offset = Some("%o");
        Ok(())
    }

    /// A property of Kafka's console producer.
    pub(super) fn parsed(&mut self, text: &str) -> Result<(), String> {
        let (name, value) = property(text)?;
        match (name, value) {
            ("parse.key", _) => self.parses_key = value.eq_ignore_ascii_case("true"),
            ("key.separator", _) => self.separator = Some(value.to_owned()),
            ("ignore.error", "true") => {
                self.allows_no_key = true;
                self.words = ["--on-error", "skip"].map(String::from).to_vec();
            }
            ("ignore.error" | "parse.headers", "false") => {}
            _ => {
                let instead = "--input json takes records with keys, headers and nulls";
                return Err(unknown(name, instead));
            }
        }
        Ok(())
    }

    /// The input format of `rpk topic produce`: `%k`, a delimiter, `%v`, a delimiter.
    pub(super) fn read_as(&mut self, text: &str) -> Result<(), String> {
        if let form @ ("json" | "csv" | "text") = text {
            self.words = ["--input", form].map(String::from).to_vec();
            return Ok(());
        }
        let wrong = || {
            format!(
                "`{text}` is not a format like `%v\\n` or `%k:%v\\n`; --input json takes records with headers and \
                 partitions"
            )
        };
        let (before, end) = text.split_once("%v").ok_or_else(wrong)?;
        if let Some(delimiter) = before.strip_prefix("%k") {
            self.parses_key = true;
            self.separator = Some(delimiter.to_owned());
        } else if !before.is_empty() {
            return Err(wrong());
        }
        let is_delimiter = |text: &str| !text.contains(['%', '{']);
        if !is_delimiter(end) || !self.separator.as_deref().is_none_or(is_delimiter) {
            return Err(wrong());
        }
        if !matches!(end, "" | "\\n" | "\n") {
            self.words = ["-D", end].map(String::from).to_vec();
        }
        Ok(())
    }

    /// The flags of ours.
    pub(super) fn words(&self) -> Vec<String> {
        let mut words = self.words.clone();
        let separator = self.separator.as_deref().unwrap_or("\\t");
        if self.parses_key {
            words.extend([String::from("-K"), separator.to_owned()]);
            words.extend((!self.allows_no_key).then(|| String::from("--require-key")));
        }
        let tokens = [
            (self.timestamp, "CreateTime:%T"),
            (self.partition, "Partition:%p"),
            (self.offset.is_some(), self.offset.unwrap_or_default()),
            (self.headers, "%h"),
            (self.key, "%k"),
            (!self.without_value, "%s"),
        ];
        let tokens = tokens.into_iter().filter(|(is_printed, _)| *is_printed);
        let tokens: Vec<&str> = tokens.map(|(_, token)| token).collect();
        if tokens != ["%s"] || self.end.is_some() {
            let end = self.end.as_deref().unwrap_or("\\n");
            let format = tokens.join(&literal(separator)) + &literal(end);
            words.extend([String::from("-f"), format]);
        }
        let place = match (&self.from, &self.to) {
            (from, Some(to)) => Some(format!("{}:{to}", from.as_deref().unwrap_or("start"))),
            (from, None) => from.clone(),
        };
        words.extend(
            place
                .into_iter()
                .flat_map(|place| [String::from("-o"), place]),
        );
        if let Some(null) = &self.null {
            words.extend([String::from("--null"), null.clone()]);
        }
        words
    }
}

fn property(text: &str) -> Result<(&str, &str), String> {
    let (name, value) = text
        .split_once('=')
        .ok_or_else(|| format!("`{text}` is not KEY=VALUE"))?;
    Ok((name.trim(), value))
}

fn unknown(name: &str, instead: &str) -> String {
    format!("laminarmq has no property `{name}`; {instead}")
}

/// Text in a format. Escapes such as `\t` keep their meaning.
fn literal(text: &str) -> String {
    text.replace('%', "%%")
}
