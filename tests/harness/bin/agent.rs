//! The agent binary for tests.

fn main() -> std::process::ExitCode {
    quorate_agent::main()
}
