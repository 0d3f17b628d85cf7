//! The cost of ignoring case. The parser visits every character of a class, which takes time but leaves no memory.

use regex_syntax::ast::{self, Ast, ClassSetItem, Flag, Span};
use regex_syntax::hir::{Class, HirKind};
use std::convert::Infallible;

#[derive(Default)]
struct Classes {
    ignores_case: bool,
    range_chars: usize,
    /// Where the classes such as `\pL` are.
    named: Vec<Span>,
}

/// An upper bound on the characters whose case is folded, for a text in the syntax of the `regex` crate.
pub(crate) fn folded_chars(text: &str) -> usize {
    let Ok(tree) = ast::parse::Parser::new().parse(text) else { return 0 };
    let Ok(classes) = ast::visit(&tree, Classes::default());
    if !classes.ignores_case {
        return 0;
    }

    let named = classes.named.iter().filter_map(|span| text.get(span.start.offset..span.end.offset));
    classes.range_chars + named.map(class_chars).sum::<usize>()
}

fn class_chars(class: &str) -> usize {
    let Ok(tree) = regex_syntax::parse(class) else { return 0 };
    match tree.kind() {
        HirKind::Class(Class::Unicode(class)) => class.ranges().iter().map(|range| range.len()).sum(),
        _ => 0,
    }
}

impl ast::Visitor for Classes {
    type Output = Classes;
    type Err = Infallible;

    fn finish(self) -> Result<Classes, Infallible> {
        Ok(self)
    }

    fn visit_pre(&mut self, node: &Ast) -> Result<(), Infallible> {
        let flags = match node {
            Ast::Flags(set) => Some(&set.flags),
            Ast::Group(group) => group.flags(),
            _ => None,
        };
        if flags.is_some_and(|flags| flags.flag_state(Flag::CaseInsensitive) == Some(true)) {
            self.ignores_case = true;
        }
        if let Ast::ClassUnicode(class) = node {
            self.named.push(class.span);
        }
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), Infallible> {
        match item {
            ClassSetItem::Range(range) => {
                self.range_chars += range.end.c as usize - range.start.c as usize + 1
            }
            ClassSetItem::Unicode(_) | ClassSetItem::Perl(_) => self.named.push(*item.span()),
            _ => {}
        }
        Ok(())
    }
}
