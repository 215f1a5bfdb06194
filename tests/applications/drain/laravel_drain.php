<?php
// Laravel's producer and worker; see tests/lib/jobs.py.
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

while ($argc > 1) {
    $job = $queue->pop();
    $job ? $job->fire() : usleep(20000);
}
while (fscanf(STDIN, "%d %d", $first, $limit) === 2) {
    foreach (array_chunk(range($first, $limit - 1), 100) as $numbers) {
        $queue->getConnection()->pipeline(function () use ($queue, $numbers) {
            foreach ($numbers as $number) {
                $queue->push("Record", $number);
            }
        });
    }
}
