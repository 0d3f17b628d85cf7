//! The active rules, arranged for evaluation: all health rules together, the others by group. A group's log
//! rules form a group of their own.

use super::RuleEvalStatus;
use crate::fast_path::{FastPath, MemoryPool};
use crate::health_series::DataSource;
use crate::render::External;
use crate::schedule::Schedule;
use crate::state::RuleTimings;
use crate::worker::Job;
use crate::{condition, log_eval, worker};
use quorate_common::model::time::WallTime;
use quorate_rules::{Kind, Rule, RuleSet};
use quorate_tsdb::Select;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Rules that are evaluated in sequence.
#[derive(Debug)]
pub struct Group {
    /// A unique key, from its name, interval and origin.
    pub maker: Arc<str>,
    /// The query offset.
    pub offset_ms: u32,
    /// Maximum results per rule; 0 for no limit.
    pub limit: u32,
    /// Its rules, except health rules.
    pub rules: Arc<[Arc<Rule>]>,
    /// Whether any can use the fast path.
    pub has_plain: bool,
    /// The fast-path state between evaluations.
    pub glance: Arc<Mutex<FastPath>>,
}

impl Group {
    /// The rules of a group that read one source.
    fn new(group: &quorate_rules::Group, source: DataSource, memory: &MemoryPool) -> Group {
        let rules: Arc<[Arc<Rule>]> =
            group.rules.iter().filter(|rule| worker::data_source(rule) == source).cloned().collect();
        let fast_path = FastPath::with_memory(&rules, memory);
        let (suffix, offset_ms) = match source {
            DataSource::Logs => (", logs", group.offset_ms.max(log_eval::OFFSET_MS_MIN)),
            _ => ("", group.offset_ms),
        };

        Group {
            maker: format!("{}, every {} ms, {:?}{suffix}", group.name, group.interval_ms, group.origin)
                .into(),
            offset_ms,
            limit: group.limit,
            rules,
            has_plain: fast_path.has_plain(),
            glance: Arc::new(Mutex::new(fast_path)),
        }
    }

    /// For each rule, whether it is evaluated every second, regardless of the group's interval.
    pub fn is_prompt(&self, store: &dyn Select) -> Vec<bool> {
        self.glance.lock().unwrap_or_else(PoisonError::into_inner).is_prompt(store)
    }
}

/// The active rules.
#[derive(Debug)]
pub struct Rules {
    /// Increases with each reload.
    pub revision: u64,
    /// The external URL and labels for templates.
    pub external: Arc<External>,
    /// Retention of resolved alerts.
    pub alerts_kept: Duration,
    /// Health rules, evaluated on every health change.
    pub on_verdicts: Arc<[Arc<Rule>]>,
    /// Groups evaluated on schedule.
    pub groups: Vec<Group>,
    /// The rules of those groups, each with its interval.
    pub on_history: Arc<[(Arc<Rule>, u32)]>,
    /// When each group is due.
    pub schedule: Schedule,
    /// The last evaluation of each rule, by id.
    pub evaluated: Arc<HashMap<Arc<str>, RuleEvalStatus>>,
    /// The ids of the rules whose last evaluation lacked history.
    pub skipped: Arc<HashSet<Arc<str>>>,
    ids: HashSet<Arc<str>>,
    /// The ids of the rules that are evaluated every second.
    prompt_ids: HashSet<Arc<str>>,
    is_changed: bool,
}

impl Default for Rules {
    fn default() -> Rules {
        Rules::new(&RuleSet::default(), 0, WallTime(0))
    }
}

