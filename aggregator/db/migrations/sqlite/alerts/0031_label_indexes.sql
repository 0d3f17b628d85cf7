-- Finds past alerts by a label. A key is the start of the label's JSON in the body, such as ["node","n1".
-- A query must repeat these expressions to use the indexes.
CREATE INDEX alerts_alertname ON alerts (
    substr(body, instr(body, '["alertname",'), instr(substr(body, instr(body, '["alertname",')), '"]')),
    since_ms
) WHERE life IS NULL AND instr(body, '["alertname",') > 0;
CREATE INDEX alerts_service ON alerts (
    substr(body, instr(body, '["service",'), instr(substr(body, instr(body, '["service",')), '"]')),
    since_ms
) WHERE life IS NULL AND instr(body, '["service",') > 0;
CREATE INDEX alerts_node ON alerts (
    substr(body, instr(body, '["node",'), instr(substr(body, instr(body, '["node",')), '"]')),
    since_ms
) WHERE life IS NULL AND instr(body, '["node",') > 0;
