<?php
// Laravel's part in test_drain.py.
require "Illuminate/autoload.php";

use Illuminate\Container\Container;
use Illuminate\Queue\Capsule\Manager;
use Illuminate\Redis\RedisManager;

class Record
{
    public function fire($job, $number): void
    {
        file_put_contents(getenv("DONE"), "$number\n", FILE_APPEND);
        $job->delete();
    }
}

$app = new Container();
$app->instance("redis", new RedisManager($app, "phpredis", [
    "options" => ["prefix" => "laravel_database_"],
    "default" => ["url" => getenv("REDIS_URL")],
]));
$manager = new Manager($app);
$manager->addConnection(["driver" => "redis", "connection" => "default", "queue" => "default", "retry_after" => 5]);
$queue = $manager->getConnection();

while ($argv[1] === "work") {
    $job = $queue->pop();
    $job ? $job->fire() : usleep(20000);
}
foreach (array_chunk(range(0, (int) $argv[1] - 1), 100) as $numbers) {
    $queue->getConnection()->pipeline(function () use ($queue, $numbers) {
        foreach ($numbers as $number) {
            $queue->push("Record", $number);
        }
    });
}
