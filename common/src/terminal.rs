//! Terminal output shared by all programs: sanitized text, styles, status symbols and `doctor` findings. Prints nothing
//! itself.

pub mod finding;
pub mod mark;
pub mod text;
