<?php
// One request: adds 1 to a number in the session, and prints it.
session_id('visitor');
session_start() or exit(1);
$visits = ($_SESSION['visits'] ?? 0) + 1;
usleep(10000);
$_SESSION['visits'] = $visits;
session_write_close() or exit(1);
echo $visits;
