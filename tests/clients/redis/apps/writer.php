<?php
// A writer of test_timeouts.py: php writer.php CLIENT PORT

declare(strict_types=1);

require 'Predis/autoload.php';

function connect(string $name, string $host, int $port): Redis|Predis\Client
{
    if ($name === 'Predis') {
        return new Predis\Client(['host' => $host, 'port' => $port, 'timeout' => 3, 'read_write_timeout' => 7]);
    }
    $redis = new Redis();
    $redis->connect($host, $port, 3, null, 0, 7);
    return $redis;
}

[, $name, $port] = $argv;
for ($call = 0; ; $call++) {
    try {
        $client ??= connect($name, '127.0.0.1', (int) $port);
        echo $client->incr("$name:$call") ? "call $call ok\n" : "call $call failed\n";
    } catch (Exception $error) {
        echo "call $call failed: {$error->getMessage()}\n";
        if ($name === 'phpredis') {
            $client = null;
        }
    }
    usleep(300_000);
}
