<?php
// What store.py does.
$target = $_SERVER['REQUEST_URI'];
$file = hash('sha256', $target);
if (str_starts_with($target, '/target')) {
    echo $target;
} elseif ($_SERVER['REQUEST_METHOD'] === 'PUT') {
    file_put_contents($file, file_get_contents('php://input'));
    http_response_code(201);
} elseif (is_file($file)) {
    readfile($file);
} else {
    http_response_code(404);
}
