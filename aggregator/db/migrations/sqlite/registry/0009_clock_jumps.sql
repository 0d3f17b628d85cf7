-- Time that the aggregator's clock skipped, by a step or between two runs. It does not count towards retention.

CREATE TABLE clock_jumps (
    from_ms BIGINT NOT NULL,
    to_ms BIGINT NOT NULL
);
