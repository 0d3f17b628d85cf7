-- Every version of `ca/intermediate.crt`, for aggregators without the root key. They refill it, so backups omit it.
CREATE TABLE intermediates (pem TEXT COLLATE "C" NOT NULL, EXCLUDE USING hash (pem WITH =));
