//! Remote-writes the hour of data to each server that lacks it. A request holds part of one node's hour.

use super::asked::Asked;
use super::host::Host;
use super::hour::{Hour, TICKS};
use quorate_common::clock::{Clock, SystemClock};
use quorate_tests::remote_write::{compress, put_series};

/// Ticks of one request: 30,000 samples of 500 series.
const TOGETHER: u64 = 60;
const THREADS: usize = 2;

/// Writes the hour to each host that lacks it.
pub async fn feed(hour: &Hour, hosts: &[Host]) -> anyhow::Result<()> {
    for host in hosts.iter().filter(|host| !host.has(hour.nodes)) {
        let begin = SystemClock.now().boot;
        std::thread::scope(|scope| {
            let write = |thread| scope.spawn(move || some(hour, host, thread));
            let threads: Vec<_> = (0..THREADS).map(write).collect();
            threads.into_iter().try_for_each(|thread| {
                thread.join().unwrap_or_else(|_| Err(anyhow::anyhow!("a writer thread panicked")))
            })
        })?;
        let samples = (hour.nodes * hour.specs.len()) as f64 * TICKS as f64;
        let took = SystemClock.now().boot.since(begin).as_secs_f64();
        println!("queries: {samples:.0} samples in {took:.1} s into {}", host.about);
        host.written(hour.nodes)?;
    }
    Ok(())
}

/// One thread's share: every second node, in time order.
fn some(hour: &Hour, host: &Host, thread: usize) -> anyhow::Result<()> {
    for from in (1..=TICKS).step_by(TOGETHER as usize) {
        // A peer may end a connection that is some minutes old.
        let mut client = Asked::connect(host)?;
        for node in (thread..hour.nodes).step_by(THREADS) {
            let mut body = Vec::new();
            for (index, spec) in hour.specs.iter().enumerate() {
                let samples = hour.samples(node, index, from..from + TOGETHER);
                put_series(&mut body, &hour.labels(node, spec), samples);
            }
            client.write(&compress(&body))?;
        }
    }
    Ok(())
}
