//! Measures functions in calls. Packing saves lines and statements, but no calls.

use super::syntax::{is_test_item, line};
use syn::visit::{self, Visit};
use syn::{Block, Expr, File, ImplItemFn, Item, ItemFn, Macro, Signature, TraitItemFn};

/// The size of one function, with its closures.
pub struct Function {
    pub name: String,
    pub line: usize,
    /// Of functions, methods and macros.
    pub calls: usize,
}

/// The functions of a file, without its tests.
pub fn functions(file: &File) -> Vec<Function> {
    let mut functions = Functions::default();
    functions.visit_file(file);
    functions.0
}

#[derive(Default)]
struct Functions(Vec<Function>);

#[derive(Default)]
struct Calls(usize);

impl Functions {
    fn add(&mut self, signature: &Signature, body: &Block) {
        let mut calls = Calls::default();
        calls.visit_block(body);

        let name = &signature.ident;
        self.0.push(Function { name: name.to_string(), line: line(name.span()), calls: calls.0 });
    }
}

impl Visit<'_> for Functions {
    fn visit_item(&mut self, item: &Item) {
        if !is_test_item(item) {
            visit::visit_item(self, item);
        }
    }

    fn visit_item_fn(&mut self, function: &ItemFn) {
        self.add(&function.sig, &function.block);
    }

    fn visit_trait_item_fn(&mut self, function: &TraitItemFn) {
        if let Some(body) = &function.default {
            self.add(&function.sig, body);
        }
    }

    fn visit_impl_item_fn(&mut self, function: &ImplItemFn) {
        self.add(&function.sig, &function.block);
    }
}

impl Visit<'_> for Calls {
    fn visit_expr(&mut self, expression: &Expr) {
        if matches!(expression, Expr::Call(_) | Expr::MethodCall(_)) {
            self.0 += 1;
        }
        visit::visit_expr(self, expression);
    }

    fn visit_macro(&mut self, _: &Macro) {
        self.0 += 1;
    }
}
