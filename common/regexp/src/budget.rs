//! One memory budget for the regular expressions of all stored settings.
//!
//! ```text
//!   Reservation::admit(|| parse a setting) ─► every compile on this thread ─► pool ─► Reservation, kept with the setting
//! ```
//!
//! The parsers of matchers, checks, PromQL and LogQL know nothing of it. The scope is a thread-local, because serde
//! passes no context to them. Outside a scope nothing is charged, but an expression in the pool is still reused.

use crate::folding::folded_chars;
use crate::pool::Pool;
use crate::program::{CACHE_BYTES_MAX, Program, Size, Source};
use std::cell::RefCell;
use std::collections::HashSet;
use std::fmt;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

/// Also bounds the time until a refusal, since compiling takes time in proportion to memory.
const SETTING_BYTES_MAX: usize = 8 << 20;
const TOTAL_BYTES_MAX: usize = 128 << 20;
/// For the new expressions of one setting. It is about twice all of Unicode, and takes as long as the limit on memory.
const FOLDED_CHARS_MAX: usize = 2_500_000;
/// Enough for a few ordinary expressions.
const ALLOWANCE_BYTES: usize = 64 << 10;

static BUDGET: LazyLock<Arc<Budget>> = LazyLock::new(|| Budget::new(SETTING_BYTES_MAX, TOTAL_BYTES_MAX));

thread_local! {
    static SCOPE: RefCell<Option<Scope>> = const { RefCell::new(None) };
}

/// Why the regular expressions of a setting are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BudgetError {
    /// They exceed the limit for one setting.
    #[error(
        "its regular expressions need more than {} MiB of memory: use fewer of them, smaller repetitions, or ASCII \
         classes such as [a-z] in place of \\pL",
        SETTING_BYTES_MAX >> 20
    )]
    Setting,
    /// Other settings have used up the budget.
    #[error(
        "the regular expressions of all routes, silences, checks and rules would need more than {} MiB of memory: \
         match exact values, or remove or simplify other settings that have regular expressions",
        TOTAL_BYTES_MAX >> 20
    )]
    Total,
    /// They would take long to compile.
    #[error(
        "its regular expressions ignore case in classes of more than {FOLDED_CHARS_MAX} characters: remove (?i), or \
         use narrower classes"
    )]
    Folding,
}

/// The share of the budget that one setting holds until this is dropped.
pub struct Reservation {
    budget: Arc<Budget>,
    sources: HashSet<Arc<Source>>,
    program_bytes: usize,
    search_bytes: usize,
}

struct Budget {
    setting_bytes_max: usize,
    total_bytes_max: usize,
    /// Never held while compiling.
    pool: Mutex<Pool>,
}

/// What a setting may take regardless of the limits.
#[derive(Clone, Copy)]
struct Grant {
    /// For expressions that are compiled already.
    replaced_bytes: usize,
    /// For any expressions.
    allowance_bytes: usize,
}

/// The setting that a thread is parsing.
struct Scope {
    reservation: Reservation,
    /// `None` lifts all limits.
    grant: Option<Grant>,
    folded_chars: usize,
    refusal: Option<BudgetError>,
}

/// Ends a scope even if its parser panics, because threads are reused.
struct ScopeGuard {
    outer: Option<Scope>,
}

impl Reservation {
    /// Runs the parser of a new or changed setting, and reserves the expressions that it compiles. A setting that is no
    /// larger than the one that it replaces, and needs no new expression, is always accepted. It blocks, so call it off
    /// the async workers, one request at a time.
    ///
    /// # Errors
    /// A limit is exceeded. The parser then sees every further expression as invalid, and its result is dropped.
    pub fn admit<T>(
        replaced_bytes: usize,
        parse: impl FnOnce() -> T,
    ) -> Result<(T, Reservation), BudgetError> {
        BUDGET.admit(Grant { replaced_bytes, allowance_bytes: 0 }, parse)
    }

    /// Like [`Reservation::admit`], but a small setting is accepted even if the budget is full. It is for routes and
    /// rules, which are few, and which notifications depend on.
    ///
    /// # Errors
    /// A limit is exceeded.
    pub fn admit_with_allowance<T>(
        replaced_bytes: usize,
        parse: impl FnOnce() -> T,
    ) -> Result<(T, Reservation), BudgetError> {
        BUDGET.admit(Grant { replaced_bytes, allowance_bytes: ALLOWANCE_BYTES }, parse)
    }

    /// Like [`Reservation::admit`], for a setting that is already stored. It counts, but is never refused.
    pub fn restore<T>(parse: impl FnOnce() -> T) -> (T, Reservation) {
        let (parsed, scope) = BUDGET.run(None, parse);
        (parsed, scope.reservation)
    }

