//! Instant and range queries. `QueryService/Evaluate` runs its queries here too.

use super::api::{JsonResponse, Prometheus, Work};
use super::failure::{self, invalid};
use super::gap_warnings::{Gaps, sentences};
use super::parameter::Parameters;
use super::parse_cache::CachedQuery;
use super::result::ResultEncoder;
use crate::http::envelope::Failure;
use crate::response_memory::unserializable;
use crate::scheduler::Weight;
use axum::extract::State;
use promql_parser::parser::value::ValueType;
use quorate_common::model::node::Member;
use quorate_promql::{Budget, Error, Grid, Limits, Notes, Options, Query};
use quorate_query::cache::results::{PromqlRequest, ResultCache};
use quorate_query::resolution::RequestedResolution;
use quorate_query::selector::Selector;
use quorate_query::tsdb_source::{TsdbSource, unread_since};
use std::time::Duration;

/// Warning for a result truncated by `limit`.
pub(crate) const TRUNCATED: &str = "results truncated due to limit";

/// A parsed query request.
pub(crate) struct PromQueryRequest {
    /// The expression.
    pub text: String,
    /// The steps and the lookback.
    pub options: Options,
    /// Maximum number of series in the result.
    pub limit: usize,
    /// The resolution to read.
    pub resolution: RequestedResolution,
    /// Shortens the deadline. Inline queries do not use it.
    pub timeout: Option<Duration>,
    /// Whether it may use the result cache.
    pub uses_cache: bool,
}

/// An evaluated query, before it is encoded for HTTP or gRPC.
pub(crate) struct QueryResult {
    /// The values and their steps.
    pub values: ResultEncoder,
    /// Problems that may affect the result.
    pub warnings: Vec<String>,
    /// Notes on how the result was computed.
    pub infos: Vec<String>,
}

/// `GET` and `POST /api/v1/query`.
pub(crate) async fn instant(
    State(api): State<Prometheus>,
    parameters: Parameters,
) -> Result<JsonResponse, Failure> {
    let at_ms = parameters.time("time")?.unwrap_or_else(|| api.clock.now().wall.as_millis());
    ask(&api, &parameters, Options::instant(at_ms)).await
}

/// `GET` and `POST /api/v1/query_range`.
pub(crate) async fn range(
    State(api): State<Prometheus>,
    parameters: Parameters,
) -> Result<JsonResponse, Failure> {
    let start_ms = parameters.time_of("start")?;
    let end_ms = parameters.time_of("end")?;
    if end_ms < start_ms {
        return Err(invalid("end", "end timestamp must not be before start time"));
    }

    let missing = || invalid("step", "cannot parse \"\" to a valid duration");
    let step_ms = parameters.duration_ms("step")?.ok_or_else(missing)?;
    if step_ms <= 0 {
        let text = "zero or negative query resolution step widths are not accepted. Try a positive integer";
        return Err(invalid("step", text));
    }

    let grid = Grid::query(start_ms, end_ms, step_ms).map_err(|error| Failure::bad(error.to_string()))?;
    ask(&api, &parameters, Options::range(grid)).await
}

async fn ask(api: &Prometheus, parameters: &Parameters, options: Options) -> Result<JsonResponse, Failure> {
    let encode = |result, work: &mut Work<'_>| {
        written(result, &mut work.budget).map_err(|error| work.fail(&error, "query"))
    };
    api.evaluate(PromQueryRequest::read(parameters, options)?, encode).await
}

impl Prometheus {
    /// Schedules and evaluates a query. `encode` runs on the query's thread, while its memory is still accounted for.
    pub(crate) async fn evaluate<T: Send + 'static>(
        &self,
        question: PromQueryRequest,
        encode: impl Fn(QueryResult, &mut Work<'_>) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let options = question.options;
        let timeout = question.timeout;
        let gaps = match options.is_instant {
            true => Gaps::default(),
            false => self.missing.within((options.grid.start_ms, options.grid.end_ms())).await,
        };

        // Parsing runs inline, because the query length is bounded.
        let known = self.queries.parse(&question.text)?;
        let weight = question.weight(&known)?;
        let limits = self.limits();
        let cache = question.uses_cache.then(|| self.results.clone());

        // A slow first run says nothing about a refresh.
        let is_refresh = weight == Weight::Doubtful
            && question.uses_cache
            && self.results.contains(&question.parsed(&known.query, limits));

        let run = move |query: &Query, work: &mut Work<'_>| {
            let evaluation = Evaluation { query, limits, cache: cache.as_deref() };
            encode(answer(evaluation, &question, &gaps, work)?, work)
        };
        if weight == Weight::Light && known.is_tried() {
            let answered = self.at_once(|work| run(&known.query, work));
            known.was_tried(answered.is_some());
            if let Some(answer) = answered {
                return answer;
            }
        }

        let weight = if is_refresh { Weight::Light } else { weight };
        self.work(weight, timeout, move |work| known.timed(|| run(&known.query, work))).await
    }
}

/// A query, the configured limits, and the cache that it may use.
struct Evaluation<'a> {
    query: &'a Query,
    limits: Limits,
    cache: Option<&'a ResultCache>,
}

