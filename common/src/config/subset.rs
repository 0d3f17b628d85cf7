//! Derives a released configuration struct, which cannot gain a field, from the struct of its whole section.

/// Declares `pub struct Subset: Section { … }`, with the defaults of `Section` and conversions both ways.
///
/// A field whose type differs ends with `=> into`, or with `=> items` for a list and `=> values` for a map.
#[doc(hidden)]
#[macro_export]
macro_rules! config_subset {
    (@convert $value:expr) => { $value };
    (@convert $value:expr, into) => { $value.into() };
    (@convert $value:expr, items) => { $value.into_iter().map(Into::into).collect() };
    (@convert $value:expr, values) => { $value.into_iter().map(|(key, value)| (key, value.into())).collect() };
    (
        $(#[$attribute:meta])*
        $struct_visibility:vis struct $name:ident: $section:ty {
            $($(#[$field_attribute:meta])* $visibility:vis $field:ident: $kind:ty $(=> $conversion:ident)?,)*
        }
    ) => {
        $(#[$attribute])*
        #[allow(missing_docs, reason = "the section documents the keys")]
        $struct_visibility struct $name {
            $($(#[$field_attribute])* $visibility $field: $kind,)*
        }

        impl $name {
            /// Replaces these keys of `section`.
            pub(crate) fn apply_to(self, mut section: $section) -> $section {
                $(section.$field = $crate::config_subset!(@convert self.$field $(, $conversion)?);)*
                section
            }
        }

        impl Default for $name {
            fn default() -> $name {
                <$section>::default().into()
            }
        }

        impl From<$section> for $name {
            fn from(section: $section) -> $name {
                $name { $($field: $crate::config_subset!(@convert section.$field $(, $conversion)?),)* }
            }
        }

        impl From<$name> for $section {
            fn from(subset: $name) -> $section {
                subset.apply_to(<$section>::default())
            }
        }
    };
}