    /// The memory of its expressions, including those that other settings share.
    pub fn bytes(&self) -> usize {
        self.program_bytes + self.search_bytes
    }

    fn add<P: Program>(&mut self, source: Source, program: &P, size: Size) {
        let mut pool = lock(&self.budget.pool);
        pool.bytes += size.search_bytes;
        self.search_bytes += size.search_bytes;

        let source = Arc::new(source);
        if self.sources.insert(source.clone()) {
            pool.hold(source, program, size);
            self.program_bytes += size.program_bytes;
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut pool = lock(&self.budget.pool);
        pool.bytes -= self.search_bytes;
        for source in &self.sources {
            pool.release(source);
        }
    }
}

impl fmt::Debug for Reservation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reservation").field("bytes", &self.bytes()).finish_non_exhaustive()
    }
}

/// Compiles an expression in the syntax of the `regex` crate, and charges it to the thread's scope if there is one.
pub(crate) fn compile<P: Program>(text: &str, bytes_max: usize) -> Result<P, regex::Error> {
    let source = Source { text: text.to_owned(), bytes_max, is_utf8: P::IS_UTF8 };
    SCOPE.with_borrow_mut(|scope| match scope {
        Some(scope) => scope.compile(source),
        None => match BUDGET.get(&source) {
            Some((program, _)) => Ok(program),
            None => P::build(&source, CACHE_BYTES_MAX),
        },
    })
}

impl Budget {
    fn new(setting_bytes_max: usize, total_bytes_max: usize) -> Arc<Budget> {
        Arc::new(Budget { setting_bytes_max, total_bytes_max, pool: Mutex::default() })
    }

    fn get<P: Program>(&self, source: &Source) -> Option<(P, Size)> {
        lock(&self.pool).get(source)
    }

    fn admit<T>(
        self: &Arc<Budget>,
        grant: Grant,
        parse: impl FnOnce() -> T,
    ) -> Result<(T, Reservation), BudgetError> {
        let (parsed, scope) = self.run(Some(grant), parse);
        match scope.refusal {
            Some(refusal) => Err(refusal),
            None => Ok((parsed, scope.reservation)),
        }
    }

    fn run<T>(self: &Arc<Budget>, grant: Option<Grant>, parse: impl FnOnce() -> T) -> (T, Scope) {
        let empty = || Scope {
            reservation: Reservation {
                budget: self.clone(),
                sources: HashSet::new(),
                program_bytes: 0,
                search_bytes: 0,
            },
            grant,
            folded_chars: 0,
            refusal: None,
        };

        let _guard = ScopeGuard { outer: SCOPE.replace(Some(empty())) };
        let parsed = parse();
        (parsed, SCOPE.take().unwrap_or_else(empty))
    }
}

impl Scope {
    fn compile<P: Program>(&mut self, source: Source) -> Result<P, regex::Error> {
        if let Some(refusal) = self.refusal {
            return Err(self.refuse(refusal));
        }

        let pooled = self.reservation.budget.get::<P>(&source);
        let size = match &pooled {
            Some((_, size)) => *size,
            None => self.measure(&source)?,
        };
        if let Err(refusal) = self.check_room(&source, size, pooled.is_some()) {
            return Err(self.refuse(refusal));
        }

        let program = match pooled {
            Some((program, _)) => program,
            None => P::build(&source, size.cache_bytes_max())?,
        };
        self.reservation.add(source, &program, size);
        Ok(program)
    }

    fn measure(&mut self, source: &Source) -> Result<Size, regex::Error> {
        if self.grant.is_some() {
            self.folded_chars += folded_chars(&source.text);
            if self.folded_chars > FOLDED_CHARS_MAX {
                return Err(self.refuse(BudgetError::Folding));
            }
        }
        Size::measure(source)
    }

    /// Returns the error for the parser, which has no other way to fail.
    fn refuse(&mut self, refusal: BudgetError) -> regex::Error {
        self.refusal = Some(refusal);
        regex::Error::Syntax(refusal.to_string())
    }

    fn check_room(&self, source: &Source, size: Size, is_pooled: bool) -> Result<(), BudgetError> {
        let Some(grant) = self.grant else { return Ok(()) };
        let added_bytes = |is_shared| size.search_bytes + if is_shared { 0 } else { size.program_bytes };
        let budget = &self.reservation.budget;

        let setting_bytes = self.reservation.bytes() + added_bytes(self.reservation.sources.contains(source));
        let is_no_larger = setting_bytes <= grant.replaced_bytes;
        if setting_bytes <= grant.allowance_bytes || (is_no_larger && is_pooled) {
            return Ok(());
        }
        if setting_bytes > budget.setting_bytes_max && !is_no_larger {
            return Err(BudgetError::Setting);
        }
        if lock(&budget.pool).bytes + added_bytes(is_pooled) > budget.total_bytes_max {
            return Err(BudgetError::Total);
        }
        Ok(())
    }
}

