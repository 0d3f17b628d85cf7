//! The client binary for tests.
fn main() -> std::process::ExitCode {
    quorate::main()
}
