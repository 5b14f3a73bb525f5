import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.stream.Collectors;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;

/**
 * Four stock clients on each server, of which each holds an ephemeral znode: an idle one, a writing one, one that writes without waiting
 * for answers, and an idle one with a short timeout. A disconnect is what Curator reports as SUSPENDED.
 *
 * <p>It answers its first line of input with "ready". It answers each further line with the clients, separated by semicolons: the znode,
 * failed requests, the longest wait in ms, and the wall-clock times at which it was disconnected and connected again.
 *
 * <p>Usage: DisturbedClients HOST:PORT...
 */
public final class DisturbedClients implements Watcher {
    private final String lock;
    private final ZooKeeper zk;
    private final CountDownLatch connected = new CountDownLatch(1);
    private final List<Long> changes = new ArrayList<>();
    private long failedRequests;
    private long longestWaitNs;

    private DisturbedClients(String server, String lock, int timeoutMs) throws Exception {
        this.lock = lock;
        zk = new ZooKeeper(server, timeoutMs, this);
        connected.await();
        zk.create(lock, new byte[0], ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL);
    }

    @Override
    public synchronized void process(WatchedEvent event) {
        boolean isConnected = event.getState() == Event.KeeperState.SyncConnected;
        boolean wasConnected = changes.size() % 2 == 0;
        if (connected.getCount() == 0 && isConnected != wasConnected) {
            changes.add(System.currentTimeMillis());
        }
        if (isConnected) {
            connected.countDown();
        }
    }

    private void write() {
        try {
            while (zk.getState().isAlive()) {
                long began = System.nanoTime();
                int failures = 0;
                try {
                    zk.setData(lock, new byte[1000], -1);
                } catch (KeeperException e) {
                    failures = 1;
                }
                synchronized (this) {
                    failedRequests += failures;
                    longestWaitNs = Math.max(longestWaitNs, System.nanoTime() - began);
                }
                Thread.sleep(50);
            }
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    private void pipeline() {
        try {
            while (zk.getState().isAlive()) {
                zk.setData(lock, new byte[0], -1, (code, path, context, stat) -> count(code), null);
                Thread.sleep(500);
            }
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    private synchronized void count(int code) {
        if (code != KeeperException.Code.OK.intValue()) {
            failedRequests++;
        }
    }

    private static void startDaemon(Runnable work) {
        Thread thread = new Thread(work);
        thread.setDaemon(true);
        thread.start();
    }

    private synchronized String report() {
        String times = changes.stream().map(at -> " " + at).collect(Collectors.joining());
        return lock + " " + failedRequests + " " + longestWaitNs / 1_000_000 + times;
    }

    public static void main(String[] servers) throws Exception {
        List<DisturbedClients> clients = new ArrayList<>();
        for (int at = 0; at < servers.length; at++) {
            DisturbedClients writer = new DisturbedClients(servers[at], "/writing-" + at, 10_000);
            startDaemon(writer::write);
            clients.add(writer);
            DisturbedClients pipeliner = new DisturbedClients(servers[at], "/pipelining-" + at, 10_000);
            startDaemon(pipeliner::pipeline);
            clients.add(pipeliner);
            clients.add(new DisturbedClients(servers[at], "/idle-" + at, 10_000));
            clients.add(new DisturbedClients(servers[at], "/hasty-" + at, 4000));
        }
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        input.readLine();
        System.out.println("ready");
        while (input.readLine() != null) {
            System.out.println(clients.stream().map(DisturbedClients::report).collect(Collectors.joining(";")));
        }
        System.exit(0);
    }
}
