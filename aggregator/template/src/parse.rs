//! The template parser. Unknown functions and variables are rejected here, not during rendering.

use crate::call::Function;
use crate::lex::{Kind, Token};
use crate::tree::{Block, BlockKind, Command, Node, Operand, Pipe, Root, Tree};
use crate::value::Value;
use crate::{Dialect, RawParseError, method};
use quorate_common::config::nearest;
use std::collections::BTreeMap;

/// How deep blocks and parentheses may nest.
const DEPTH_MAX: usize = 32;

/// Parses tokens into a syntax tree. Also returns the first invalid call.
pub(crate) fn tree(
    tokens: &[Token],
    dialect: &Dialect,
) -> Result<(Tree, Option<RawParseError>), RawParseError> {
    let names = [""].iter().chain(dialect.variables).map(|name| (*name).to_owned()).collect();
    let defined = BTreeMap::new();
    let mut parser =
        Parser { dialect, tokens, next: 0, names, depth: 0, is_in_loop: false, defined, invalid_call: None };
    let nodes = parser.nodes()?;
    match parser.word() {
        Some(word) => Err(parser.wrong(format!("`{word}` without a matching block"))),
        None => Ok((Tree { nodes, defined: parser.defined }, parser.invalid_call)),
    }
}

struct Parser<'a> {
    dialect: &'a Dialect,
    tokens: &'a [Token],
    next: usize,
    /// Variables in scope.
    names: Vec<String>,
    depth: usize,
    is_in_loop: bool,
    defined: BTreeMap<String, Vec<Node>>,
    invalid_call: Option<RawParseError>,
}

