//! A safe wrapper around one read-only call of `adjtimex(2)`. It is the only unsafe code in Quorate.

#![cfg(target_os = "linux")]

/// The state of the kernel's clock discipline. Names and units are those of `struct timex`.
#[derive(Clone, Copy, Debug, Default)]
#[expect(missing_docs, reason = "adjtimex(2) documents the fields")]
pub struct Timex {
    /// Whether the call returned a state other than `TIME_ERROR`.
    pub is_synchronized: bool,
    pub status: i64,
    pub offset: i64,
    pub freq: i64,
    pub maxerror: i64,
    pub esterror: i64,
    pub constant: i64,
    pub tick: i64,
    pub tai: i64,
    pub ppsfreq: i64,
    pub jitter: i64,
    pub shift: i64,
    pub stabil: i64,
    pub jitcnt: i64,
    pub calcnt: i64,
    pub errcnt: i64,
    pub stbcnt: i64,
}

/// Reads the state, which needs no capability.
///
/// # Errors
/// A seccomp filter denied the call.
#[expect(unsafe_code, reason = "neither rustix nor nix wraps adjtimex")]
#[allow(clippy::useless_conversion, reason = "`long` has 32 bits on some targets")]
pub fn read() -> std::io::Result<Timex> {
    // SAFETY: `timex` consists of integers, for which zero is valid.
    let mut timex: libc::timex = unsafe { std::mem::zeroed() };

    // SAFETY: the pointer is valid and exclusive during the call. `modes` is 0, so the kernel changes nothing.
    let state = unsafe { libc::adjtimex(&raw mut timex) };
    if state < 0 {
        return Err(std::io::Error::last_os_error());
    }

    Ok(Timex {
        is_synchronized: state != libc::TIME_ERROR,
        status: timex.status.into(),
        offset: timex.offset.into(),
        freq: timex.freq.into(),
        maxerror: timex.maxerror.into(),
        esterror: timex.esterror.into(),
        constant: timex.constant.into(),
        tick: timex.tick.into(),
        tai: timex.tai.into(),
        ppsfreq: timex.ppsfreq.into(),
        jitter: timex.jitter.into(),
        shift: timex.shift.into(),
        stabil: timex.stabil.into(),
        jitcnt: timex.jitcnt.into(),
        calcnt: timex.calcnt.into(),
        errcnt: timex.errcnt.into(),
        stbcnt: timex.stbcnt.into(),
    })
}
