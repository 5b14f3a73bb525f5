import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.barriers.DistributedBarrier;
import org.apache.curator.framework.recipes.barriers.DistributedDoubleBarrier;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.CuratorCacheListener;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderSelector;
import org.apache.curator.framework.recipes.leader.LeaderSelectorListenerAdapter;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.locks.Lease;
import org.apache.curator.framework.recipes.nodes.GroupMember;
import org.apache.curator.framework.recipes.nodes.PersistentNode;
import org.apache.curator.framework.recipes.nodes.PersistentTtlNode;
import org.apache.curator.framework.recipes.queue.DistributedQueue;
import org.apache.curator.framework.recipes.queue.QueueBuilder;
import org.apache.curator.framework.recipes.queue.QueueConsumer;
import org.apache.curator.framework.recipes.queue.QueueSerializer;
import org.apache.curator.framework.recipes.queue.SimpleDistributedQueue;
import org.apache.curator.framework.recipes.shared.SharedCount;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.data.Stat;

/**
 * Curator's recipes between two clients. All of them run once; then the program asks for the leader's end (`kill` on
 * stdout, an answer on stdin) while some of them hold something, which they must still hold; then all run again.
 */
public final class CuratorRecipes {
    private static final long PATIENCE_S = 30;
    private static final ExecutorService THREADS = Executors.newCachedThreadPool(run -> {
        Thread thread = new Thread(run);
        thread.setDaemon(true);
        return thread;
    });

    private final CuratorFramework one;
    private final CuratorFramework other;
    /** Below it a round has its znodes. */
    private String top = "";

    private interface Step {
        void run() throws Exception;
    }

    private CuratorRecipes(String connect) throws Exception {
        one = client(connect);
        other = client(connect);
    }

    private static CuratorFramework client(String connect) throws Exception {
        CuratorFramework client =
                CuratorFrameworkFactory.newClient(connect, 20_000, 10_000, new RetryForever(100));
        client.start();
        check(client.blockUntilConnected((int) PATIENCE_S, TimeUnit.SECONDS), "a client connects");
        return client;
    }

    private static void check(boolean holds, String what) {
        if (!holds) {
            throw new AssertionError("not so: " + what);
        }
    }

    private static void until(String what, Callable<Boolean> holds) throws Exception {
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(PATIENCE_S);
        while (!holds.call()) {
            check(System.nanoTime() < end, what);
            Thread.sleep(10);
        }
    }

    /** Lets a client read what others have written: its server may be a little behind. */
    private static void catchUp(CuratorFramework client) throws Exception {
        CountDownLatch done = new CountDownLatch(1);
        client.sync().inBackground((c, event) -> done.countDown()).forPath("/");
        check(done.await(PATIENCE_S, TimeUnit.SECONDS), "a sync is answered");
    }

    private static <T> T soon(Future<T> future) throws Exception {
        return future.get(PATIENCE_S, TimeUnit.SECONDS);
    }

    public static void main(String[] arguments) throws Exception {
        CuratorRecipes recipes = new CuratorRecipes(arguments[0]);
        recipes.all("/before");
        recipes.whileTheLeaderDies();
        recipes.all("/after");
        recipes.one.close();
        recipes.other.close();
        System.out.println("ok");
        System.exit(0);
    }

    private void all(String below) throws Exception {
        top = below;
        // No container: Curator fails when the parent of a container that it is about to make is removed.
        one.create().forPath(top);
        step("latch", this::latch);
        step("selector", this::selector);
        step("mutex", this::mutex);
        step("read-write lock", this::readWriteLock);
        step("semaphore", this::semaphore);
        step("barriers", this::barriers);
        step("queues", this::queues);
        step("nodes", this::nodes);
        step("counters", this::counters);
        step("cache", this::cache);
        step("group", this::group);
    }

    private static void step(String name, Step step) throws Exception {
        try {
            step.run();
        } catch (Exception | AssertionError e) {
            throw new AssertionError(name + " failed", e);
        }
    }