impl Drop for ScopeGuard {
    fn drop(&mut self) {
        SCOPE.set(self.outer.take());
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LabelMatcher, Usage, compile_bytes};

    const NEW: Grant = Grant { replaced_bytes: 0, allowance_bytes: 0 };

    /// Compiles matchers, and counts the valid ones.
    fn matchers(patterns: impl IntoIterator<Item = String>) -> usize {
        patterns.into_iter().filter_map(|pattern| LabelMatcher::alertmanager_regex(&pattern)).count()
    }

    fn ordinary(numbers: std::ops::Range<usize>) -> usize {
        matchers(numbers.map(|number| format!("db-{number}-.*")))
    }

    #[test]
    fn thousands_of_ordinary_matchers_fit() {
        let budget = Budget::new(SETTING_BYTES_MAX, TOTAL_BYTES_MAX);
        let (valid, reservation) = budget.admit(NEW, || ordinary(10_000..10_100)).unwrap();
        assert_eq!(valid, 100);
        assert!(50 * reservation.bytes() < TOTAL_BYTES_MAX, "{reservation:?}");
    }

    #[test]
    fn refuses_a_large_setting_without_compiling_the_rest() {
        let budget = Budget::new(SETTING_BYTES_MAX, TOTAL_BYTES_MAX);
        for distinct in [1, 600] {
            let mut valid = 0;
            let patterns = (0..600).map(|number| format!(r"\pL{{20}}{}", number % distinct));
            let admitted = budget.admit(NEW, || valid = matchers(patterns));
            assert_eq!(admitted.unwrap_err(), BudgetError::Setting);
            assert!((1..30).contains(&valid), "{valid}");
            assert_eq!(lock(&budget.pool).bytes, 0);
        }
    }

    #[test]
    fn refuses_to_fold_the_case_of_wide_classes() {
        let budget = Budget::new(SETTING_BYTES_MAX, TOTAL_BYTES_MAX);
        let admit = |pattern: String| budget.admit(NEW, || matchers([pattern])).map(|(valid, _)| valid);
        for class in [r"[\x00-\x{10ffff}]", r"\pL{0}"] {
            assert_eq!(admit(format!("(?i){}", class.repeat(30))), Err(BudgetError::Folding));
            assert_eq!(admit(class.repeat(30)), Ok(1));
        }
        assert_eq!(admit(r"(?i)\pL+[^/]*[\s\S].\w".to_owned()), Ok(1));
    }

    #[test]
    fn equal_expressions_share_their_program_until_the_last_holder_ends() {
        let budget = Budget::new(SETTING_BYTES_MAX, TOTAL_BYTES_MAX);
        let parse = || crate::compile("a+b", Usage::Search).unwrap();
        let (first, first_reservation) = budget.admit(NEW, parse).unwrap();
        let (second, second_reservation) = budget.admit(NEW, parse).unwrap();
        assert!(std::ptr::eq(first.as_str(), second.as_str()));
        assert_eq!(lock(&budget.pool).bytes, first_reservation.bytes() + second_reservation.search_bytes);

        drop(first_reservation);
        assert_eq!(lock(&budget.pool).bytes, second_reservation.bytes());
        drop(second_reservation);
        assert_eq!(lock(&budget.pool).bytes, 0);
    }

    #[test]
    fn full_budget_refuses_only_growth() {
        let budget = Budget::new(100 << 10, 200 << 10);
        let (valid, stored) = budget.run(None, || ordinary(0..50));
        assert_eq!((valid, stored.refusal), (50, None));

        assert_eq!(budget.admit(NEW, || ordinary(0..1)).unwrap_err(), BudgetError::Total);
        assert_eq!(budget.admit(NEW, || compile_bytes("x", 1 << 20)).unwrap_err(), BudgetError::Total);
        assert_eq!(budget.admit(NEW, || ordinary(0..0)).unwrap().0, 0);
        let edit = Grant { replaced_bytes: stored.reservation.bytes(), ..NEW };
        assert_eq!(budget.admit(edit, || ordinary(0..50)).unwrap().0, 50);
        assert_eq!(budget.admit(edit, || ordinary(50..51)).unwrap_err(), BudgetError::Total);
        let small = Grant { allowance_bytes: ALLOWANCE_BYTES, ..NEW };
        assert_eq!(budget.admit(small, || ordinary(50..51)).unwrap().0, 1);
        assert_eq!(ordinary(0..1), 1, "outside a scope");

        drop(stored);
        assert_eq!(budget.admit(NEW, || ordinary(0..1)).unwrap().0, 1);
    }
}
