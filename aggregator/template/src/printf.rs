//! Go's `printf`, including what it prints for a wrong verb or a wrong number of arguments.

use crate::budget::check_length;
use crate::escape::quote;
use crate::format::{exponential, shortest, significant, special};
use crate::value::Value;

/// Maximum width and precision of a format specifier.
const WIDTH_MAX: usize = 200;

/// A format specifier such as `%-8.2f`.
#[derive(Clone, Copy, Default)]
struct Spec<'a> {
    flags: &'a str,
    width: usize,
    precision: Option<usize>,
    bytes_max: usize,
}

/// The position in a format and in its arguments.
struct Cursor<'a> {
    rest: &'a str,
    values: &'a [Value],
    next: usize,
    /// An index such as `%[2]d` was used, so unused arguments are not reported.
    is_reordered: bool,
}

/// Formats `values` according to `format`.
pub(crate) fn printf(format: &str, values: &[Value], bytes_max: usize) -> Result<String, String> {
    let mut out = String::new();
    let mut cursor = Cursor { rest: format, values, next: 0, is_reordered: false };
    while let Some((before, after)) = cursor.rest.split_once('%') {
        out.push_str(before);
        cursor.rest = after;

        let (spec, has_index) = cursor.spec(bytes_max);
        let mut chars = cursor.rest.chars();
        match (chars.next(), values.get(cursor.next)) {
            (None, _) => out.push_str("%!(NOVERB)"),
            (Some('%'), _) => out.push('%'),
            (Some(verb), None) if has_index => out.push_str(&format!("%!{verb}(BADINDEX)")),
            (Some(verb), None) => out.push_str(&format!("%!{verb}(MISSING)")),
            (Some(verb), Some(value)) => {
                cursor.next += 1;
                out.push_str(&spec.value(verb, value)?);
            }
        }

        check_length(out.len(), bytes_max)?;
        cursor.rest = chars.as_str();
    }

    out.push_str(cursor.rest);
    if !cursor.is_reordered
        && let Some(extra @ [_, ..]) = values.get(cursor.next..)
    {
        let describe = |value: &Value| match value {
            Value::Nil => "<nil>".to_owned(),
            _ => format!("{}={value}", type_name(value)),
        };
        out.push_str(&format!("%!(EXTRA {})", extra.iter().map(describe).collect::<Vec<_>>().join(", ")));
    }
    Ok(out)
}

impl<'a> Cursor<'a> {
    /// Reads up to the verb. Also returns whether an index selects the argument.
    fn spec(&mut self, bytes_max: usize) -> (Spec<'a>, bool) {
        let flags = self.take(|c| "-+0# ".contains(c));
        let mut has_index = self.index();
        let width = self.number().unwrap_or(0);
        let precision = self.rest.strip_prefix('.').map(|rest| {
            self.rest = rest;
            self.index();
            self.number().unwrap_or(0)
        });
        has_index |= self.index();
        (Spec { flags, width, precision, bytes_max }, has_index)
    }

    fn take(&mut self, is_part: fn(char) -> bool) -> &'a str {
        let taken;
        (taken, self.rest) = self.rest.split_at(self.rest.find(|c| !is_part(c)).unwrap_or(self.rest.len()));
        taken
    }

    fn index(&mut self) -> bool {
        let Some(inner) = self.rest.strip_prefix('[') else { return false };
        let after = inner.trim_start_matches(|c: char| c.is_ascii_digit());
        let number = inner[..inner.len() - after.len()].parse::<usize>().ok();
        let Some((number, rest)) = number.zip(after.strip_prefix(']')) else { return false };
        self.rest = rest;
        self.next = number.wrapping_sub(1);
        self.is_reordered = true;
        true
    }

    /// Digits, or `*` for the next argument.
    fn number(&mut self) -> Option<usize> {
        if let (Some(rest), Some(Value::Int(number))) =
            (self.rest.strip_prefix('*'), self.values.get(self.next))
        {
            self.rest = rest;
            self.next += 1;
            return Some(number.unsigned_abs().min(WIDTH_MAX as u64) as usize);
        }
        let digits = self.take(|c| c.is_ascii_digit());
        (!digits.is_empty()).then(|| digits.parse().unwrap_or(WIDTH_MAX).min(WIDTH_MAX))
    }
}

