//! Builds an expression with the `regex` crate, and measures its memory.

use regex_automata::meta;
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;

/// The part of a compiled expression that its own measurement leaves out.
const OVERHEAD_BYTES: usize = 4 << 10;
/// A search for capture groups keeps two tables, with two offsets for each group in each state.
const GROUP_BYTES_PER_STATE: usize = 32;
/// The `regex` crate's own limit on the cache of a search.
pub(crate) const CACHE_BYTES_MAX: usize = 2 << 20;
const CACHE_BYTES_MIN: usize = 64 << 10;

/// Everything that determines the result of compiling.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Source {
    /// In the syntax of the `regex` crate.
    pub text: String,
    pub bytes_max: usize,
    pub is_utf8: bool,
}

/// The memory of an expression.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Size {
    /// What all its uses share.
    pub program_bytes: usize,
    /// An estimate of what each use needs for its searches.
    pub search_bytes: usize,
}

/// An expression for text or for bytes. Clones share the compiled program.
pub(crate) trait Program: Clone + Send + 'static {
    const IS_UTF8: bool;

    fn build(source: &Source, cache_bytes_max: usize) -> Result<Self, regex::Error>;
}

impl Program for regex::Regex {
    const IS_UTF8: bool = true;

    fn build(source: &Source, cache_bytes_max: usize) -> Result<Self, regex::Error> {
        let mut builder = regex::RegexBuilder::new(&source.text);
        builder.size_limit(source.bytes_max).dfa_size_limit(cache_bytes_max).build()
    }
}

impl Program for regex::bytes::Regex {
    const IS_UTF8: bool = false;

    fn build(source: &Source, cache_bytes_max: usize) -> Result<Self, regex::Error> {
        let mut builder = regex::bytes::RegexBuilder::new(&source.text);
        builder.size_limit(source.bytes_max).dfa_size_limit(cache_bytes_max.min(source.bytes_max)).build()
    }
}

impl Size {
    /// Compiles with the engine below the `regex` crate, which does not reveal sizes itself.
    pub(crate) fn measure(source: &Source) -> Result<Size, regex::Error> {
        let tree = syntax::parse_with(&source.text, &syntax::Config::new().utf8(source.is_utf8));
        let tree = tree.map_err(|error| regex::Error::Syntax(error.to_string()))?;

        let config = meta::Config::new().nfa_size_limit(Some(source.bytes_max)).utf8_empty(source.is_utf8);
        let regex = meta::Builder::new().configure(config).build_from_hir(&tree).map_err(|error| {
            error
                .size_limit()
                .map_or_else(|| regex::Error::Syntax(error.to_string()), regex::Error::CompiledTooBig)
        })?;
        let program_bytes = OVERHEAD_BYTES + source.text.len() + regex.memory_usage();

        let mut search_bytes = program_bytes / 2;
        if regex.captures_len() > 1 {
            let states = thompson::Compiler::new().build_from_hir(&tree).map_or(0, |nfa| nfa.states().len());
            search_bytes += states * regex.captures_len() * GROUP_BYTES_PER_STATE;
        }
        Ok(Size { program_bytes, search_bytes })
    }

    /// The limit on the cache of a search. With the crate's own, a tiny expression could grow to megabytes.
    pub(crate) fn cache_bytes_max(self) -> usize {
        (4 * self.program_bytes).clamp(CACHE_BYTES_MIN, CACHE_BYTES_MAX)
    }
}
