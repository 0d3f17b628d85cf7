//! A process that uses one second of CPU time, for the agent to detect.

fn main() -> anyhow::Result<()> {
    quorate_tests::measure::burner::burn()
}