    private void latch() throws Exception {
        LeaderLatch first = new LeaderLatch(one, top + "/latch", "first");
        LeaderLatch second = new LeaderLatch(other, top + "/latch", "second");
        first.start();
        check(first.await(PATIENCE_S, TimeUnit.SECONDS), "the first leads");
        second.start();
        until("both take part", () -> second.getParticipants().size() == 2);
        check(!second.hasLeadership() && second.getLeader().getId().equals("first"), "one leads");
        first.close();
        check(second.await(PATIENCE_S, TimeUnit.SECONDS), "the second leads when the first has gone");
        second.close();
    }

    private void selector() throws Exception {
        BlockingQueue<String> led = new LinkedBlockingQueue<>();
        LeaderSelector[] selectors = new LeaderSelector[2];
        for (int i = 0; i < 2; i++) {
            String name = "selector " + i;
            selectors[i] = new LeaderSelector(i == 0 ? one : other, top + "/selector", new LeaderSelectorListenerAdapter() {
                @Override
                public void takeLeadership(CuratorFramework client) {
                    led.add(name);
                }
            });
            selectors[i].start();
        }
        Set<String> both = Set.of(led.poll(PATIENCE_S, TimeUnit.SECONDS), led.poll(PATIENCE_S, TimeUnit.SECONDS));
        check(both.size() == 2, "each has led once");
        selectors[0].close();
        selectors[1].close();
    }

    private void mutex() throws Exception {
        InterProcessMutex mine = new InterProcessMutex(one, top + "/mutex");
        InterProcessMutex theirs = new InterProcessMutex(other, top + "/mutex");
        mine.acquire();
        check(!theirs.acquire(50, TimeUnit.MILLISECONDS), "a mutex excludes");
        Future<Boolean> waiting = THREADS.submit(() -> {
            boolean got = theirs.acquire(PATIENCE_S, TimeUnit.SECONDS);
            theirs.release();
            return got;
        });
        mine.release();
        check(soon(waiting), "a released mutex goes to whoever waits");
    }

    private void readWriteLock() throws Exception {
        InterProcessReadWriteLock mine = new InterProcessReadWriteLock(one, top + "/rw");
        InterProcessReadWriteLock theirs = new InterProcessReadWriteLock(other, top + "/rw");
        mine.readLock().acquire();
        check(theirs.readLock().acquire(PATIENCE_S, TimeUnit.SECONDS), "readers share");
        theirs.readLock().release();
        check(!theirs.writeLock().acquire(50, TimeUnit.MILLISECONDS), "a reader excludes writers");
        mine.readLock().release();
        check(theirs.writeLock().acquire(PATIENCE_S, TimeUnit.SECONDS), "a writer gets the lock");
        check(!mine.readLock().acquire(50, TimeUnit.MILLISECONDS), "a writer excludes readers");
        theirs.writeLock().release();
    }

    private void semaphore() throws Exception {
        InterProcessSemaphoreV2 mine = new InterProcessSemaphoreV2(one, top + "/semaphore", 2);
        InterProcessSemaphoreV2 theirs = new InterProcessSemaphoreV2(other, top + "/semaphore", 2);
        Lease first = mine.acquire();
        Lease second = theirs.acquire(PATIENCE_S, TimeUnit.SECONDS);
        check(second != null, "there are two leases");
        check(theirs.acquire(50, TimeUnit.MILLISECONDS) == null, "there are no three");
        mine.returnLease(first);
        Lease third = theirs.acquire(PATIENCE_S, TimeUnit.SECONDS);
        check(third != null, "a returned lease is given again");
        theirs.returnAll(List.of(second, third));
    }

