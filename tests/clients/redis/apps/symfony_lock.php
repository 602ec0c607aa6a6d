<?php
// Uses one of Symfony's locks through phpredis. The arguments are a host and a port. Each line of the input is a list
// with an action, and each line of the output is its result.

declare(strict_types=1);

use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

require 'Symfony/Component/Lock/autoload.php';

$redis = new Redis();
$connect = fn (): bool => $redis->connect($argv[1], (int) $argv[2], 3, null, 0, 7);
$connect();
$lock = (new LockFactory(new RedisStore($redis)))->createLock('invoice', 3600, false);

// phpredis repeats no command whose connection closes. The holder of a lock can safely repeat each of its calls.
$call = function (string $method, mixed ...$arguments) use ($lock, $connect): mixed {
    try {
        return $lock->$method(...$arguments);
    } catch (Exception $error) {
        if (!preg_match('/RedisException: (socket error|read error|Connection lost)/', (string) $error)) {
            throw $error;
        }
        $connect();
        return $lock->$method(...$arguments);
    }
};

// Two processes that did this at once would lose an increment.
$increment = function () use ($call): int {
    $call('acquire', true);
    $count = (int) file_get_contents('count') + 1;
    $call('refresh');
    file_put_contents('count', $count);
    $call('release');
    return $count;
};

while ($line = fgets(STDIN)) {
    echo json_encode(match (json_decode($line)[0]) {
        'write' => $call('acquire'),
        'read' => $call('acquireRead'),
        'holds' => $call('isAcquired'),
        'release' => $call('release'),
        'shorten' => $call('refresh', 2),
        'increment' => $increment(),
    }), "\n";
}
