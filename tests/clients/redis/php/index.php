<?php
// A site with PHP's own sessions. Only the settings say that phpredis keeps them.

// PHP only warns when it cannot save or lock a session. The warning must show in the page.
error_reporting(E_ALL);
ini_set('display_errors', '1');
ob_start();

session_start();
$path = explode('/', $_SERVER['REQUEST_URI']);
switch ($path[1]) {
    case 'login':
        session_regenerate_id(delete_old_session: true);
        echo $_SESSION['user'] = $path[2];
        break;
    case 'whoami':
        echo $_SESSION['user'] ?? 'nobody';
        break;
    case 'logout':
        session_destroy();
        break;
    case 'count':
        echo $_SESSION['count'] = ($_SESSION['count'] ?? 0) + 1;
        break;
}
// PHP would store an empty session for anyone who comes with an old cookie.
if (session_status() === PHP_SESSION_ACTIVE && !$_SESSION) {
    session_destroy();
}
session_write_close();
