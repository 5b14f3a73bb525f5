import java.io.File;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.client.program.rest.RestClusterClient;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.connector.file.src.FileSource;
import org.apache.flink.connector.file.src.reader.TextLineInputFormat;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.filesystem.bucketassigners.BasePathBucketAssigner;
import org.apache.flink.streaming.api.functions.sink.filesystem.rollingpolicies.OnCheckpointRollingPolicy;

/**
 * Flink with two JobManagers and a TaskManager. A record is a file, which a job copies to its output. The job commits output only
 * when a checkpoint is stored in ZooKeeper, and would repeat records if it restored an older one.
 */
public class Flink extends Application {
    private static final boolean TOLERATES_SUSPENSION = Boolean.getBoolean("tolerateSuspendedConnections");
    private static final List<Integer> PORTS = List.of(8081, 8082);
    private static final Path INPUT = DIR.resolve("input");
    private static final Path OUTPUT = DIR.resolve("output");

    private RestClusterClient<String> cluster;
    private volatile long written;
    private int killedPort;

    @Override
    void start() throws Exception {
        Files.createDirectory(INPUT);
        Files.createDirectory(OUTPUT);
        List<String> settings = new ArrayList<>(List.of(
            resource("flink.yaml"),
            "execution.checkpointing.dir: " + DIR.resolve("checkpoints").toUri(),
            "high-availability.storageDir: " + DIR.resolve("recovery").toUri(),
            "high-availability.zookeeper.quorum: " + CONNECT_STRING));
        if (TOLERATES_SUSPENSION) {
            settings.add("high-availability.zookeeper.client.tolerate-suspended-connections: true");
        }
        Files.write(DIR.resolve("config.yaml"), settings);
        for (int port : PORTS) {
            startNode("job-manager-" + port, "org.apache.flink.runtime.entrypoint.StandaloneSessionClusterEntrypoint",
                "--configDir", DIR.toString(), "-D", "rest.port=" + port);
        }
        startNode("task-manager", "org.apache.flink.runtime.taskexecutor.TaskManagerRunner", "--configDir", DIR.toString());

        Configuration configuration = GlobalConfiguration.loadConfiguration(DIR.toString());
        cluster = new RestClusterClient<>(configuration, "cluster");
        await("the TaskManager has joined", () -> cluster.getClusterOverview().get().getNumTaskManagersConnected() == 1);
        await("both JobManagers have started", () -> countLogLines("Starting resource manager service") == PORTS.size());
        submitJob(configuration);
    }

    private static void submitJob(Configuration configuration) throws Exception {
        var source = FileSource.forRecordStreamFormat(new TextLineInputFormat(), new org.apache.flink.core.fs.Path(INPUT.toUri()))
            .monitorContinuously(Duration.ofSeconds(1))
            .build();
        var sink = FileSink.forRowFormat(new org.apache.flink.core.fs.Path(OUTPUT.toUri()), new SimpleStringEncoder<String>())
            .withBucketAssigner(new BasePathBucketAssigner<>())
            .withRollingPolicy(OnCheckpointRollingPolicy.build())
            .build();
        var environment = new StreamExecutionEnvironment(configuration);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "input").sinkTo(sink);
        environment.executeAsync("copy");
    }

    @Override
    void write(long number) throws Exception {
        Path staged = Files.writeString(DIR.resolve("staged"), number + "\n");
        Files.move(staged, INPUT.resolve(Long.toString(number)), StandardCopyOption.ATOMIC_MOVE);
        written = number + 1;
    }

    @Override
    void coordinate(String name) throws Exception {
        awaitOutput();
    }

    private void awaitOutput() throws Exception {
        long goal = written;
        await("the input so far is committed", () -> committed().stream().filter(number -> number < goal).distinct().count() == goal);
    }

    private static List<Long> committed() throws Exception {
        List<Long> numbers = new ArrayList<>();
        for (File part : OUTPUT.toFile().listFiles((directory, name) -> name.startsWith("part-"))) {
            for (String line : Files.readAllLines(part.toPath())) {
                numbers.add(Long.valueOf(line));
            }
        }
        Collections.sort(numbers);
        return numbers;
    }

    /** Flink's own count of restarts begins anew with each leader, so the logs are asked. */
    @Override
    void checkStatus() throws Exception {
        long restarts = countLogLines("Restoring job");
        Driver.OUT.println("  the job has restarted " + restarts + " times");
        check((restarts == 0) == TOLERATES_SUSPENSION, "the job should restart only if suspended connections are not tolerated");
    }

    private static long countLogLines(String text) throws Exception {
        long count = 0;
        for (int port : PORTS) {
            String log = Files.readString(DIR.resolve("job-manager-" + port + ".log"));
            count += log.lines().filter(line -> line.contains(text)).count();
        }
        return count;
    }

    @Override
    void killActiveNode() throws Exception {
        killedPort = leaderPort();
        killNode("job-manager-" + killedPort);
    }

    @Override
    void awaitFailover() throws Exception {
        await("the other JobManager leads", () -> leaderPort() != killedPort);
        awaitOutput();
    }

    private int leaderPort() {
        return URI.create(cluster.getWebInterfaceURL()).getPort();
    }

    @Override
    List<Long> read() throws Exception {
        awaitOutput();
        return committed();
    }
}
