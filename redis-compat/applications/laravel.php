<?php
// Laravel with the settings of a new application: the queue and locks in database 0, and the cache in database 1.
// compat/applications.py describes the roles and their output.

use Illuminate\Cache\{RedisStore, Repository};
use Illuminate\Container\Container;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\{Capsule\Manager, Worker, WorkerOptions};
use Illuminate\Redis\RedisManager;

foreach (['Cache', 'Events', 'Queue', 'Redis'] as $component) {
    require_once "Illuminate/$component/autoload.php";
}

const BACKLOG = 30;
const CACHE_GROUPS = 25;

function expect(bool $condition, string $failure): void
{
    if (!$condition) {
        throw new RuntimeException($failure);
    }
}

// Like a unique job, this job holds a lock from its dispatch until it has run.
class Job
{
    public function __construct(private Repository $cache) {}

    public function fire($job, array $data): void
    {
        usleep(30000);
        expect($this->cache->restoreLock("job:$data[number]:lock", $data['owner'])->release(), 'A lock was lost');
        $job->delete();
        echo "done $data[number]\n";
    }
}

// The worker would otherwise log an error and continue.
class ExitOnError implements ExceptionHandler
{
    public function report(Throwable $error) { echo $error; exit(1); }
    public function shouldReport(Throwable $error) { return true; }
    public function render($request, Throwable $error) { $this->report($error); }
    public function renderForConsole($output, Throwable $error) { $this->report($error); }
}

function produce($queue, Repository $cache): void
{
    for ($number = 0; !file_exists('stop'); usleep(5000)) {
        if ($queue->size() < BACKLOG) {
            $lock = $cache->lock("job:$number:lock");
            expect($lock->get(), 'A new lock is already held');
            $data = ['number' => $number, 'owner' => $lock->owner()];
            $number % 10 ? $queue->push(Job::class, $data) : $queue->later(1, Job::class, $data);
            echo 'added ' . $number++ . "\n";
        }
    }
}

// Overwrites groups of keys in turn, and first checks that each still has the values of its previous turn.
function useCache(Repository $cache): void
{
    $written = [];
    for ($number = 0; !file_exists('stop'); $number++, usleep(5000)) {
        $group = $number % CACHE_GROUPS;
        $keys = array_map(fn ($i) => "page:$group:$i", range(0, 9));
        expect($cache->many($keys) === array_fill_keys($keys, $written[$group] ?? null), "Group $group is stale");
        $written[$group] = "version $number";
        expect($cache->putMany(array_fill_keys($keys, $written[$group]), 3600), 'putMany() failed');
        expect(!$cache->add($keys[0], 'another value', 3600), 'add() replaced a value');
        expect($cache->increment('views') === $number + 1, 'An increment was lost or repeated');
        echo "checked $number\n";
    }
}

[, $role, $port] = $argv;
$server = ['host' => '127.0.0.1', 'port' => (int) $port];
$app = new Container();
$app->instance('redis', new RedisManager($app, 'phpredis', [
    'options' => ['prefix' => 'laravel_database_'],
    'default' => $server + ['database' => 0],
    'cache' => $server + ['database' => 1],
]));
$cache = new Repository((new RedisStore($app['redis'], 'laravel_cache', 'cache'))->setLockConnection('default'));
$app->instance(Repository::class, $cache);
$manager = new Manager($app);
$manager->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => 'default', 'retry_after' => 90]);

match ($role) {
    'produce' => produce($manager->getConnection(), $cache),
    'work' => exit((new Worker($manager->getQueueManager(), new Dispatcher($app), new ExitOnError(), fn () => false))
        ->daemon('default', 'default', new WorkerOptions())),
    'verify' => expect($manager->getConnection()->size() === 0, 'Jobs are still waiting, delayed or reserved'),
    'cache' => useCache($cache),
};
