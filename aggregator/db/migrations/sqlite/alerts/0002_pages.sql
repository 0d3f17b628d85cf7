-- What people were told of alerts, and what is on its way to them: see notify/database. Bodies are JSON.

-- Alerts that are told of together.
CREATE TABLE page_incidents (key TEXT PRIMARY KEY NOT NULL, body TEXT NOT NULL);

-- One firing of one alert on one route, and whom a page about it reached.
CREATE TABLE page_cases (key TEXT PRIMARY KEY NOT NULL, body TEXT NOT NULL);

-- Pages on their way, and those that were given up.
CREATE TABLE page_letters (key BIGINT PRIMARY KEY NOT NULL, body TEXT NOT NULL);

-- How far transitions were heard. Only one row.
CREATE TABLE page_mark (id BIGINT PRIMARY KEY NOT NULL CHECK (id = 1), body TEXT NOT NULL);

CREATE TABLE silences (id TEXT PRIMARY KEY NOT NULL, until_ms BIGINT NOT NULL, body TEXT NOT NULL);
CREATE INDEX silences_until ON silences (until_ms);
