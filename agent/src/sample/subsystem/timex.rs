//! The kernel's clock discipline, from `adjtimex(2)`. See `docs/development/decisions/0011-timex.md`.

use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog;
use quorate_timex::Timex;

/// The status bit that makes offset and jitter nanoseconds instead of microseconds.
const STA_NANO: i64 = 0x2000;
/// Frequencies are parts per million with a 16-bit fraction.
const FREQUENCY_SCALE: f64 = 65_536e6;

pub(super) fn collect(_root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    report(quorate_timex::read(), out);
    Ok(())
}

pub(super) fn report(read: std::io::Result<Timex>, out: &mut Output<'_>) {
    let clock = match read {
        Ok(clock) => clock,
        // Reading can only fail in a sandbox, which is no fault of the host.
        Err(error) => {
            return out.warn_once(format_args!(
                "no clock synchronization metrics: adjtimex failed: {error}; remove `ProtectClock` from the unit \
                 and allow the system calls `adjtimex` and `clock_adjtime`, or disable the timex collector"
            ));
        }
    };
    let per_second = if clock.status & STA_NANO == 0 { 1e6 } else { 1e9 };
    for (def, value) in [
        (&catalog::TIMEX_OFFSET_SECONDS, clock.offset as f64 / per_second),
        (&catalog::TIMEX_PPS_JITTER_SECONDS, clock.jitter as f64 / per_second),
        (&catalog::TIMEX_FREQUENCY_ADJUSTMENT_RATIO, 1.0 + clock.freq as f64 / FREQUENCY_SCALE),
        (&catalog::TIMEX_PPS_FREQUENCY_HERTZ, clock.ppsfreq as f64 / FREQUENCY_SCALE),
        (&catalog::TIMEX_PPS_STABILITY_HERTZ, clock.stabil as f64 / FREQUENCY_SCALE),
    ] {
        out.set(def, &[], value);
    }

    for (def, cell) in [
        (&catalog::TIMEX_SYNC_STATUS, i64::from(clock.is_synchronized)),
        (&catalog::TIMEX_STATUS, clock.status),
        (&catalog::TIMEX_MAXERROR_SECONDS, clock.maxerror),
        (&catalog::TIMEX_ESTIMATED_ERROR_SECONDS, clock.esterror),
        (&catalog::TIMEX_LOOP_TIME_CONSTANT, clock.constant),
        (&catalog::TIMEX_TICK_SECONDS, clock.tick),
        (&catalog::TIMEX_TAI_OFFSET_SECONDS, clock.tai),
        (&catalog::TIMEX_PPS_SHIFT_SECONDS, clock.shift),
        (&catalog::TIMEX_PPS_JITTER, clock.jitcnt),
        (&catalog::TIMEX_PPS_CALIBRATION, clock.calcnt),
        (&catalog::TIMEX_PPS_ERROR, clock.errcnt),
        (&catalog::TIMEX_PPS_STABILITY_EXCEEDED, clock.stbcnt),
    ] {
        out.set_cell(def, &[], cell);
    }
}