impl Spec<'_> {
    fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    fn value(&self, verb: char, value: &Value) -> Result<String, String> {
        let text = match (verb, value) {
            ('T', _) => Some(self.pad(type_name(value))),
            ('v', Value::Nil) => Some(self.pad("<nil>")),
            (_, Value::Nil) => return Ok(format!("%!{verb}(<nil>)")),
            ('t' | 'v', Value::Bool(_)) => Some(self.pad(&value.to_string())),
            (_, Value::Bool(_)) => None,
            (_, Value::Int(number)) => self.integer(verb, *number),
            (_, Value::Float(number)) => self.float(verb, *number),
            (_, Value::Text(text)) => self.text(verb, text),
            ('d' | 'b' | 'o' | 'c', Value::Duration(number) | Value::Named(number, _)) => {
                self.integer(verb, *number)
            }
            (_, Value::Labels(labels)) => {
                let pairs = labels.iter().map(|(name, value)| (name, Value::text(value)));
                return self.map(verb, pairs);
            }
            (_, Value::Map(map)) => {
                return self.map(verb, map.iter().map(|(name, value)| (&**name, value.clone())));
            }
            _ => self.text(verb, &value.to_string()),
        };
        // Width and precision also apply to the value inside the complaint.
        text.map_or_else(|| Ok(format!("%!{verb}({}={})", type_name(value), self.value('v', value)?)), Ok)
    }

    fn map<'v>(&self, verb: char, pairs: impl Iterator<Item = (&'v str, Value)>) -> Result<String, String> {
        let mut out = String::new();
        for (name, value) in pairs {
            out.push_str(&format!(
                "{}:{} ",
                self.value(verb, &Value::text(name))?,
                self.value(verb, &value)?
            ));
            check_length(out.len(), self.bytes_max)?;
        }
        Ok(format!("map[{}]", out.strip_suffix(' ').unwrap_or_default()))
    }

    fn text(&self, verb: char, text: &str) -> Option<String> {
        let longest = self.precision.unwrap_or(usize::MAX);
        let cut = || text.chars().take(longest).collect::<String>();
        let hex = || text.bytes().take(longest).map(|byte| format!("{byte:02x}")).collect::<String>();
        Some(self.pad(&match verb {
            'v' if self.has('#') => quote(&cut(), '"'),
            's' | 'v' => cut(),
            'q' => quote(&cut(), '"'),
            'x' => hex(),
            'X' => hex().to_ascii_uppercase(),
            _ => return None,
        }))
    }

    fn integer(&self, verb: char, number: i64) -> Option<String> {
        let size = number.unsigned_abs();
        let character =
            u32::try_from(number).ok().and_then(char::from_u32).unwrap_or(char::REPLACEMENT_CHARACTER);
        let (prefix, digits) = match verb {
            'd' | 'v' => ("", size.to_string()),
            'b' => ("0b", format!("{size:b}")),
            'o' => ("0", format!("{size:o}")),
            'x' => ("0x", format!("{size:x}")),
            'X' => ("0X", format!("{size:X}")),
            'c' => return Some(self.pad(&character.to_string())),
            'q' => return Some(self.pad(&quote(&character.to_string(), '\''))),
            'U' => return Some(self.pad(&format!("U+{size:04X}"))),
            _ => return None,
        };

        let sign = if number < 0 { "-" } else { "" };
        let prefix = if self.has('#') { prefix } else { "" };
        let text = format!("{sign}{prefix}{digits:0>0$}", self.precision.unwrap_or(0));
        Some(self.signed(verb, &text, self.precision.is_none()))
    }

    fn float(&self, verb: char, number: f64) -> Option<String> {
        let precision = self.precision.unwrap_or(6);
        let text = match verb {
            'v' | 'g' | 'G' => {
                self.precision.map_or_else(|| shortest(number), |digits| significant(number, digits))
            }
            'f' | 'F' => format!("{number:.precision$}"),
            'e' | 'E' => {
                let text = format!("{number:.precision$e}");
                let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
                exponential(mantissa, exponent.parse().unwrap_or(0))
            }
            _ => return None,
        };

        let text = if verb.is_ascii_uppercase() { text.to_ascii_uppercase() } else { text };
        Some(self.signed(verb, &special(number).unwrap_or(text), number.is_finite()))
    }

    /// Adds the requested sign to a number, and pads it. Zeros go after the sign.
    fn signed(&self, verb: char, text: &str, takes_zeros: bool) -> String {
        let digits = text.trim_start_matches(['-', '+']);
        let sign = match &text[..text.len() - digits.len()] {
            "" if self.has('+') && verb != 'v' => "+",
            "" if self.has(' ') => " ",
            own => own,
        };
        match (self.has('-'), self.has('0') && takes_zeros) {
            (true, _) => self.pad(&format!("{sign}{digits}")),
            (false, true) => format!("{sign}{digits:0>0$}", self.width.saturating_sub(sign.len())),
            (false, false) => format!("{:>1$}", format!("{sign}{digits}"), self.width),
        }
    }

    fn pad(&self, text: &str) -> String {
        let width = self.width;
        match (self.has('-'), self.has('0')) {
            (true, _) => format!("{text:<width$}"),
            (false, true) => format!("{text:0>width$}"),
            (false, false) => format!("{text:>width$}"),
        }
    }
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Nil => "<nil>",
        Value::Bool(_) => "bool",
        Value::Int(_) => "int",
        Value::Float(_) => "float64",
        Value::Text(_) => "string",
        Value::Labels(_) => "map[string]string",
        Value::Map(_) => "map[string]interface {}",
        Value::Time(_) => "time.Time",
        Value::Duration(_) => "time.Duration",
        _ => "value",
    }
}
