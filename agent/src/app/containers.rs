//! Reads the container runtime while `containers.socket` is set.

use super::sources::Sources;
use crate::containers;
use crate::sample::ContainerNames;
use quorate_common::appender::Appendable;
use quorate_common::shutdown::Shutdown;

pub(super) async fn run(sources: Sources, names: ContainerNames, shutdown: Shutdown) {
    let Sources { mut config, samples, clock, .. } = sources;
    let paths = config.borrow().path.clone();
    loop {
        let current = config.borrow_and_update().containers.clone();
        let mut appender = samples.appender(containers::INTERVAL);
        tokio::select! {
            never = Box::pin(containers::run(&current, &paths, &names, &mut *appender, &*clock)) => match never {},
            Ok(_) = config.wait_for(|new| new.containers != current) => {}
            // Stale markers would resolve alerts at each restart.
            () = shutdown.asked() => return std::mem::forget(appender),
        }
    }
}
