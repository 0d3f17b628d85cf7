//! Executes a template's syntax tree.

use crate::budget::{Budget, STEP_COST, check_length};
use crate::call::{Function, Logic};
use crate::origin::{Origin, Origins, Part};
use crate::tree::{Block, BlockKind, Command, Node, Operand, Pipe, Root, Tree};
use crate::value::Value;
use crate::{Context, Library, Template, method, zoned};

/// How deep blocks and calls of defined templates may nest, in total. Templates can call themselves.
const DEPTH_MAX: usize = 100;

/// Renders a template to text. With a library, also returns the text in parts.
pub(crate) fn run(
    Template { tree, dialect, .. }: &Template,
    library: Option<&Library>,
    context: &dyn Context,
    budget: &mut Budget,
) -> Result<(String, Vec<Part>), String> {
    let given = dialect.variables.iter().map(|name| (*name, context.variable(name)));
    let names = [("", Value::Root)].into_iter().chain(given).collect();
    let out_bytes_max = budget.begin();
    let mut run = Run {
        tree,
        library,
        context,
        budget,
        names,
        out: String::new(),
        out_bytes_max,
        depth: 0,
        origins: library.map(|_| Origins::default()),
        parts: Vec::new(),
        calls: 0,
    };

    run.nodes(&tree.nodes, &Value::Root)?;
    Ok((run.out, run.parts))
}

struct Run<'a> {
    tree: &'a Tree,
    library: Option<&'a Library>,
    context: &'a dyn Context,
    budget: &'a mut Budget,
    /// Innermost last.
    names: Vec<(&'a str, Value)>,
    out: String,
    out_bytes_max: usize,
    depth: usize,
    /// Set if the output is wanted in parts.
    origins: Option<Origins>,
    parts: Vec<Part>,
    /// How many `template` calls are running.
    calls: usize,
}

/// How a list of nodes ended.
#[derive(Clone, Copy, PartialEq)]
enum Flow {
    Done,
    Break,
    Continue,
}

impl<'a> Run<'a> {
    fn nodes(&mut self, nodes: &'a [Node], dot: &Value) -> Result<Flow, String> {
        if self.depth == DEPTH_MAX {
            return Err(format!("templates nest deeper than {DEPTH_MAX}"));
        }

        self.depth += 1;
        let mut flow = Flow::Done;
        for node in nodes {
            self.budget.spend(STEP_COST)?;
            match node {
                Node::Text(text) => self.write(text, Origin::Template)?,
                Node::Put(pipe) => self.put(pipe, dot)?,
                Node::Invoke(name, data) => self.invoke(name, data.as_ref(), dot)?,
                Node::Block(block) => flow = self.block(block, dot)?,
                Node::Break => flow = Flow::Break,
                Node::Continue => flow = Flow::Continue,
            }
            if flow != Flow::Done {
                break;
            }
        }

        self.depth -= 1;
        Ok(flow)
    }

    fn put(&mut self, pipe: &'a Pipe, dot: &Value) -> Result<(), String> {
        let value = self.pipe(pipe, dot)?;
        if !pipe.names.is_empty() {
            return Ok(());
        }
        check_length(value.size(), self.out_bytes_max)?;
        let Some(origins) = &self.origins else { return self.write(&value.to_string(), Origin::Data) };
        origins.split(&value).iter().try_for_each(|(text, origin)| self.write(text, *origin))
    }

    fn invoke(&mut self, name: &str, data: Option<&'a Pipe>, dot: &Value) -> Result<(), String> {
        self.budget.spend(name.len())?;
        let body = self.tree.defined.get(name).or_else(|| self.library?.get(name));
        let body = body.ok_or_else(|| format!("template {name:?} is not defined"))?;
        let data = data.map_or(Ok(Value::Nil), |pipe| self.pipe(pipe, dot))?;
        let outer = std::mem::replace(&mut self.names, vec![("", data.clone())]);
        self.calls += 1;
        self.nodes(body, &data)?;
        self.calls -= 1;
        self.names = outer;
        Ok(())
    }

