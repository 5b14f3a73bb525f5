import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import org.apache.hadoop.hbase.HBaseConfiguration;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.Admin;
import org.apache.hadoop.hbase.client.ColumnFamilyDescriptorBuilder;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Result;
import org.apache.hadoop.hbase.client.TableDescriptor;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;
import org.apache.hadoop.hbase.util.Bytes;
import org.apache.hadoop.hbase.zookeeper.ZKDump;
import org.apache.hadoop.hbase.zookeeper.ZKWatcher;

/** HBase with two masters and two region servers. A record is an increment of its own row, so that a repeated write shows. */
public class HBase extends Application {
    private static final TableName RECORDS = TableName.valueOf("records");
    private static final byte[] FAMILY = Bytes.toBytes("f");
    private static final byte[] COLUMN = Bytes.toBytes("count");
    /** A row's key is `REGION-NUMBER`. */
    private static final byte[][] SPLITS = {{'1'}, {'2'}, {'3'}};

    private Connection connection;
    private Admin admin;
    private int killedMaster;
    private int killedRegionServer;

    @Override
    void start() throws Exception {
        for (int port : List.of(9000, 9001)) {
            startNode("master-" + port, "-Dport=" + port, "org.apache.hadoop.hbase.master.HMaster", "start");
        }
        startRegionServer(9020);
        startRegionServer(9021);
        connection = ConnectionFactory.createConnection(HBaseConfiguration.create());
        admin = connection.getAdmin();
        await("all nodes have joined", () -> admin.getRegionServers().size() == 2 && admin.getBackupMasters().size() == 1);
        admin.createTable(descriptor(RECORDS), SPLITS);
    }

    private void startRegionServer(int port) throws Exception {
        startNode("region-server-" + port, "-Dport=" + port, "org.apache.hadoop.hbase.regionserver.HRegionServer", "start");
    }

    private static TableDescriptor descriptor(TableName name) {
        return TableDescriptorBuilder.newBuilder(name).setColumnFamily(ColumnFamilyDescriptorBuilder.of(FAMILY)).build();
    }

    @Override
    void write(long number) throws Exception {
        long region = number % (SPLITS.length + 1);
        try (var table = connection.getTable(RECORDS)) {
            table.incrementColumnValue(Bytes.toBytes(region + "-" + number), FAMILY, COLUMN, 1);
        }
    }

    @Override
    void coordinate(String name) throws Exception {
        admin.createTable(descriptor(TableName.valueOf(name)));
        // The master and the region servers pass a barrier of znodes.
        admin.execProcedure("flush-table-proc", RECORDS.getNameAsString(), new HashMap<>());
    }

    /** The master's ZooKeeper dump, which has each server's `stat`. */
    @Override
    void checkStatus() throws Exception {
        try (var watcher = new ZKWatcher(connection.getConfiguration(), "dump", null)) {
            String dump = ZKDump.dump(watcher);
            check(dump.lines().filter(line -> line.contains("Mode: ")).count() == 3, "servers are missing in " + dump);
        }
    }

    @Override
    void killActiveNode() throws Exception {
        killedMaster = admin.getMaster().getPort();
        killedRegionServer = metaPort();
        killNode("master-" + killedMaster);
        killNode("region-server-" + killedRegionServer);
    }

    @Override
    void awaitFailover() throws Exception {
        // The new master waits for two region servers.
        startRegionServer(9022);
        await("the backup master is active", () -> admin.getMaster().getPort() != killedMaster);
        await("hbase:meta has moved", () -> metaPort() != killedRegionServer);
    }

    private int metaPort() throws Exception {
        try (var locator = connection.getRegionLocator(TableName.META_TABLE_NAME)) {
            return locator.getRegionLocation(new byte[0], true).getPort();
        }
    }

    @Override
    List<Long> read() throws Exception {
        List<Long> numbers = new ArrayList<>();
        try (var table = connection.getTable(RECORDS); var rows = table.getScanner(FAMILY)) {
            for (Result row : rows) {
                String key = Bytes.toString(row.getRow());
                long count = Bytes.toLong(row.value());
                check(count == 1, "row " + key + " was incremented " + count + " times");
                numbers.add(Long.valueOf(key.split("-")[1]));
            }
        }
        Collections.sort(numbers);
        return numbers;
    }
}
