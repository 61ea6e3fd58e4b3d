//! Process metrics, with the names that the Prometheus client libraries use.

use super::exposition::Exposition;

/// Writes the process metrics, if `/proc` provides them.
#[cfg(target_os = "linux")]
pub(super) fn write(out: &mut Exposition) {
    // Not fatal: the other metrics are still valid.
    if let Err(error) = try_write(out) {
        tracing::debug!(%error, "cannot read the process metrics from /proc");
    }
}

#[cfg(not(target_os = "linux"))]
pub(super) fn write(_: &mut Exposition) {}

#[cfg(target_os = "linux")]
fn try_write(out: &mut Exposition) -> procfs::ProcResult<()> {
    use super::exposition::{Kind, Labels};
    use procfs::process::{LimitValue, Process};

    let process = Process::myself()?;
    let stat = process.stat()?;
    let open = process.fd_count()?;
    let most = process.limits()?.max_open_files.soft_limit;
    let ticks = procfs::ticks_per_second();
    let seconds = (stat.utime + stat.stime) as f64 / ticks as f64;
    let started = procfs::boot_time_secs()? as f64 + stat.starttime as f64 / ticks as f64;
    let resident = stat.rss * procfs::page_size();
    let none = Labels::NONE;
    out.family(
        "process_cpu_seconds_total",
        Kind::Counter,
        "CPU time used by the process, in seconds.",
    )
    .sample(&none, seconds);
    out.family(
        "process_resident_memory_bytes",
        Kind::Gauge,
        "Resident memory of the process, mapped file pages included.",
    )
    .sample(&none, resident);
    out.family(
        "process_virtual_memory_bytes",
        Kind::Gauge,
        "Address space of the process.",
    )
    .sample(&none, stat.vsize);
    out.family("process_open_fds", Kind::Gauge, "Open file descriptors.")
        .sample(&none, open);
    if let LimitValue::Value(most) = most {
        out.family(
            "process_max_fds",
            Kind::Gauge,
            "Limit of open file descriptors (soft limit).",
        )
        .sample(&none, most);
    }
    out.family("process_threads", Kind::Gauge, "Threads of the process.")
        .sample(&none, stat.num_threads);
    out.family(
        "process_start_time_seconds",
        Kind::Gauge,
        "Start time of the process, in seconds since the Unix epoch.",
    )
    .sample(&none, started);
    Ok(())
}

/// The resident memory of the process, if `/proc` provides it.
#[cfg(target_os = "linux")]
pub fn resident_bytes() -> Option<u64> {
    let stat = procfs::process::Process::myself().ok()?.stat().ok()?;
    Some(stat.rss * procfs::page_size())
}

#[cfg(not(target_os = "linux"))]
pub fn resident_bytes() -> Option<u64> {
    None
}