impl Parser<'_> {
    /// Parses nodes up to the end of input, `else` or `end`, which is not consumed.
    fn nodes(&mut self) -> Result<Vec<Node>, RawParseError> {
        let mut nodes = Vec::new();
        let tokens = self.tokens;
        while let Some(token) = tokens.get(self.next) {
            if let Kind::Text(text) = &token.kind {
                nodes.push(Node::Text(text.clone()));
                self.next += 1;
                continue;
            }
            match self.word() {
                Some("else" | "end") => break,
                _ => self.next += 1,
            }
            nodes.extend(self.action()?);
        }
        Ok(nodes)
    }

    /// The word after `{{`.
    fn word(&self) -> Option<&str> {
        match self.tokens.get(self.next + 1).map(|token| &token.kind) {
            Some(Kind::Word(word)) => Some(word),
            _ => None,
        }
    }

    /// Parses what follows `{{`. A `define` yields no node.
    fn action(&mut self) -> Result<Option<Node>, RawParseError> {
        let tokens = self.tokens;
        let at = self.next;
        let word = match tokens.get(at).map(|token| &token.kind) {
            Some(Kind::Word(word)) => word.as_str(),
            _ => "",
        };
        self.next += 1;

        let node = match word {
            "if" => return self.block(BlockKind::If).map(Node::Block).map(Some),
            "with" => return self.block(BlockKind::With).map(Node::Block).map(Some),
            "range" => return self.block(BlockKind::Range).map(Node::Block).map(Some),
            "define" => {
                let name = self.template_name()?;
                return self.define(name).map(|()| None);
            }
            "block" => {
                let name = self.template_name()?;
                let data = self.pipe()?;
                return self.define(name.clone()).map(|()| Some(Node::Invoke(name, Some(data))));
            }
            "template" => {
                Node::Invoke(self.template_name()?, (!self.is_at_end()).then(|| self.pipe()).transpose()?)
            }
            "break" | "continue" if !self.is_in_loop => {
                return Err(self.wrong_at(at, format!("`{word}` outside `range`")));
            }
            "break" => Node::Break,
            "continue" => Node::Continue,
            _ => {
                self.next = at;
                Node::Put(self.pipe()?)
            }
        };

        self.expect(&Kind::Close, "`}}`").map(|()| Some(node))
    }

    fn template_name(&mut self) -> Result<String, RawParseError> {
        let Some(Kind::Literal(Value::Text(name))) = self.tokens.get(self.next).map(|token| &token.kind)
        else {
            return Err(self.wrong("expected the name of a template, in quotes"));
        };
        self.next += 1;
        Ok(name.to_string())
    }

    /// Parses the body of a named template, which sees no outer variables.
    fn define(&mut self, name: String) -> Result<(), RawParseError> {
        self.deeper()?;
        self.expect(&Kind::Close, "`}}`")?;
        let outer =
            (std::mem::replace(&mut self.names, vec![String::new()]), std::mem::take(&mut self.is_in_loop));
        let begin = self.next;
        let body = self.nodes_to_end("the template")?;
        (self.names, self.is_in_loop) = outer;
        self.depth -= 1;

        if self.defined.get(&name).is_none_or(|known| Node::are_blank(known)) {
            self.defined.insert(name, body);
        } else if !Node::are_blank(&body) {
            return Err(self.wrong_at(begin, format!("template {name:?} is defined twice")));
        }
        Ok(())
    }

    fn block(&mut self, kind: BlockKind) -> Result<Block, RawParseError> {
        self.deeper()?;
        let seen = self.names.len();
        let begin = self.next;
        let on = self.pipe()?;
        self.expect(&Kind::Close, "`}}`")?;

        let was_in_loop = self.is_in_loop;
        self.is_in_loop |= kind == BlockKind::Range;
        let body = self.nodes()?;
        self.is_in_loop = was_in_loop;

        let otherwise = match self.word() {
            Some("else") => {
                self.next += 2;
                self.otherwise()?
            }
            Some(_) => {
                self.next += 2;
                self.expect(&Kind::Close, "`}}`")?;
                Vec::new()
            }
            None => {
                let at = self.tokens.get(begin).map_or(0, |token| token.at);
                return Err(RawParseError::new(at, "block is missing `{{ end }}`"));
            }
        };

        self.names.truncate(seen);
        self.depth -= 1;
        Ok(Block { kind, on, body, otherwise })
    }

    /// Parses an `else` branch: either a chained block that shares this block's `end`, or nodes and an `end`.
    fn otherwise(&mut self) -> Result<Vec<Node>, RawParseError> {
        let another = match self.tokens.get(self.next).map(|token| &token.kind) {
            Some(Kind::Word(word)) if word == "if" => Some(BlockKind::If),
            Some(Kind::Word(word)) if word == "with" => Some(BlockKind::With),
            _ => None,
        };
        if let Some(kind) = another {
            self.next += 1;
            return Ok(vec![Node::Block(self.block(kind)?)]);
        }
        self.expect(&Kind::Close, "`}}`")?;
        self.nodes_to_end("`else`")
    }

    fn nodes_to_end(&mut self, what: &str) -> Result<Vec<Node>, RawParseError> {
        let nodes = self.nodes()?;
        if self.word() != Some("end") {
            return Err(self.wrong(format!("{what} is missing `{{{{ end }}}}`")));
        }
        self.next += 2;
        self.expect(&Kind::Close, "`}}`")?;
        Ok(nodes)
    }

    fn pipe(&mut self) -> Result<Pipe, RawParseError> {
        self.deeper()?;
        let (names, is_assignment) = self.names_before()?;
        let mut commands = vec![self.command(false)?];

        // Go allows a trailing `|`.
        while self.take(&Kind::Mark('|')) && !self.is_at_end() {
            commands.push(self.command(true)?);
        }

        // A variable is not in scope within its own declaration.
        if !is_assignment {
            self.names.extend(names.iter().cloned());
        }

        self.depth -= 1;
        Ok(Pipe { names, is_assignment, commands })
    }

    /// `$x :=`, `$i, $x :=` or `$x =`.
    fn names_before(&mut self) -> Result<(Vec<String>, bool), RawParseError> {
        let tokens = self.tokens;
        let next = self.next;
        let kind = |ahead: usize| tokens.get(next + ahead).map(|token| &token.kind);
        let (names, length) = match (kind(0), kind(1), kind(2), kind(3)) {
            (Some(Kind::Variable(name)), Some(Kind::Mark(':' | '=')), ..) => (vec![name.clone()], 1),
            (
                Some(Kind::Variable(one)),
                Some(Kind::Mark(',')),
                Some(Kind::Variable(two)),
                Some(Kind::Mark(':' | '=')),
            ) => (vec![one.clone(), two.clone()], 3),
            _ => return Ok((Vec::new(), false)),
        };
        let is_assignment = kind(length) == Some(&Kind::Mark('='));
        if let Some(name) = names.iter().find(|name| is_assignment && !self.names.contains(name)) {
            return Err(self.wrong(format!("undefined variable `${name}`")));
        }

        self.next += length + 1;
        Ok((names, is_assignment))
    }

    fn command(&mut self, is_fed: bool) -> Result<Command, RawParseError> {
        let tokens = self.tokens;
        let at = self.next;

        // In `__timestamp__.Unix`, the function is the base of an operand.
        let has_field =
            matches!(tokens.get(at + 1), Some(Token { kind: Kind::Field(_), is_joined: true, .. }));
        let Some(Kind::Word(name)) = tokens.get(at).map(|token| &token.kind) else {
            return self.value_or_method(is_fed);
        };
        if has_field {
            return self.value_or_method(is_fed);
        }

        let function = self.function(name)?;
        self.next += 1;

        let arguments = self.operands()?;
        let given = arguments.len() + usize::from(is_fed);
        if !function.takes(given) {
            return Ok(self.invalid(at, format!("`{name}` takes {}, not {given}", function.arity())));
        }

        Ok(Command::Call(function, arguments))
    }

    fn value_or_method(&mut self, is_fed: bool) -> Result<Command, RawParseError> {
        let at = self.next;
        let mut value = self.operand()?.ok_or_else(|| self.wrong("expected a value"))?;
        let arguments = self.operands()?;
        if !is_fed && arguments.is_empty() {
            return Ok(Command::Value(value));
        }

        match value.fields.pop() {
            Some(name) if method::WITH_ARGUMENTS.contains(&&*name) => {
                Ok(Command::Method(value, name, arguments))
            }
            None if is_fed && matches!(value.root, Root::Dot | Root::Literal(_)) => {
                Err(self.wrong_at(at, "expected a function"))
            }
            _ => Ok(self.invalid(at, "expected a function".to_owned())),
        }
    }

    fn invalid(&mut self, token: usize, message: String) -> Command {
        let error = self.wrong_at(token, &*message);
        self.invalid_call.get_or_insert(error);
        Command::Invalid(message)
    }

    fn operands(&mut self) -> Result<Vec<Operand>, RawParseError> {
        std::iter::from_fn(|| self.operand().transpose()).collect()
    }

    fn is_at_end(&self) -> bool {
        matches!(self.tokens.get(self.next).map(|token| &token.kind), Some(Kind::Close | Kind::Mark(')')))
    }

    /// Parses the next operand, or returns `None` if the next token does not start one.
    fn operand(&mut self) -> Result<Option<Operand>, RawParseError> {
        let tokens = self.tokens;
        let Some(token) = tokens.get(self.next) else { return Ok(None) };
        let mut fields = Vec::new();
        let root = match &token.kind {
            Kind::Dot => Root::Dot,
            Kind::Field(name) => {
                fields.push(name.clone());
                Root::Dot
            }
            Kind::Literal(value) => Root::Literal(value.clone()),
            Kind::Variable(name) if self.names.contains(name) => Root::Variable(name.clone()),
            Kind::Variable(name) => return Err(self.wrong(format!("undefined variable `${name}`"))),
            Kind::Mark('(') => {
                self.next += 1;
                let inner = self.pipe()?;
                if self.tokens.get(self.next).map(|token| &token.kind) != Some(&Kind::Mark(')')) {
                    return Err(self.wrong("expected `)`"));
                }
                Root::Pipe(Box::new(inner))
            }
            // A function without arguments.
            Kind::Word(name) => {
                let function = self.function(name)?;
                let commands = vec![if function.takes(0) {
                    Command::Call(function, Vec::new())
                } else {
                    self.invalid(self.next, format!("`{name}` needs parentheses around it and its arguments"))
                }];
                Root::Pipe(Box::new(Pipe { names: Vec::new(), is_assignment: false, commands }))
            }
            _ => return Ok(None),
        };

        self.next += 1;
        while let Some(Token { kind: Kind::Field(name), is_joined: true, .. }) = self.tokens.get(self.next) {
            fields.push(name.clone());
            self.next += 1;
        }

        Ok(Some(Operand { root, fields }))
    }

    fn function(&self, name: &str) -> Result<Function, RawParseError> {
        self.dialect.functions().find(|function| function.name == name).ok_or_else(|| {
            let known: Vec<&str> = self.dialect.functions().map(|function| function.name).collect();
            let advice = nearest(name, &known).map(|near| format!(", did you mean `{near}`?"));
            self.wrong(format!("unknown function `{name}`{}", advice.unwrap_or_default()))
        })
    }

    fn take(&mut self, kind: &Kind) -> bool {
        let is_next = self.tokens.get(self.next).is_some_and(|token| token.kind == *kind);
        self.next += usize::from(is_next);
        is_next
    }

    fn expect(&mut self, kind: &Kind, text: &str) -> Result<(), RawParseError> {
        if self.take(kind) { Ok(()) } else { Err(self.wrong(format!("expected {text}"))) }
    }

    fn deeper(&mut self) -> Result<(), RawParseError> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            Err(self.wrong(format!("nests deeper than {DEPTH_MAX}")))
        } else {
            Ok(())
        }
    }

    fn wrong(&self, message: impl Into<String>) -> RawParseError {
        self.wrong_at(self.next, message)
    }

    fn wrong_at(&self, token: usize, message: impl Into<String>) -> RawParseError {
        let last = self.tokens.last();
        RawParseError::new(self.tokens.get(token).or(last).map_or(0, |token| token.at), message)
    }
}
