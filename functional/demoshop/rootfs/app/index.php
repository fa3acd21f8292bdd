<?php
// POST /orders takes an order, and GET /orders lists all.
if ($_SERVER['REQUEST_URI'] == '/health') {
    exit;
}
set_error_handler(function ($level, $message) {
    http_response_code(500);
    exit($message);
});
$version = (int) getenv('VERSION');
$db = pg_connect('user=postgres connect_timeout=5');
if ($_SERVER['REQUEST_METHOD'] == 'POST') {
    pg_query_params($db, "INSERT INTO orders (id, added_in_$version) VALUES ($1, true)", [file_get_contents('php://input')]);
    echo "version $version";
} else {
    echo implode("\n", pg_fetch_all_columns(pg_query($db, 'SELECT id FROM orders')));
}
