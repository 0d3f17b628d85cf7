//! What one query may use, and who may stop it. Reads no clock: whoever asks says when it is over.

use super::memory::Share;

/// Limits of one query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Most samples read from the source, and most values held at a time.
    pub samples_max: usize,
    /// Most series in any part of the query.
    pub series_max: usize,
    /// Most bytes of values made in all.
    pub bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { samples_max: 50_000_000, series_max: 500_000, bytes_max: 1 << 30 }
    }
}

/// Why a query was stopped from outside.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Stop {
    /// Its time was over.
    #[error("query timed out in expression evaluation")]
    Deadline,
    /// Nobody waits for it any more.
    #[error("query was canceled in expression evaluation")]
    Cancelled,
}

/// What a query asked for too much of.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Overrun {
    /// It was stopped.
    #[error(transparent)]
    Stop(#[from] Stop),
    /// Too many samples.
    #[error("query processing would load too many samples into memory in query execution, limit {0}")]
    Samples(usize),
    /// Too many series.
    #[error("query would hold {0} series, limit {1}")]
    Series(usize, usize),
    /// Too many bytes.
    #[error("query would take more than {0} bytes of memory")]
    Bytes(usize),
    /// Too many bytes beside those of other queries.
    #[error("queries at work would take more than {0} bytes of memory together, ask again later")]
    Memory(usize),
    /// It may only use what is in memory.
    #[error("query asks for history that is not in memory")]
    Absent,
}

/// What is left of the limits. A clone is for what may turn out to be too much: it takes the place of this one if not.
#[derive(Clone)]
pub struct Budget<'a> {
    limits: Limits,
    samples: usize,
    bytes: usize,
    /// What it has of the memory of all queries; nothing if nobody counts that.
    share: Option<&'a Share>,
    is_in_memory: bool,
    /// Asked once a series and once a part of the query.
    stop: &'a dyn Fn() -> Option<Stop>,
}

impl<'a> Budget<'a> {
    /// A budget nothing of which is used. `stop` is asked often, and has to be cheap.
    pub fn new(limits: Limits, stop: &'a dyn Fn() -> Option<Stop>) -> Budget<'a> {
        Budget { limits, samples: 0, bytes: 0, share: None, is_in_memory: false, stop }
    }

    /// The same for a query that shares its memory with others.
    pub fn sharing(self, share: &'a Share) -> Budget<'a> {
        Budget { share: Some(share), ..self }
    }

    /// The same for a query that must not wait for a disk.
    pub fn in_memory(self) -> Budget<'a> {
        Budget { is_in_memory: true, ..self }
    }

    /// Whether it must not wait for a disk.
    pub fn is_in_memory(&self) -> bool {
        self.is_in_memory
    }

    /// History is about to be read.
    pub fn fetch(&self) -> Result<(), Overrun> {
        if self.is_in_memory { Err(Overrun::Absent) } else { self.check() }
    }

    /// One with the same limits for work that is not the query's alone.
    pub fn beside(&self) -> Budget<'a> {
        Budget { samples: 0, bytes: 0, ..*self }
    }

    /// Whether the query may go on.
    pub fn check(&self) -> Result<(), Overrun> {
        (self.stop)().map_or(Ok(()), |stop| Err(stop.into()))
    }

    /// Samples read from the source.
    pub fn read(&mut self, samples: usize) -> Result<(), Overrun> {
        self.samples = self.samples.saturating_add(samples);
        if self.samples > self.limits.samples_max {
            return Err(Overrun::Samples(self.limits.samples_max));
        }
        self.check()
    }

    /// Series with values on every step that are about to be made.
    pub fn make(&mut self, series: usize, steps: usize) -> Result<(), Overrun> {
        let values = self.values(series, steps)?;
        self.take(values.saturating_mul(size_of::<f64>()))
    }

    /// One more series, with labels of its own, beside some that are paid for.
    pub fn grow(&mut self, beside: usize, steps: usize, label_bytes: usize) -> Result<(), Overrun> {
        self.values(beside + 1, steps)?;
        self.take(steps * size_of::<f64>() + label_bytes)
    }

    /// How many values some series have, if a query may hold them.
    fn values(&self, series: usize, steps: usize) -> Result<usize, Overrun> {
        let Limits { series_max, samples_max, .. } = self.limits;
        if series > series_max {
            return Err(Overrun::Series(series, series_max));
        }
        series.checked_mul(steps).filter(|values| *values <= samples_max).ok_or(Overrun::Samples(samples_max))
    }

    /// Bytes of anything else that has been made.
    pub fn take(&mut self, bytes: usize) -> Result<(), Overrun> {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes > self.limits.bytes_max {
            return Err(Overrun::Bytes(self.limits.bytes_max));
        }
        self.share.map_or(Ok(()), |share| share.hold(self.bytes))?;
        self.check()
    }
}

#[cfg(test)]
mod tests {
    use super::super::memory::Memory;
    use super::*;

    #[test]
    fn every_limit_holds() {
        let limits = Limits { samples_max: 10, series_max: 3, bytes_max: 100 };
        let mut budget = Budget::new(limits, &|| None);
        assert_eq!(budget.read(10), Ok(()));
        assert_eq!(budget.read(1), Err(Overrun::Samples(10)));
        assert_eq!(budget.make(4, 1), Err(Overrun::Series(4, 3)));
        assert_eq!(budget.make(3, 4), Err(Overrun::Samples(10)));
        assert_eq!(budget.make(2, 5), Ok(()));
        assert_eq!(budget.make(1, 3), Err(Overrun::Bytes(100)));
        assert_eq!(budget.take(1), Err(Overrun::Bytes(100)));
        let share = Memory::default().share(50);
        let mut sharing = Budget::new(limits, &|| None).sharing(&share);
        assert_eq!((sharing.take(50), sharing.take(1)), (Ok(()), Err(Overrun::Memory(50))));
        let cancelled = Budget::new(limits, &|| Some(Stop::Cancelled));
        assert_eq!(cancelled.check(), Err(Overrun::Stop(Stop::Cancelled)));
    }
}
