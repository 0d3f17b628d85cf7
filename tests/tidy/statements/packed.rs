//! Finds statements that pack several facts into one.

use super::syntax::{is_test_item, line};
use syn::visit::{self, Visit};
use syn::{Expr, ExprAssign, ExprClosure, ExprLet, ExprMethodCall, File, Item, Lit, Local, Pat};

const TUPLE: &str = "assigns a tuple of values; write one statement for each";
const HIDDEN_CONDITION: &str = "matches a condition in a tuple; use `if`";
const FILTER: &str = "`.filter(|_| …)` hides a condition; use `if`";
const EXTEND: &str = "`.extend(….then(…))` hides a condition; use `if`";
const FOR_EACH: &str = "`.for_each(|…| …)` hides a loop; use `for`";
const NESTED_IT: &str = "`it` is inside another `it`; name them";

/// The line and the advice for each packed statement outside tests.
pub fn find(file: &File) -> Vec<(usize, &'static str)> {
    let mut finder = Finder::default();
    finder.visit_file(file);
    finder.found
}

#[derive(Default)]
struct Finder {
    found: Vec<(usize, &'static str)>,
    /// Whether the parameter of an enclosing closure is `it`.
    has_it: bool,
}

impl Visit<'_> for Finder {
    fn visit_item(&mut self, item: &Item) {
        if !is_test_item(item) {
            visit::visit_item(self, item);
        }
    }

    fn visit_local(&mut self, local: &Local) {
        if let Some(init) = &local.init
            && let Pat::Tuple(patterns) = untyped(&local.pat)
            && matches!(*init.expr, Expr::Tuple(_))
        {
            // `let (Some(a), Some(b)) = (x, y) else` states one fact: both are present.
            if init.diverge.is_none() {
                self.found.push((line(local.let_token.span), TUPLE));
            } else if patterns.elems.iter().any(is_boolean) {
                self.found.push((line(local.let_token.span), HIDDEN_CONDITION));
            }
        }
        visit::visit_local(self, local);
    }

    fn visit_expr_assign(&mut self, assign: &ExprAssign) {
        if matches!((&*assign.left, &*assign.right), (Expr::Tuple(_), Expr::Tuple(_))) {
            self.found.push((line(assign.eq_token.span), TUPLE));
        }
        visit::visit_expr_assign(self, assign);
    }

    fn visit_expr_let(&mut self, test: &ExprLet) {
        if let (Pat::Tuple(patterns), Expr::Tuple(_)) = (&*test.pat, &*test.expr)
            && patterns.elems.iter().any(is_boolean)
        {
            self.found.push((line(test.let_token.span), HIDDEN_CONDITION));
        }
        visit::visit_expr_let(self, test);
    }

    fn visit_expr_method_call(&mut self, call: &ExprMethodCall) {
        let parameter = closure(call).and_then(|closure| closure.inputs.first());
        if call.method == "filter" && matches!(parameter, Some(Pat::Wild(_))) {
            self.found.push((line(call.method.span()), FILTER));
        }

        if call.method == "for_each" && parameter.is_some() {
            self.found.push((line(call.method.span()), FOR_EACH));
        }

        if call.method == "extend"
            && let Some(Expr::MethodCall(argument)) = call.args.first()
            && (argument.method == "then" || argument.method == "then_some")
        {
            self.found.push((line(call.method.span()), EXTEND));
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_expr_closure(&mut self, closure: &ExprClosure) {
        let had_it = self.has_it;
        if closure.inputs.iter().any(is_it) {
            if had_it {
                self.found.push((line(closure.or1_token.span), NESTED_IT));
            }
            self.has_it = true;
        }

        visit::visit_expr_closure(self, closure);
        self.has_it = had_it;
    }
}

/// The call's first argument, if it is a closure.
fn closure(call: &ExprMethodCall) -> Option<&ExprClosure> {
    match call.args.first()? {
        Expr::Closure(closure) => Some(closure),
        _ => None,
    }
}

fn untyped(pattern: &Pat) -> &Pat {
    match pattern {
        Pat::Type(typed) => &typed.pat,
        other => other,
    }
}

fn is_boolean(pattern: &Pat) -> bool {
    matches!(pattern, Pat::Lit(literal) if matches!(literal.lit, Lit::Bool(_)))
}

fn is_it(pattern: &Pat) -> bool {
    matches!(untyped(pattern), Pat::Ident(name) if name.ident == "it")
}
