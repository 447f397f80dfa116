<?php
// Writes without end through one client of Predis, and prints the port of the node after each write.
require 'Predis/autoload.php';

[, $name, $database] = $argv;
$sentinels = array_map(fn ($address) => "tcp://$address", explode(',', getenv('REDIS_URL')));
$client = new Predis\Client($sentinels, [
    'replication' => 'sentinel',
    'service' => $name,
    'parameters' => ['database' => (int) $database],
]);
$client->getConnection()->setSentinelTimeout(5);
$client->getConnection()->setRetryWait(100);
$client->getConnection()->setUpdateSentinels(true);
for (;; usleep(50000)) {
    try {
        $client->set('predis', 'value');
        echo 'wrote through ', $client->info('server')['Server']['tcp_port'], "\n";
    } catch (Predis\PredisException $error) {
        echo $error->getMessage(), "\n";
    }
}