/// Evaluates a query, and collects its warnings.
fn answer(
    Evaluation { query, limits, cache }: Evaluation<'_>,
    question: &PromQueryRequest,
    gaps: &Gaps,
    work: &mut Work<'_>,
) -> Result<QueryResult, Failure> {
    let request = question.parsed(query, limits);
    let unread = work.stored.store.unread();
    let outcome = match cache {
        Some(cache) => cache.evaluate_promql(&request, &work.source, &mut work.budget),
        None => request.evaluate(&work.source, &mut work.budget),
    };
    let (mut answer, Notes { warnings: incomplete, infos: reported }) =
        outcome.map_err(|error| work.fail(&error, "query"))?;
    let Notes { warnings, infos } = std::mem::take(&mut answer.notes);

    let grid = question.options.grid;
    let is_instant = question.options.is_instant;
    let (values, is_cut) = ResultEncoder::of(answer, grid, is_instant, question.limit);
    let missing = lacks(query, gaps, grid, &work.stored);
    let warnings =
        warnings.into_iter().chain(incomplete).chain(missing).chain(is_cut.then(|| TRUNCATED.to_owned()));
    let warnings = warnings.chain(unread_since(work.stored.store, unread)).collect();
    Ok(QueryResult { values, warnings, infos: infos.into_iter().chain(reported).collect() })
}

/// Builds gap warnings for the nodes whose series the query selects.
fn lacks(query: &Query, gaps: &Gaps, grid: Grid, stored: &TsdbSource<'_>) -> Vec<String> {
    if gaps.is_empty() {
        return Vec::new();
    }
    let selectors: Vec<Selector> =
        query.selections().into_iter().map(|(selection, _)| Selector::from(selection)).collect();
    let has_any = |member: &Member, selector: &Selector| {
        selector.may_match(member) && selector.has_any(stored.store, member)
    };
    let is_asked = |member: &Member| selectors.iter().any(|selector| has_any(member, selector));
    sentences(gaps, grid.start_ms, grid.end_ms(), stored.members.iter(), is_asked)
}

/// Wraps a result in the envelope, omitting empty lists.
fn written(result: QueryResult, budget: &mut Budget<'_>) -> Result<JsonResponse, Error> {
    let QueryResult { values, warnings, infos } = result;
    let lists = [("warnings", warnings), ("infos", infos)];
    let mut out = Vec::with_capacity(values.room());
    out.extend_from_slice(br#"{"status":"success","data":"#);
    values.write(&mut out, budget)?;
    for (name, list) in lists.iter().filter(|(_, list)| !list.is_empty()) {
        out.extend_from_slice(format!(",\"{name}\":").as_bytes());
        serde_json::to_writer(&mut out, list).map_err(unserializable)?;
    }
    out.push(b'}');
    Ok(JsonResponse(out))
}

impl PromQueryRequest {
    fn read(parameters: &Parameters, mut options: Options) -> Result<PromQueryRequest, Failure> {
        if let Some(lookback_ms) = parameters.duration_ms("lookback_delta")?.filter(|ms| *ms > 0) {
            options.lookback_ms = lookback_ms;
        }
        let limit = parameters.limit("limit")?;
        let timeout = parameters.duration("timeout")?;
        let text = parameters.get("query").unwrap_or("").to_owned();
        let uses_cache = !matches!(parameters.get("nocache"), Some("1" | "true"));
        Ok(PromQueryRequest { text, options, limit, resolution: asked(parameters)?, timeout, uses_cache })
    }

    fn parsed<'a>(&'a self, query: &'a Query, limits: Limits) -> PromqlRequest<'a> {
        PromqlRequest::new(&self.text, query, self.options, self.resolution, limits)
    }

    fn weight(&self, known: &CachedQuery) -> Result<Weight, Failure> {
        let grid = self.options.grid;
        let kind = match known.query.expr().value_type() {
            ValueType::Matrix => "range vector",
            ValueType::String => "string",
            ValueType::Scalar | ValueType::Vector => "",
        };
        if !self.options.is_instant && !kind.is_empty() {
            let text = format!(
                "invalid expression type \"{kind}\" for range query, must be Scalar or instant Vector"
            );
            return Err(invalid("query", text));
        }

        Ok(known.weight(grid.end_ms().saturating_sub(grid.start_ms).saturating_add(known.query.span_ms())))
    }
}

/// Parses the `resolution` parameter.
fn asked(parameters: &Parameters) -> Result<RequestedResolution, Failure> {
    let Some(text) = parameters.get("resolution") else { return Ok(RequestedResolution::Auto) };
    let known = RequestedResolution::WORDS.into_iter().find(|(word, _)| *word == text);
    known.map(|(_, asked)| asked).ok_or_else(|| {
        let words = RequestedResolution::WORDS.map(|(word, _)| word).join(", ");
        invalid("resolution", format_args!("not supported value {text:?}, expected one of {words}"))
    })
}

/// Parses the value of the `query` parameter.
pub(crate) fn parse(text: &str) -> Result<Query, Failure> {
    Query::parse(text).map_err(|error| failure::of(&error, "query"))
}
