import java.io.PrintStream;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Runs the application whose class its argument names, and writes the records 0, 1, 2 and so on to it. It reads the commands of
 * tests/system/applications/scenario.rs from stdin, and answers each with `done`. On a failure it prints the cause and exits.
 */
public class Driver {
    /** The test reads this stream. What libraries print goes to stderr. */
    static final PrintStream OUT = System.out;
    /** A command that takes longer fails the test. */
    private static final long DEADLINE_MINUTES = 6;
    private static final long WRITE_INTERVAL_MS = 100;
    /** How many new records count as progress. */
    private static final long PROGRESS_RECORDS = 30;

    private final Application application;
    private final ScheduledExecutorService writer = Executors.newSingleThreadScheduledExecutor();
    private final AtomicLong acknowledged = new AtomicLong();
    private final AtomicLong slowestWriteMs = new AtomicLong();
    private int operations;

    private Driver(Application application) {
        this.application = application;
    }

    public static void main(String[] arguments) {
        System.setOut(System.err);
        Thread mainThread = Thread.currentThread();
        var watchdog = Executors.newSingleThreadScheduledExecutor();
        try {
            var driver = new Driver((Application) Class.forName(arguments[0]).getConstructor().newInstance());
            var commands = new Scanner(System.in);
            while (commands.hasNextLine()) {
                String command = commands.nextLine();
                var deadline = watchdog.schedule(() -> timeOut(mainThread), DEADLINE_MINUTES, TimeUnit.MINUTES);
                driver.run(command);
                deadline.cancel(false);
                OUT.println("done");
            }
        } catch (Throwable cause) {
            fail(cause);
        }
        exit(0);
    }

    private void run(String command) throws Exception {
        switch (command) {
            case "start" -> start();
            case "check-progress" -> checkProgress();
            case "check-status" -> application.checkStatus();
            case "kill-active-node" -> application.killActiveNode();
            case "await-failover" -> application.awaitFailover();
            case "check-data" -> checkData();
            default -> throw new IllegalArgumentException("unknown command: " + command);
        }
    }

    private void start() throws Exception {
        application.start();
        writer.scheduleWithFixedDelay(this::writeNext, 0, WRITE_INTERVAL_MS, TimeUnit.MILLISECONDS);
    }

    private void writeNext() {
        try {
            long begun = System.nanoTime();
            application.write(acknowledged.get());
            slowestWriteMs.accumulateAndGet(TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - begun), Math::max);
            acknowledged.incrementAndGet();
        } catch (Throwable cause) {
            fail(cause);
        }
    }

    private void checkProgress() throws Exception {
        long goal = acknowledged.get() + PROGRESS_RECORDS;
        Application.await("new records are acknowledged", () -> acknowledged.get() >= goal);
        Application.await("the nodes coordinate", () -> {
            operations++;
            application.coordinate("operation" + operations);
            return true;
        });
        OUT.println("  " + acknowledged + " records; the slowest new one took " + slowestWriteMs.getAndSet(0) + " ms");
    }

    private void checkData() throws Exception {
        writer.shutdown();
        Application.await("the last write is acknowledged", writer::isTerminated);
        List<Long> stored = application.read();
        for (int i = 0; i < stored.size(); i++) {
            Application.check(stored.get(i) == i, "expected record " + i + ", but read " + stored.get(i));
        }
        String counts = acknowledged + " records were acknowledged, and " + stored.size() + " are stored";
        Application.check(stored.size() == acknowledged.get(), counts);
        OUT.println("  " + counts);
    }

    /** Fails with the stack trace of the waiting thread. */
    private static void timeOut(Thread waiting) {
        var cause = new AssertionError("not done within " + DEADLINE_MINUTES + " minutes");
        cause.setStackTrace(waiting.getStackTrace());
        fail(cause);
    }

    /** Reports the first failure of any thread, and does not return. */
    static synchronized void fail(Throwable cause) {
        cause.printStackTrace(OUT);
        exit(1);
    }

    /** Skips the libraries' shutdown hooks, which could wait for the killed nodes. */
    private static synchronized void exit(int code) {
        ProcessHandle.current().descendants().forEach(ProcessHandle::destroyForcibly);
        Runtime.getRuntime().halt(code);
    }
}
