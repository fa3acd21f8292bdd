<?php
const VERSION = 1;
const COLUMNS = 'title';

// The health check leaves the database out: it must not hide a version that starts too early.
if ($_SERVER['REQUEST_URI'] == '/health') {
    exit;
}
set_error_handler(function ($level, $message) {
    http_response_code(500);
    exit($message);
});
$db = pg_pconnect('host=db user=postgres');
$books = pg_query($db, 'SELECT concat_ws(\' \', ' . COLUMNS . ') FROM books ORDER BY title');
echo 'version ', VERSION, ': ', implode(', ', pg_fetch_all_columns($books));
