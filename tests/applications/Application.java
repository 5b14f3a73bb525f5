import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;

/** A cluster that depends on ZooKeeper and stores numbered records. Each of its nodes is a JVM. */
abstract class Application {
    static final String CONNECT_STRING = System.getProperty("connectString");
    /** Holds the settings, data and logs of all nodes. */
    static final Path DIR = Path.of("").toAbsolutePath();
    private static final long POLL_MS = 250;

    private final Map<String, Process> nodes = new ConcurrentHashMap<>();

    /** Starts the nodes, and returns when all have joined and records can be written. */
    abstract void start() throws Exception;

    /** Returns when the record is acknowledged. An exception fails the test. */
    abstract void write(long number) throws Exception;

    /**
     * Completes an operation for which the nodes must write to ZooKeeper, as most records need no such write.
     * After an exception it is called again, with a new name.
     */
    abstract void coordinate(String name) throws Exception;

    /** Checks what the application reports after ZooKeeper's restarts, before any of its own nodes is killed. */
    abstract void checkStatus() throws Exception;

    /** Kills the nodes that hold a role through their sessions. */
    abstract void killActiveNode() throws Exception;

    /** Returns when other nodes have those roles. */
    abstract void awaitFailover() throws Exception;

    /** Reads all records, with any duplicates. They are sorted unless the application promises an order. */
    abstract List<Long> read() throws Exception;

    /** The text of a file in tests/applications/config. */
    static String resource(String name) throws Exception {
        return Files.readString(Path.of(ClassLoader.getSystemResource(name).toURI()));
    }

    /** Starts a JVM with the driver's flags and class path, and its output in NAME.log. */
    Process java(String name, String... arguments) throws Exception {
        String program = System.getProperty("java.home") + "/bin/java";
        List<String> command = new ArrayList<>(List.of(program, "-cp", System.getProperty("java.class.path")));
        command.addAll(ManagementFactory.getRuntimeMXBean().getInputArguments());
        command.addAll(List.of(arguments));
        var log = ProcessBuilder.Redirect.appendTo(DIR.resolve(name + ".log").toFile());
        return new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(log).start();
    }

    /** The test fails if this node exits without `killNode`. */
    void startNode(String name, String... arguments) throws Exception {
        Process process = java(name, arguments);
        nodes.put(name, process);
        process.onExit().thenRun(() -> {
            if (nodes.get(name) == process) {
                Driver.fail(new AssertionError(name + " has exited with code " + process.exitValue()));
            }
        });
    }

    /** Prints one line, by which the test knows how many sessions must expire. */
    void killNode(String name) throws Exception {
        nodes.remove(name).destroyForcibly().waitFor();
        Driver.OUT.println("  killed " + name);
    }

    /** Polls until the condition holds; the command's deadline bounds that. An exception is logged and counts as false. */
    static void await(String what, Callable<Boolean> condition) throws InterruptedException {
        while (true) {
            try {
                if (condition.call()) {
                    return;
                }
            } catch (Exception e) {
                System.err.println("waiting until " + what + ": " + e);
            }
            Thread.sleep(POLL_MS);
        }
    }

    /** Fails the test, also within `await`. */
    static void check(boolean holds, String problem) {
        if (!holds) {
            throw new AssertionError(problem);
        }
    }
}