    private void barriers() throws Exception {
        DistributedBarrier barrier = new DistributedBarrier(one, top + "/barrier");
        barrier.setBarrier();
        catchUp(other);
        DistributedBarrier waits = new DistributedBarrier(other, top + "/barrier");
        check(!waits.waitOnBarrier(50, TimeUnit.MILLISECONDS), "a barrier holds");
        Future<Boolean> through = THREADS.submit(() -> waits.waitOnBarrier(PATIENCE_S, TimeUnit.SECONDS));
        barrier.removeBarrier();
        check(soon(through), "a removed barrier lets through");

        DistributedDoubleBarrier mine = new DistributedDoubleBarrier(one, top + "/double", 2);
        DistributedDoubleBarrier theirs = new DistributedDoubleBarrier(other, top + "/double", 2);
        Future<Boolean> entered = THREADS.submit(() ->
                theirs.enter(PATIENCE_S, TimeUnit.SECONDS) && theirs.leave(PATIENCE_S, TimeUnit.SECONDS));
        check(mine.enter(PATIENCE_S, TimeUnit.SECONDS), "two enter together");
        check(mine.leave(PATIENCE_S, TimeUnit.SECONDS) && soon(entered), "two leave together");
    }

    private void queues() throws Exception {
        BlockingQueue<String> taken = new LinkedBlockingQueue<>();
        QueueConsumer<String> consumer = new QueueConsumer<>() {
            @Override
            public void consumeMessage(String message) {
                taken.add(message);
            }

            @Override
            public void stateChanged(CuratorFramework client, ConnectionState state) {}
        };
        QueueSerializer<String> text = new QueueSerializer<>() {
            @Override
            public byte[] serialize(String item) {
                return item.getBytes(StandardCharsets.UTF_8);
            }

            @Override
            public String deserialize(byte[] bytes) {
                return new String(bytes, StandardCharsets.UTF_8);
            }
        };
        DistributedQueue<String> in = QueueBuilder.builder(one, null, text, top + "/queue").buildQueue();
        DistributedQueue<String> out = QueueBuilder.builder(other, consumer, text, top + "/queue").buildQueue();
        in.start();
        out.start();
        for (int i = 0; i < 20; i++) {
            in.put("item " + i);
        }
        for (int i = 0; i < 20; i++) {
            String item = taken.poll(PATIENCE_S, TimeUnit.SECONDS);
            check(("item " + i).equals(item), "items come once and in order: " + item + " as number " + i);
        }
        in.close();
        out.close();

        SimpleDistributedQueue simple = new SimpleDistributedQueue(one, top + "/simple");
        Future<byte[]> first = THREADS.submit(() ->
                new SimpleDistributedQueue(other, top + "/simple").poll(PATIENCE_S, TimeUnit.SECONDS));
        check(simple.offer(new byte[] {7}), "an item is taken in");
        check(soon(first)[0] == 7, "an item is given out");
        catchUp(one);
        check(simple.poll() == null, "the queue is empty");
    }

    private void nodes() throws Exception {
        PersistentNode node = new PersistentNode(one, CreateMode.EPHEMERAL, false, top + "/nodes/kept", new byte[] {1});
        node.start();
        check(node.waitForInitialCreate(PATIENCE_S, TimeUnit.SECONDS), "a persistent node is made");
        other.delete().forPath(top + "/nodes/kept");
        until("it is made again", () -> other.checkExists().forPath(top + "/nodes/kept") != null);
        node.close();
        until("it goes when closed", () -> other.checkExists().forPath(top + "/nodes/kept") == null);

        PersistentTtlNode ttl = new PersistentTtlNode(one, top + "/ttl", 1000, new byte[0]);
        ttl.start();
        check(ttl.waitForInitialCreate(PATIENCE_S, TimeUnit.SECONDS), "a node with a time to live is made");
        // The client writes to a child that has the time to live, twice within that time.
        until("it is touched", () -> {
            Stat touched = other.checkExists().forPath(top + "/ttl/touch");
            return touched != null && touched.getVersion() >= 2;
        });
        ttl.close();
        until("it goes when nobody touches it", () -> other.checkExists().forPath(top + "/ttl") == null);
    }

