"""Tests quorum verdicts and safe stops against real clustered services. See docs/development/lab.md."""
