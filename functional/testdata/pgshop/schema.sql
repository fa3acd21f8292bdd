CREATE TABLE IF NOT EXISTS books (title text);
-- next migration
