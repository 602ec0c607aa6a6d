<?php
// Uses Laravel's login throttle or its queue through phpredis. The arguments are a URL and actions. For each action,
// it prints the result or the exception.

declare(strict_types=1);

use Illuminate\Cache\{RateLimiter, RedisStore, Repository};
use Illuminate\Container\Container;
use Illuminate\Queue\RedisQueue;
use Illuminate\Redis\RedisManager;

require 'Illuminate/autoload.php';

$redis = new RedisManager(new Container(), 'phpredis', ['default' => ['url' => $argv[1]]]);
$limiter = new RateLimiter(new Repository(new RedisStore($redis)));
$queue = new RedisQueue($redis);

foreach (array_slice($argv, 2) as $action) {
    try {
        echo match ($action) {
            'login' => $limiter->attempt('ada', 3, fn (): bool => true, 3600) ? 'passed' : 'throttled',
            'push' => $queue->pushRaw('{"id": "queued"}'),
        }, "\n";
    } catch (RedisException $error) {
        echo $error->getMessage(), "\n";
    }
}
