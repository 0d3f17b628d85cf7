//! Splits a TCP stream into messages. Each is preceded by its length or ends with a line break or NUL (RFC 6587).

/// A longer message is passed on in parts.
pub(super) const MESSAGE_BYTES_MAX: usize = 64 << 10;

#[derive(Default)]
pub(super) struct Framer {
    buffer: Vec<u8>,
    /// The bytes before this offset were passed on.
    used: usize,
    /// What is left of a message whose length was given.
    remaining: usize,
    /// The sender has ended a message, so a pause is no end.
    has_ended_one: bool,
}

impl Framer {
    /// Where new bytes are appended.
    pub(super) fn buffer(&mut self) -> &mut Vec<u8> {
        self.buffer.drain(..std::mem::take(&mut self.used));
        &mut self.buffer
    }

    /// Whether it holds a message from a sender that may never send a line break.
    pub(super) fn awaits_line_break(&self) -> bool {
        !self.has_ended_one
            && self.remaining == 0
            && self.buffer.get(self.used).is_some_and(|first| !first.is_ascii_digit())
    }

    /// The next message. `is_forced` also takes an incomplete one.
    pub(super) fn next(&mut self, is_forced: bool) -> Option<Vec<u8>> {
        if self.remaining == 0 {
            self.used += self.buffer[self.used..].iter().take_while(|byte| b"\r\n\0".contains(byte)).count();
            if let Some((length, prefix)) = declared_length(&self.buffer[self.used..]) {
                self.remaining = length;
                self.used += prefix;
            }
        }

        let rest = &self.buffer[self.used..];
        let rest = &rest[..rest.len().min(MESSAGE_BYTES_MAX + 1)];
        let end = match self.remaining {
            0 => memchr::memchr2(b'\n', 0, rest),
            remaining => Some(remaining).filter(|remaining| *remaining <= rest.len()),
        };
        self.has_ended_one |= end.is_some();

        let length = match end {
            Some(end) => end,
            // A part ends before a character, not in it.
            None if rest.len() > MESSAGE_BYTES_MAX => {
                MESSAGE_BYTES_MAX - rest.iter().rev().take(3).take_while(|byte| **byte & 0xc0 == 0x80).count()
            }
            None if is_forced && !rest.is_empty() => rest.len(),
            None => return None,
        };
        self.used += length;
        self.remaining = self.remaining.saturating_sub(length);
        Some(rest[..length].to_vec())
    }
}

/// The number in `57 <13>...`, and the bytes before the message. A line that merely starts with a number has none.
fn declared_length(text: &[u8]) -> Option<(usize, usize)> {
    let (digits, rest) = text.split_at(text.iter().take(9).take_while(|byte| byte.is_ascii_digit()).count());
    let length = str::from_utf8(digits)
        .ok()?
        .parse()
        .ok()
        .filter(|length| *length > 0 && matches!(rest, [b' ', b'<', b'0'..=b'9', ..]))?;
    Some((length, digits.len() + 1))
}
