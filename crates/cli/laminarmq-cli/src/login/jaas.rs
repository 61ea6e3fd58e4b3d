//! The value of `sasl.jaas.config`: `CLASS required NAME="VALUE" ... ;`, and files with sections of such modules. Errors never repeat a part of it.

use std::iter::Peekable;
use std::str::Chars;

use laminarmq_security::Secret;

const SYNTAX: &str = "want CLASS required username=\"NAME\" password=\"PASSWORD\"; on one line, \
    or on lines that end with a backslash and nothing after it";
const BROKER_SYNTAX: &str = "want CLASS required user_NAME=\"PASSWORD\" ...;";
const MODULES: &str =
    "only ScramLoginModule, PlainLoginModule and OAuthBearerLoginModule are supported";

#[derive(PartialEq)]
enum Token {
    Text(String),
    Equals,
    End,
    Brace,
}

/// Returns the user and the password. A module for tokens has neither.
pub(super) fn credentials(text: &str) -> Result<(Option<String>, Option<Secret>), &'static str> {
    let tokens = tokens(text, "").ok_or(SYNTAX)?;
    let tokens = tokens.strip_suffix(&[Token::End]).unwrap_or(&tokens);
    let [Token::Text(class), Token::Text(_control_flag), options @ ..] = tokens else {
        return Err(SYNTAX);
    };
    match class.rsplit('.').next() {
        Some("ScramLoginModule" | "PlainLoginModule") => {}
        Some("OAuthBearerLoginModule") => return Ok((None, None)),
        _ => {
            return Err(MODULES);
        }
    }
    let mut user = None;
    let mut password = None;
    for option in options.chunks(3) {
        let [Token::Text(name), Token::Equals, Token::Text(value)] = option else {
            return Err(SYNTAX);
        };
        match name.as_str() {
            "username" => user = Some(value.clone()),
            "password" => password = Some(Secret::new(value)),
            "tokenauth" if value.eq_ignore_ascii_case("true") => {
                return Err("delegation tokens are not supported");
            }
            _ => {}
        }
    }
    match user {
        Some(user) if !user.is_empty() => Ok((Some(user), password)),
        _ => Err(SYNTAX),
    }
}

/// The names and passwords of users.
pub type Users = Vec<(String, Secret)>;

/// The users that the modules of a broker define, as `user_NAME="PASSWORD"`.
pub fn users(text: &str) -> Result<Users, &'static str> {
    users_of(&tokens(text, "").ok_or(BROKER_SYNTAX)?)
}

/// The same for one section of a file. `None`: it has no section with this name.
pub fn users_in_section(file: &str, name: &str) -> Result<Option<Users>, &'static str> {
    let tokens = tokens(file, "{}").ok_or(BROKER_SYNTAX)?;
    let parts = Vec::from_iter(tokens.split(|it| *it == Token::Brace));
    let name = Token::Text(name.to_owned());
    let (sections, _) = parts.as_chunks();
    let section = sections.iter().find(|[head, _]| head.last() == Some(&name));
    section.map(|[_, modules]| users_of(modules)).transpose()
}

fn users_of(modules: &[Token]) -> Result<Users, &'static str> {
    let mut users = Users::new();
    for module in modules
        .split(|it| *it == Token::End)
        .filter(|it| !it.is_empty())
    {
        let [Token::Text(class), Token::Text(_control_flag), options @ ..] = module else {
            return Err(BROKER_SYNTAX);
        };
        match class.rsplit('.').next() {
            Some("PlainLoginModule") => {}
            // They have only the login of the broker itself.
            Some("ScramLoginModule" | "OAuthBearerLoginModule") => continue,
            _ => return Err(MODULES),
        }
        for option in options.chunks(3) {
            let [Token::Text(name), Token::Equals, Token::Text(value)] = option else {
                return Err(BROKER_SYNTAX);
            };
            users.extend(
                name.strip_prefix("user_")
                    .map(|user| (user.to_owned(), Secret::new(value))),
            );
        }
    }
    Ok(users)
}

/// Only a file has `braces`. `None`: a quote or a comment is not closed.
fn tokens(text: &str, braces: &str) -> Option<Vec<Token>> {
    let mut tokens = Vec::new();
    let mut chars = text.chars().peekable();
    while let Some(first) = chars.next() {
        match first {
            '=' => tokens.push(Token::Equals),
            ';' => tokens.push(Token::End),
            '"' | '\'' => tokens.push(Token::Text(quoted(&mut chars, first)?)),
            '/' if chars.next_if_eq(&'/').is_some() => {
                while chars.next_if(|c| *c != '\n').is_some() {}
            }
            '/' if chars.next_if_eq(&'*').is_some() => {
                while chars.next()? != '*' || chars.next_if_eq(&'/').is_none() {}
            }
            _ if braces.contains(first) => tokens.push(Token::Brace),
            // Compose files continue a line as a `server.properties` does.
            '\\' if chars.next_if_eq(&'\n').is_some() => {}
            _ if first.is_whitespace() => {}
            _ => {
                let mut word = String::from(first);
                while let Some(next) = chars.next_if(|c| {
                    !c.is_whitespace() && !"=;\"'".contains(*c) && !braces.contains(*c)
                }) {
                    word.push(next);
                }
                tokens.push(Token::Text(word));
            }
        }
    }
    Some(tokens)
}

/// Has the escapes of Java's `StreamTokenizer`.
fn quoted(chars: &mut Peekable<Chars<'_>>, quote: char) -> Option<String> {
    let mut text = String::new();
    loop {
        text.push(match chars.next()? {
            '\\' => match chars.next()? {
                'a' => '\u{7}',
                'b' => '\u{8}',
                'f' => '\u{c}',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'v' => '\u{b}',
                first @ '0'..='7' => octal(first, chars)?,
                other => other,
            },
            other if other == quote => return Some(text),
            other => other,
        });
    }
}

/// At most `\377`.
fn octal(first: char, chars: &mut Peekable<Chars<'_>>) -> Option<char> {
    let mut code = first.to_digit(8)?;
    for _ in 0..if first <= '3' { 2 } else { 1 } {
        if let Some(digit) = chars.next_if(|c| c.is_digit(8)) {
            code = code * 8 + digit.to_digit(8)?;
        }
    }
    char::from_u32(code)
}