    fn write(&mut self, text: &str, origin: Origin) -> Result<(), String> {
        check_length(self.out.len() + text.len(), self.out_bytes_max)?;
        self.budget.spend(text.len())?;
        self.out.push_str(text);
        if self.origins.is_some() {
            self.parts.push(Part { text: text.to_owned(), origin, depth: self.calls });
        }
        Ok(())
    }

    /// The innermost variable of this name.
    fn variable(&mut self, name: &str) -> Result<Option<&mut Value>, String> {
        self.budget.spend(self.names.len() * name.len().div_ceil(16))?;
        Ok(self.names.iter_mut().rev().find(|(own, _)| *own == name).map(|(_, value)| value))
    }

    fn block(&mut self, block: &'a Block, dot: &Value) -> Result<Flow, String> {
        let seen = self.names.len();
        let on = self.pipe(&block.on, dot)?;
        let done = match (block.kind, on.is_true()) {
            (BlockKind::Range, _) if matches!(on, Value::Int(..0)) => self.nodes(&block.otherwise, dot),
            (_, false) => self.nodes(&block.otherwise, dot),
            (BlockKind::If, true) => self.nodes(&block.body, dot),
            (BlockKind::With, true) => self.nodes(&block.body, &on),
            (BlockKind::Range, true) => self.range(block, &on).map(|()| Flow::Done),
        };
        self.names.truncate(seen);
        done
    }

    fn range(&mut self, block: &'a Block, on: &Value) -> Result<(), String> {
        self.budget.spend(match on {
            Value::Int(count) => usize::try_from(*count).unwrap_or(usize::MAX).saturating_mul(STEP_COST),
            Value::List(list) => list.len() * STEP_COST,
            Value::Map(map) => map.keys().map(|name| STEP_COST + name.len()).sum(),
            Value::Labels(labels) => labels.iter().count() * STEP_COST + labels.bytes(),
            _ => 0,
        })?;

        let elements: Vec<(Value, Value)> = match on {
            Value::Int(count) => (0..*count).map(|at| (Value::Int(at), Value::Int(at))).collect(),
            Value::List(list) => (0..).map(Value::Int).zip(list.iter().cloned()).collect(),
            Value::Labels(labels) => {
                labels.iter().map(|(name, value)| (Value::text(name), Value::text(value))).collect()
            }
            Value::Map(map) => {
                map.iter().map(|(name, value)| (Value::text(&**name), value.clone())).collect()
            }
            other => return Err(format!("cannot range over {other}")),
        };

        for (key, element) in elements {
            let seen = self.names.len();
            let values =
                if block.on.names.len() == 2 { vec![key, element.clone()] } else { vec![element.clone()] };
            self.bind(&block.on, values)?;
            let flow = self.nodes(&block.body, &element)?;
            self.names.truncate(seen);
            if flow == Flow::Break {
                break;
            }
        }
        Ok(())
    }

    fn pipe(&mut self, pipe: &'a Pipe, dot: &Value) -> Result<Value, String> {
        let mut fed = None;
        for command in &pipe.commands {
            fed = Some(match command {
                Command::Value(operand) => self.operand(operand, dot)?,
                Command::Call(function, arguments) => self.call(*function, arguments, fed, dot)?,
                Command::Method(receiver, name, arguments) => {
                    let receiver = self.operand(receiver, dot)?;
                    let values = arguments.iter().map(|argument| self.operand(argument, dot));
                    let values = values.chain(fed.map(Ok)).collect::<Result<Vec<_>, _>>()?;
                    self.budget.spend(values.iter().map(|value| value.scan_cost() * STEP_COST).sum())?;
                    self.budget.spend(receiver.size())?;
                    let own = self.context.method(&receiver, name, &values);
                    own.unwrap_or_else(|| method::call(&receiver, name, &values))?
                }
                Command::Invalid(message) => return Err(message.clone()),
            });
        }

        let value = fed.unwrap_or(Value::Nil);
        self.bind(pipe, std::iter::repeat_with(|| value.clone()))?;
        Ok(value)
    }

