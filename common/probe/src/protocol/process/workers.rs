//! Which of a check's processes are its workers, so that a look-alike does not hide the exit of one.
//!
//! A worker is replaced by a process with its command, or by a new one that has no look-alike's command.

use std::collections::{BTreeMap, BTreeSet};

const COMMANDS_MAX: usize = 1_024;

/// The start time in clock ticks, and the PID.
pub(super) type ProcessId = (u64, u32);
/// The matching processes, each with a hash of its command. The hashes stay in memory.
pub(super) type Scan = BTreeMap<ProcessId, u64>;

#[derive(Default)]
pub(super) struct Workers {
    processes: BTreeMap<ProcessId, Process>,
    /// The commands of each worker that has exited, until a process with one of them replaces it.
    vacancies: Vec<[u64; 2]>,
    /// They outlast their processes while a worker is missing, because a look-alike can restart.
    look_alike_commands: BTreeSet<u64>,
    wanted: Option<usize>,
    /// The processes that can replace no worker. They are all that a restart must keep.
    pub look_alikes: BTreeSet<ProcessId>,
}

struct Process {
    /// The first and the latest, because a process can rewrite its title.
    commands: [u64; 2],
    is_worker: bool,
    is_new: bool,
}

impl Workers {
    pub(super) fn without(look_alikes: BTreeSet<ProcessId>) -> Workers {
        Workers { look_alikes, ..Workers::default() }
    }

    /// Returns how many workers run.
    pub(super) fn update(&mut self, scan: &Scan, wanted: usize) -> usize {
        let mut exited = std::mem::take(&mut self.processes);
        for (id, &command) in scan {
            let known = exited.remove(id);
            let is_new = known.is_none() && !self.look_alikes.contains(id);
            let (first, is_worker) = known.map_or((command, false), |it| (it.commands[0], it.is_worker));
            self.processes.insert(*id, Process { commands: [first, command], is_worker, is_new });
        }

        let learned = wanted.saturating_sub(self.wanted.replace(wanted).unwrap_or(wanted));
        self.fill_vacancies(
            exited.values().filter(|it| it.is_worker).map(|it| it.commands).collect(),
            wanted,
        );
        self.promote(learned.min(wanted.saturating_sub(self.count())), |_| true);

        let mut others = std::mem::take(&mut self.look_alike_commands);
        if self.count() < wanted {
            // Any of several new processes may be the one that stays.
            self.promote(usize::MAX, |it| it.is_new && !others.contains(&it.commands[0]));
        }

        let current: BTreeSet<u64> =
            self.processes.values().filter(|it| it.is_worker).flat_map(|it| it.commands).collect();
        let count = self.count();
        let may_work = |it: &Process| {
            it.is_worker || count >= wanted && it.commands.iter().any(|command| current.contains(command))
        };
        self.look_alikes = self.processes.iter().filter(|it| !may_work(it.1)).map(|it| *it.0).collect();

        if count >= wanted || others.len() > COMMANDS_MAX {
            others.clear();
        }

        others.extend(self.processes.values().filter(|it| !may_work(it)).flat_map(|it| it.commands));
        self.look_alike_commands = others;
        count
    }

    /// Replaces each worker that has exited by at most one process with its command.
    fn fill_vacancies(&mut self, mut new: Vec<[u64; 2]>, wanted: usize) {
        let mut old = std::mem::take(&mut self.vacancies);
        let mut count = self.count();
        for vacancies in [&mut new, &mut old] {
            vacancies.retain(|commands| {
                let matches = |it: &Process| it.commands.iter().any(|command| commands.contains(command));
                let promoted = self.promote(usize::from(count < wanted), matches);
                count += promoted;
                promoted == 0
            });
        }

        if count < wanted {
            old.append(&mut new);
        }

        self.vacancies = old.split_off(old.len().saturating_sub(COMMANDS_MAX));
    }

    fn count(&self) -> usize {
        self.processes.values().filter(|it| it.is_worker).count()
    }

    /// Returns how many became workers. The oldest come first.
    fn promote(&mut self, count_max: usize, is_eligible: impl Fn(&Process) -> bool) -> usize {
        let mut count = 0;
        for it in self.processes.values_mut().filter(|it| !it.is_worker && is_eligible(it)).take(count_max) {
            it.is_worker = true;
            count += 1;
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_command_or_a_later_process_replaces_a_worker() {
        // A process is a PID and a command. `!` marks a scan that lacks a worker.
        for (case, wanted, scans) in [
            ("look-alike", 1, "1a, 1a 2b, 2b !, 2b !, 2b 3a, 3a"),
            ("twin of another worker", 2, "1a 2b, 1a 2b 3a, 1a 3a !"),
            ("look-alike restarts", 1, "1a, 1a 2b, 2b !, 3b !, !, 4b !, 4b 5a, 5a, 6b"),
            ("look-alike restarts during the exit", 1, "1a, 1a 2b, 3b !"),
            ("twins restart", 2, "1a 2b, 1a 2b 3a, 1a 3a !, 4a 5a !, !, 6a !, 6a 7b"),
            ("overlap", 1, "1a, 1a 2a, 2a"),
            ("job", 1, "1a, 1a 2b, 1a"),
            ("job at boot", 1, "1b 2a, 2a"),
            ("restart during a job", 1, "1a, 1a 2b, 2b 3a, 3a"),
            ("job during a restart", 1, "1a, 2b, 2b 3a, 3a, 3a 4b, 4b !"),
            ("titles", 1, "1a, 1b, 1c 2a, 2d"),
            ("new arguments", 1, "1a, 2b, 2b"),
        ] {
            let mut workers = Workers::default();
            for text in scans.split(", ") {
                let words = text.split(' ').filter(|it| *it != "!").map(str::as_bytes);
                let scan: Scan = words.map(|it| ((0, u32::from(it[0])), u64::from(it[1]))).collect();
                assert_eq!(workers.update(&scan, wanted) < wanted, text.ends_with('!'), "{case}: {text}");
            }
        }
    }
}