    private void counters() throws Exception {
        Callable<Boolean> add = () -> {
            DistributedAtomicLong sum = new DistributedAtomicLong(other, top + "/sum", new RetryForever(1));
            for (int i = 0; i < 50; i++) {
                check(sum.increment().succeeded(), "a counter counts");
            }
            return true;
        };
        List<Future<Boolean>> adders = List.of(THREADS.submit(add), THREADS.submit(add));
        for (Future<Boolean> adder : adders) {
            soon(adder);
        }
        catchUp(one);
        long sum = new DistributedAtomicLong(one, top + "/sum", new RetryForever(1)).get().postValue();
        check(sum == 100, "no increment is lost: " + sum);

        SharedCount mine = new SharedCount(one, top + "/shared", 3);
        SharedCount theirs = new SharedCount(other, top + "/shared", 3);
        mine.start();
        theirs.start();
        mine.setCount(4);
        until("the other one sees the count", () -> theirs.getCount() == 4);
        mine.close();
        theirs.close();
    }

    private void cache() throws Exception {
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        CuratorCache cache = CuratorCache.build(one, top + "/cached");
        cache.listenable().addListener(CuratorCacheListener.builder()
                .forCreates(node -> heard.add("created " + node.getPath()))
                .forChanges((before, now) -> heard.add("changed " + now.getPath()))
                .forDeletes(node -> heard.add("deleted " + node.getPath()))
                .build());
        CountDownLatch ready = new CountDownLatch(1);
        cache.listenable().addListener(CuratorCacheListener.builder().forInitialized(ready::countDown).build());
        cache.start();
        check(ready.await(PATIENCE_S, TimeUnit.SECONDS), "a cache is filled");
        String path = top + "/cached";
        other.create().forPath(path);
        hears(heard, "created " + path);
        other.create().forPath(path + "/a");
        hears(heard, "created " + path + "/a");
        other.setData().forPath(path + "/a", new byte[] {9});
        hears(heard, "changed " + path + "/a");
        check(cache.get(path + "/a").orElseThrow().getData()[0] == 9, "a cache has the data");
        other.delete().forPath(path + "/a");
        hears(heard, "deleted " + path + "/a");
        cache.close();
    }

    private static void hears(BlockingQueue<String> heard, String due) throws Exception {
        String next = heard.poll(PATIENCE_S, TimeUnit.SECONDS);
        check(due.equals(next), "a cache hears `" + due + "`, and not `" + next + "`");
    }

    private void group() throws Exception {
        GroupMember mine = new GroupMember(one, top + "/group", "one", new byte[] {1});
        GroupMember theirs = new GroupMember(other, top + "/group", "other", new byte[] {2});
        mine.start();
        theirs.start();
        until("both see both", () ->
                mine.getCurrentMembers().size() == 2 && theirs.getCurrentMembers().size() == 2);
        theirs.close();
        until("who goes is gone", () -> mine.getCurrentMembers().keySet().equals(Set.of("one")));
        mine.close();
    }

    /** What is held when the leader dies is held when another one leads. */
    private void whileTheLeaderDies() throws Exception {
        LeaderLatch latch = new LeaderLatch(one, "/held/latch", "one");
        latch.start();
        check(latch.await(PATIENCE_S, TimeUnit.SECONDS), "a latch is held");
        InterProcessMutex mutex = new InterProcessMutex(one, "/held/mutex");
        mutex.acquire();
        PersistentNode node = new PersistentNode(one, CreateMode.EPHEMERAL, false, "/held/node", new byte[0]);
        node.start();
        check(node.waitForInitialCreate(PATIENCE_S, TimeUnit.SECONDS), "a node is held");
        catchUp(other);
        long made = other.checkExists().forPath("/held/node").getCzxid();
        CuratorCache cache = CuratorCache.build(other, "/held");
        cache.start();

        System.out.println("kill");
        check(System.in.read() >= 0, "the leader is killed");

        other.create().creatingParentContainersIfNeeded().forPath("/held/later", new byte[] {5});
        until("a cache goes on", () -> cache.get("/held/later").isPresent());
        check(other.checkExists().forPath("/held/node").getCzxid() == made, "a session and its node outlive a leader");
        check(!new InterProcessMutex(other, "/held/mutex").acquire(50, TimeUnit.MILLISECONDS), "so does a mutex");
        until("a latch leads again", latch::hasLeadership);
        mutex.release();
        latch.close();
        node.close();
        cache.close();
    }
}