impl Rules {
    /// Arranges `set` for evaluation.
    pub fn new(set: &RuleSet, revision: u64, now: WallTime) -> Rules {
        let memory = MemoryPool::default();
        let mut groups = Vec::new();
        let mut intervals_ms = Vec::new();
        let mut on_history = Vec::new();
        for group in &set.groups {
            for source in [DataSource::History, DataSource::Logs] {
                let part = Group::new(group, source, &memory);
                if !part.rules.is_empty() {
                    on_history.extend(part.rules.iter().map(|rule| (rule.clone(), group.interval_ms)));
                    intervals_ms.push(group.interval_ms);
                    groups.push(part);
                }
            }
        }

        let all = || set.groups.iter().flat_map(|group| &group.rules);
        let is_on_health = |rule: &&Arc<Rule>| worker::data_source(rule) == DataSource::Verdicts;
        let slots = groups.iter().map(|group| &*group.maker).zip(intervals_ms);
        Rules {
            revision,
            external: Arc::new(External::from(&*set.config)),
            alerts_kept: set.config.alerts_kept.duration(),
            on_verdicts: all().filter(is_on_health).cloned().collect(),
            schedule: Schedule::new(slots, now.as_millis()),
            on_history: on_history.into(),
            groups,
            evaluated: Arc::default(),
            skipped: Arc::default(),
            ids: all().map(|rule| rule.id.clone()).collect(),
            prompt_ids: HashSet::new(),
            is_changed: true,
        }
    }

    /// When a group's last completed evaluation began.
    pub(super) fn evaluated_at(&self, group: usize) -> Option<WallTime> {
        let first = self.groups.get(group)?.rules.first()?;
        self.evaluated.get(&first.id).map(|status| status.at)
    }

    /// The timings for a rule's results in this job, with an allowance for jitter if it runs only on its schedule.
    pub(super) fn timings(&mut self, job: &Job, rule: &Rule) -> RuleTimings {
        if job.is_prompt {
            self.prompt_ids.insert(rule.id.clone());
        }
        let mut terms = terms(rule);
        if let Some(group) = job.group
            && !self.prompt_ids.contains(&rule.id)
        {
            for ms in [&mut terms.for_ms, &mut terms.keep_firing_for_ms, &mut terms.recover_for_ms] {
                *ms = self.schedule.allowing_jitter(group, *ms);
            }
        }
        terms
    }

    /// Whether a rule is active.
    pub fn has(&self, id: &str) -> bool {
        self.ids.contains(id)
    }

    /// Records whether the last evaluation was skipped.
    pub(crate) fn set_skipped(&mut self, rule: &Rule, is_skipped: bool) {
        if is_skipped {
            Arc::make_mut(&mut self.skipped).insert(rule.id.clone());
        } else if self.skipped.contains(&rule.id) {
            Arc::make_mut(&mut self.skipped).remove(&rule.id);
        }
    }

    /// Records an evaluation, and logs its error if it is new.
    pub fn note(&mut self, rule: &Rule, evaluated: RuleEvalStatus) {
        if let Some(error) = &evaluated.error
            && self.evaluated.get(&rule.id).is_none_or(|before| before.error.as_ref() != Some(error))
        {
            tracing::warn!(class = "failure", rule = &*rule.name, %error, "rule evaluation failed");
        }
        Arc::make_mut(&mut self.evaluated).insert(rule.id.clone(), evaluated);
        self.is_changed = true;
    }

    /// Whether an evaluation was recorded since the last call.
    pub fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.is_changed)
    }
}

/// The timings of a rule's alerts.
pub fn terms(rule: &Rule) -> RuleTimings {
    let Kind::Alert(condition) = &rule.kind else { return RuleTimings::default() };
    RuleTimings {
        for_ms: condition.for_ms,
        keep_firing_for_ms: condition.keep_firing_for_ms,
        recover_for_ms: condition.recover.as_ref().map_or(0, |recover| recover.for_ms),
        cooldown_ms: condition.cooldown_ms,
        no_data: condition.on_no_data,
    }
}

/// Whether a rule alerts on mass losses.
pub fn is_mass_loss(rule: &Rule) -> bool {
    condition::is_mass_loss(&rule.expr)
}
