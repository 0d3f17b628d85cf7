//! Compares generated patterns with promtool, in one run: which are refused, which series they select, and what
//! `label_replace` makes of them.

use crate::memory_source::MemorySource;
use crate::{LabelSet, Query};
use quorate_regexp::{Pattern, Usage};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::process::Command;

const PATTERNS: usize = 600;
/// Pieces of patterns, separated by spaces. They avoid what Go has added since Prometheus 2.42, such as `(?<name>`.
const ATOMS: &str = r"a a b A k é É 1 - _ . . ] } { {a} {,2} {01} & ~ # < \. \- \< \_ \\ \[ \d \D \w \W \s \S \b \B ^ $ \A \z
    \n \v \x61 \x{e9} \141 \0 \pL \pN \PL \p{Lu} \p{^Ll} \P{^Greek} \p{Any} \Qa.\E \Q\E (?i) (?-i) (?U) (?m) (?-s) (?) |";
const ITEMS: &str = r"a b K é - - ^ [ ] && ~~ . a-z A-Z +-- !-/ \w \d \W \s \S \- \] \n \x41-\x{e9} \pL \P{Lu} [:alpha:]
    [:^digit:] [:word:] [:space:] [:punct:] [:";
const OPERATORS: &str = "* + ? *? +? ?? {2} {0} {1,} {0,2} {1,2}? {0,40}";
const OPENINGS: &str = "( ( ( (?: (?i: (?-s: (?sU: (?P<n> (?P<1>";
const MISTAKES: &str = r"( ) [ * \1 \8 \e \C \E \Z \é \u0061 \x6 \x{} \p{Foo} \p{Emoji} [[:foo:]] [b-a] [a-\d] [\b] (?x)
    (?=a) (?<!a) (?i-) (?P<>a) (?P=n) (?#a) {1001} {2,1}";
const SUBJECTS: &str = "a b A B k K \u{212a} é É α 1 ٤ - _ . , ] [ ^ { } & ~ # < \\ : \n \u{b} \t aa ab ba aA Ab a. a- a1 1a aé \
    éa a\n \na a\nb aaa aab aba a.b {a} {,2} a{01} <a";
const REPLACEMENT: &str = "<$1|${2}x|$2x|$n|${01}|$$1|${a-b}|$é|$0$";

/// A xorshift generator.
struct Generator(u64);

impl Generator {
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 16) as usize % limit
    }

    fn pick(&mut self, pieces: &'static str) -> String {
        let pieces: Vec<&str> = pieces.split_whitespace().collect();
        pieces[self.below(pieces.len())].to_owned()
    }

    fn several(&mut self, most: usize, mut one: impl FnMut(&mut Generator) -> String) -> String {
        (0..=self.below(most)).map(|_| one(self)).collect()
    }

    fn pattern(&mut self, depth: usize) -> String {
        self.several(3, |own| {
            let atom = match own.below(40) {
                0 => own.pick(MISTAKES),
                1 | 2 => format!(
                    "({}b)",
                    (0..9).map(|_| own.several(2, |own| own.pick(r"a b é \. . -")) + "|").collect::<String>()
                ),
                3..12 => format!("{}{}]", own.pick("[ [ [^"), own.several(3, |own| own.pick(ITEMS))),
                12..20 if depth < 2 => format!("{}{})", own.pick(OPENINGS), own.pattern(depth + 1)),
                _ => own.pick(ATOMS),
            };
            if own.below(5) < 2 { atom + &own.pick(OPERATORS) } else { atom }
        })
    }
}

/// Runs expression tests over the series, and returns promtool's report.
fn promtool(series: &[Value], tests: &[Value]) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    let content = json!({"tests": [{"interval": "1m", "input_series": series, "promql_expr_test": tests}]});
    std::fs::write(&file, content.to_string()).unwrap();
    let output = Command::new("promtool").args(["test", "rules"]).arg(file.path()).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn series_text(labels: &LabelSet) -> String {
    let pairs: Vec<String> = labels.iter().map(|(name, value)| format!("{name}={}", json!(value))).collect();
    format!("{{{}}}", pairs.join(","))
}

#[test]
#[ignore = "needs Prometheus"]
fn patterns_agree_with_promtool() {
    let (mut source, mut series) = (MemorySource::default(), Vec::new());
    for subject in SUBJECTS.split(' ').chain(["", " "]) {
        let labels = LabelSet::new([("__name__", "s"), ("v", subject)]);
        source.put(&labels, 0, 1.0);
        series.push(json!({"series": series_text(&labels), "values": "1"}));
    }
    let (mut generator, mut tests, mut refused, mut selective) =
        (Generator(24), Vec::new(), BTreeSet::new(), 0);
    for number in 0..PATTERNS {
        let pattern = generator.pattern(0);
        // `.` matches a newline since Prometheus 3.
        let (own, other) = (json!(pattern), json!(format!("(?s){pattern}")));
        let select = |pattern: &Value| format!("s{{case!='{number}',v=~{pattern}}}");
        if Pattern::parse(&pattern, Usage::Match).is_err() {
            refused.insert(number);
            tests.push(json!({"expr": select(&other)}));
            continue;
        }
        let mut expect = |expr: &dyn Fn(&Value) -> String| {
            let query = Query::parse(&expr(&own)).unwrap_or_else(|error| panic!("{pattern}: {error}"));
            let sample = |(labels, value)| json!({"labels": series_text(&labels), "value": value});
            let found: Vec<Value> = source.at(&query, 0).unwrap().into_iter().map(sample).collect();
            tests.push(json!({"expr": expr(&other), "exp_samples": found}));
            found.len()
        };
        if expect(&select) > 0 {
            selective += 1;
            if pattern.contains('(') {
                expect(&|pattern| {
                    format!("label_replace({}, 'out', '{REPLACEMENT}', 'v', {pattern})", select(pattern))
                });
            }
        }
    }
    assert!(refused.len() > PATTERNS / 20 && selective > PATTERNS / 4, "{} {selective}", refused.len());
    let report = promtool(&series, &tests);
    let number_of = |failure: &str| failure.split('\'').nth(1).unwrap().parse::<usize>().unwrap();
    let mut differences = Vec::new();
    for failure in report.split("  expr: ").skip(1) {
        if !(failure.contains("error parsing regexp") && refused.remove(&number_of(failure))) {
            differences.push(failure);
        }
    }
    assert!(differences.is_empty(), "{}", differences.concat());
    let accepted = refused.iter().map(|number| format!("case!='{number}'"));
    let accepted: Vec<&Value> =
        accepted.filter_map(|case| tests.iter().find(|test| test.to_string().contains(&case))).collect();
    assert!(accepted.is_empty(), "promtool did not refuse {accepted:?}\n{report:.500}");
}
