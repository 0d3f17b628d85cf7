//! Resource limits and cancellation for one query. Reads no clock: the caller signals the deadline.

use crate::memory::Share;

/// Limits of one query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum samples read from the source, and maximum values in any one result.
    pub samples_max: usize,
    /// Maximum series in any subexpression.
    pub series_max: usize,
    /// Maximum total bytes allocated for values.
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
    /// The deadline passed.
    #[error("query timed out in expression evaluation")]
    Deadline,
    /// The caller stopped waiting.
    #[error("query was canceled in expression evaluation")]
    Cancelled,
}

/// The limit that ended a query.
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
    /// The memory limit shared by all queries was reached.
    #[error("running queries would exceed the shared memory limit of {0} bytes; retry later")]
    Memory(usize),
    /// An in-memory query needs data from disk.
    #[error("query needs history that is not in memory")]
    Absent,
}

/// Tracks a query's usage against its limits. For speculative work, use a clone and keep it only on success.
#[derive(Clone)]
pub struct Budget<'a> {
    limits: Limits,
    samples: usize,
    bytes: usize,
    /// Its share of the global query memory, if that is tracked.
    share: Option<&'a Share>,
    is_in_memory: bool,
    /// Polled once per series and per subexpression.
    stop: &'a dyn Fn() -> Option<Stop>,
}

impl<'a> Budget<'a> {
    /// Creates an unused budget. `stop` is polled often and must be cheap.
    pub fn new(limits: Limits, stop: &'a dyn Fn() -> Option<Stop>) -> Budget<'a> {
        Budget { limits, samples: 0, bytes: 0, share: None, is_in_memory: false, stop }
    }

    /// Also charges memory to a limit shared with other queries.
    pub fn sharing(self, share: &'a Share) -> Budget<'a> {
        Budget { share: Some(share), ..self }
    }

    /// Restricts the query to data in memory.
    pub fn in_memory(self) -> Budget<'a> {
        Budget { is_in_memory: true, ..self }
    }

    /// Whether the query is restricted to data in memory.
    pub fn is_in_memory(&self) -> bool {
        self.is_in_memory
    }

    /// Checks that the query may read history from disk.
    pub fn fetch(&self) -> Result<(), Overrun> {
        if self.is_in_memory { Err(Overrun::Absent) } else { self.check() }
    }

    /// A fresh budget with the same limits, for work that also serves other queries.
    pub fn beside(&self) -> Budget<'a> {
        Budget { samples: 0, bytes: 0, ..*self }
    }

    /// Fails if the query was cancelled or timed out.
    pub fn check(&self) -> Result<(), Overrun> {
        (self.stop)().map_or(Ok(()), |stop| Err(stop.into()))
    }

    /// Charges samples read from the source.
    pub fn read(&mut self, samples: usize) -> Result<(), Overrun> {
        self.samples = self.samples.saturating_add(samples);
        if self.samples > self.limits.samples_max {
            return Err(Overrun::Samples(self.limits.samples_max));
        }
        self.check()
    }

    /// Whether the samples read have exceeded their limit.
    pub fn is_read_out(&self) -> bool {
        self.samples > self.limits.samples_max
    }

    /// Charges series with a value at every step, before they are allocated.
    pub fn make(&mut self, series: usize, steps: usize) -> Result<(), Overrun> {
        let values = self.values(series, steps)?;
        self.take(values.saturating_mul(size_of::<f64>()))
    }

    /// Charges one more series and its labels, in addition to `beside` series already charged.
    pub fn grow(&mut self, beside: usize, steps: usize, label_bytes: usize) -> Result<(), Overrun> {
        self.values(beside + 1, steps)?;
        self.take(steps * size_of::<f64>() + label_bytes)
    }

    /// The number of values in these series, if it is within the limits.
    fn values(&self, series: usize, steps: usize) -> Result<usize, Overrun> {
        let Limits { series_max, samples_max, .. } = self.limits;
        if series > series_max {
            return Err(Overrun::Series(series, series_max));
        }
        series.checked_mul(steps).filter(|values| *values <= samples_max).ok_or(Overrun::Samples(samples_max))
    }

    /// The bytes charged.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns to an earlier value of `bytes`, once all that was charged since is freed.
    pub(crate) fn release_to(&mut self, bytes: usize) {
        self.bytes = bytes;
    }

    /// Charges any other allocation.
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
    use super::*;
    use crate::memory::Memory;

    #[test]
    fn enforces_every_limit() {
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