    /// Declares or assigns the variables of a pipeline.
    fn bind(&mut self, pipe: &'a Pipe, values: impl IntoIterator<Item = Value>) -> Result<(), String> {
        for (name, value) in pipe.names.iter().zip(values) {
            if !pipe.is_assignment {
                self.names.push((name, value));
            } else if let Some(old) = self.variable(name)? {
                *old = value;
            }
        }
        Ok(())
    }

    fn call(
        &mut self,
        function: Function,
        arguments: &'a [Operand],
        fed: Option<Value>,
        dot: &Value,
    ) -> Result<Value, String> {
        let mut values = Vec::with_capacity(arguments.len() + 1);
        for argument in arguments {
            let value = self.operand(argument, dot)?;
            // Short-circuit: later arguments may be valid only if this one is true.
            if function.logic.is_some_and(|logic| value.is_true() == (logic == Logic::Or)) {
                return Ok(value);
            }
            values.push(value);
        }
        values.extend(fed);
        self.apply(function, &values).map_err(|error| format!("{}: {error}", function.name))
    }

    /// Functions whose result can be many times larger than their arguments check its size themselves, beforehand.
    fn apply(&mut self, function: Function, values: &[Value]) -> Result<Value, String> {
        self.budget.spend(STEP_COST + values.iter().map(Value::scan_cost).sum::<usize>())?;
        let result = (function.run)((self.context, self.budget), values)?;
        if let Value::Text(text) = &result {
            check_length(text.len(), self.budget.text_bytes_max())?;
            self.budget.spend(text.len())?;
        }
        if let Some(origins) = &mut self.origins {
            let rerun = |shadows: &[Value]| (function.run)((self.context, self.budget), shadows);
            origins.trace(function.name, values, &result, rerun);
        }
        Ok(result)
    }

    fn operand(&mut self, operand: &'a Operand, dot: &Value) -> Result<Value, String> {
        self.budget.spend(STEP_COST)?;
        let root = match &operand.root {
            Root::Dot => dot.clone(),
            Root::Literal(value) => {
                if let Some(origins) = &mut self.origins {
                    origins.set(value, Origin::Template);
                }
                value.clone()
            }
            Root::Pipe(pipe) => self.pipe(pipe, dot)?,
            Root::Variable(name) => self.variable(name)?.map_or(Value::Nil, |value| value.clone()),
        };

        match operand.fields.iter().try_fold(root, |value, field| self.field(&value, field))? {
            Value::Root => self.charged(self.context.root()),
            value => Ok(value),
        }
    }

    /// Pays for a value that the context has built.
    fn charged(&mut self, value: Value) -> Result<Value, String> {
        self.budget.spend(value.scan_cost()).map(|()| value)
    }

    fn field(&mut self, value: &Value, field: &str) -> Result<Value, String> {
        // A struct's field is found without reading the others.
        self.budget.spend(if matches!(value, Value::Struct(_)) { 0 } else { value.scan_cost() })?;
        if let Some(result) =
            self.context.method(value, field, &[]).or_else(|| zoned::call(value, field, &[]))
        {
            // A method of a list reads all of it.
            let count = if let Value::List(list) = value { list.len() } else { 0 };
            return self.budget.spend(count * STEP_COST).and(result);
        }

        Ok(match (value, field) {
            (Value::Labels(labels), _) => Value::text(labels.get(field)),
            (Value::Sample(labels, _), "Labels") => Value::Labels(labels.clone()),
            (Value::Sample(_, value), "Value") => Value::Float(*value),
            (Value::Map(map), _) => map.get(field).cloned().unwrap_or(Value::Nil),
            (Value::Struct(fields), _) => {
                let found = fields.iter().find(|(name, _)| *name == field).map(|(_, value)| value.clone());
                found.ok_or_else(|| format!("no field `.{field}` in `.`"))?
            }
            (Value::Time(_) | Value::Duration(_) | Value::Named(..), _) => method::call(value, field, &[])?,
            (Value::Root, _) => {
                let found = self.context.field(field).ok_or_else(|| format!("no field `.{field}` in `.`"))?;
                if matches!(found, Value::Text(_)) { self.charged(found)? } else { found }
            }
            _ => return Err(format!("no field `.{field}` in `{value}`")),
        })
    }
}
