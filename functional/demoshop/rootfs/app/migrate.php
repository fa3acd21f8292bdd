<?php
// Each version needs a column of its own, so it can take no order before its migration has run.
$version = (int) getenv('VERSION');
$db = pg_connect('user=postgres');
exit(pg_query($db, "CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY);
    ALTER TABLE orders ADD IF NOT EXISTS added_in_$version boolean") ? 0 : 1);
