//! Questions about a syntax tree that several rules ask.

use proc_macro2::Span;
use syn::{Attribute, Item, Meta};

/// The line on which a span starts, from 1.
pub fn line(span: Span) -> usize {
    span.start().line
}

/// Whether an item is compiled only for tests.
pub fn is_test_item(item: &Item) -> bool {
    let attributes = match item {
        Item::Mod(module) => &module.attrs,
        Item::Fn(function) => &function.attrs,
        Item::Impl(block) => &block.attrs,
        _ => return false,
    };
    attributes.iter().any(is_test_attribute)
}

fn is_test_attribute(attribute: &Attribute) -> bool {
    matches!(&attribute.meta, Meta::List(list) if list.path.is_ident("cfg") && list.tokens.to_string() == "test")
}
