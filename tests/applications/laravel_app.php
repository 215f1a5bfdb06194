<?php
// Laravel's queue or cache, as the argument says, with the settings of a new Laravel project.
require "Illuminate/autoload.php";

use Illuminate\Cache\RedisStore;
use Illuminate\Cache\Repository;
use Illuminate\Container\Container;
use Illuminate\Queue\Capsule\Manager;
use Illuminate\Redis\RedisManager;

function expect($expected, $found): void
{
    if ($expected !== $found) {
        throw new Exception("expected " . json_encode($expected) . ", found " . json_encode($found));
    }
}

class Record
{
    public static array $done = [];

    public function fire($job, $name): void
    {
        if ($name === "released" && $job->attempts() < 3) {
            $job->release();
            return;
        }
        self::$done[] = $name;
        $job->delete();
    }
}

function check_queue(Container $app): void
{
    foreach (["default", "emails", "reports"] as $name) {
        Record::$done = [];
        check_one_queue($app, $name);
    }
}

function check_one_queue(Container $app, string $queue_name): void
{
    $manager = new Manager($app);
    $manager->addConnection(["driver" => "redis", "connection" => "default", "queue" => $queue_name, "retry_after" => 90]);
    $queue = $manager->getConnection();
    $names = array_map(fn ($n) => "job $n", range(1, 20));
    foreach ($names as $name) {
        $queue->push("Record", $name);
    }
    $queue->bulk(["Record", "Record"], "bulk");
    $queue->push("Record", "released");
    $queue->later(1, "Record", "delayed");
    expect(24, $queue->size());
    for ($deadline = time() + 60; $queue->size() > 0 && time() < $deadline;) {
        $job = $queue->pop();
        $job ? $job->fire() : usleep(20000);
    }
    expect([...$names, "bulk", "bulk"], array_slice(Record::$done, 0, 22));
    expect(["delayed", "released"], collect(Record::$done)->slice(22)->sort()->values()->all());
    $queue->push("Record", "cleared");
    expect(1, $queue->clear($queue_name));
}

function check_cache(Container $app): void
{
    $cache = new Repository(new RedisStore($app["redis"], "laravel_cache"));
    $pages = collect(range(1, 50))->mapWithKeys(fn ($n) => ["page:$n" => "Page $n"])->all();
    expect(true, $cache->putMany($pages, 600));
    expect($pages, $cache->many(array_keys($pages)));
    $cache->tags(["people"])->putMany(["ann" => "Ann", "bob" => "Bob", "eve" => "Eve"], 600);
    expect("Bob", $cache->tags(["people"])->get("bob"));
    $cache->tags(["people"])->flush();
    expect(null, $cache->tags(["people"])->get("bob"));
    expect(false, $cache->add("page:1", "another", 600));
    $lock = $cache->lock("import", 600);
    expect([true, false, true], [$lock->get(), $cache->lock("import", 600)->get(), $lock->release()]);
}

$app = new Container();
$app->instance("redis", new RedisManager($app, "phpredis", [
    "options" => ["prefix" => "laravel_database_"],
    "default" => ["url" => getenv("REDIS_URL")],
]));
("check_" . $argv[1])($app);
