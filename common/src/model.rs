//! The domain model: plain values without I/O, clocks or wire formats.

pub mod alert;
pub mod backfill;
pub mod cluster;
pub mod component;
pub mod evidence;
pub mod findings;
pub mod gap;
pub mod identity;
pub mod label;
pub mod node;
pub mod node_attributes;
pub mod process;
pub mod resource;
pub mod series;
pub mod service_quorum;
pub mod session;
pub mod stream;
pub mod time;

/// Declares an enum with a string for each variant, a parser, and a list of all variants.
#[macro_export]
macro_rules! words {
    ($(#[$meta:meta])* $name:ident { $($(#[$vmeta:meta])* $variant:ident = $text:literal),+ $(,)? }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize)]
        pub enum $name { $($(#[$vmeta])* #[serde(rename = $text)] $variant),+ }

        impl $name {
            /// All variants, in declaration order.
            pub const ALL: &'static [$name] = &[$($name::$variant),+];

            /// The variant's user-facing string.
            pub const fn as_str(self) -> &'static str {
                match self { $($name::$variant => $text),+ }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::model::UnknownWord;

            /// Ignores letter case.
            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let found = Self::ALL.iter().find(|word| word.as_str().eq_ignore_ascii_case(text));
                found.copied().ok_or_else(|| $crate::model::UnknownWord {
                    word: text.to_owned(),
                    expected: vec![$($text),+],
                })
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <String as serde::Deserialize>::deserialize(deserializer)?;
                text.parse().map_err(|_| serde::de::Error::unknown_variant(&text, &[$($text),+]))
            }
        }
    };
}
pub(crate) use words;

/// A string that matches no variant of the enum.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown word `{word}`, expected one of {}", expected.join(", "))]
pub struct UnknownWord {
    /// The input.
    pub word: String,
    /// The accepted strings.
    pub expected: Vec<&'static str>,
}
