import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;
import static org.apache.helix.AccessOption.PERSISTENT;

import java.nio.channels.FileChannel;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.helix.HelixAdmin;
import org.apache.helix.HelixManager;
import org.apache.helix.HelixManagerFactory;
import org.apache.helix.InstanceType;
import org.apache.helix.NotificationContext;
import org.apache.helix.manager.zk.ZKHelixAdmin;
import org.apache.helix.model.InstanceConfig;
import org.apache.helix.model.LeaderStandbySMD;
import org.apache.helix.model.LiveInstance;
import org.apache.helix.model.Message;
import org.apache.helix.participant.statemachine.StateModel;
import org.apache.helix.participant.statemachine.StateModelFactory;
import org.apache.helix.participant.statemachine.StateModelInfo;
import org.apache.helix.participant.statemachine.Transition;
import org.apache.helix.spectator.RoutingTableProvider;
import org.apache.helix.zookeeper.datamodel.ZNRecord;

/**
 * Helix with two controllers and three participants. A record is a znode in the property store, and an entry in a compressed index
 * that is updated by version.
 */
public class Helix extends Application {
    private static final String CLUSTER = "cluster";
    private static final String STATE_MODEL = "LeaderStandby";
    private static final int PARTITIONS = 12;

    private final Set<String> participants = new HashSet<>(List.of("participant_1", "participant_2", "participant_3"));
    private HelixAdmin admin;
    private HelixManager spectator;
    private RoutingTableProvider routes;
    private String firstController;

    /** The leader of a partition locks a file. A second leader exits, which fails the test. */
    @StateModelInfo(initialState = "OFFLINE", states = {"LEADER", "STANDBY"})
    public static class Replica extends StateModel {
        private FileChannel lockFile;

        @Transition(from = "*", to = "*")
        public void onTransition(Message message, NotificationContext context) throws Exception {
            if (message.getToState().equals("LEADER")) {
                lockFile = FileChannel.open(DIR.resolve(message.getPartitionName() + ".lock"), CREATE, WRITE);
                if (lockFile.tryLock() == null) {
                    System.err.println(message.getPartitionName() + " has two leaders");
                    Runtime.getRuntime().halt(1);
                }
            } else if (message.getFromState().equals("LEADER")) {
                lockFile.close();
            }
        }
    }

    /** Runs a node; the arguments are its type and name. */
    public static void main(String[] arguments) throws Exception {
        InstanceType type = InstanceType.valueOf(arguments[0]);
        HelixManager manager = HelixManagerFactory.getZKHelixManager(CLUSTER, arguments[1], type, CONNECT_STRING);
        if (type == InstanceType.PARTICIPANT) {
            manager.getStateMachineEngine().registerStateModelFactory(STATE_MODEL, new StateModelFactory<Replica>() {
                @Override
                public Replica createNewStateModel(String resource, String partition) {
                    return new Replica();
                }
            });
        }
        manager.connect();
        Thread.currentThread().join();
    }

    @Override
    void start() throws Exception {
        admin = new ZKHelixAdmin(CONNECT_STRING);
        admin.addCluster(CLUSTER);
        admin.addStateModelDef(CLUSTER, STATE_MODEL, LeaderStandbySMD.build());
        for (String name : List.of("controller_1", "controller_2")) {
            startNode(name, "Helix", "CONTROLLER", name);
        }
        for (String name : participants) {
            admin.addInstance(CLUSTER, InstanceConfig.toInstanceConfig(name));
            startNode(name, "Helix", "PARTICIPANT", name);
        }
        spectator = HelixManagerFactory.getZKHelixManager(CLUSTER, "spectator", InstanceType.SPECTATOR, CONNECT_STRING);
        spectator.connect();
        routes = new RoutingTableProvider(spectator);
        await("all participants are live", () -> routes.getLiveInstances().size() == participants.size());
        coordinate("first");
        firstController = activeController();
    }

    @Override
    void write(long number) throws Exception {
        String id = Long.toString(number);
        var store = spectator.getHelixPropertyStore();
        await("the record is stored", () -> store.set("/records/" + id, new ZNRecord(id), PERSISTENT));
        await("the record is indexed", () -> store.update("/index", index -> withEntry(index, id), PERSISTENT));
    }

    private static ZNRecord withEntry(ZNRecord current, String id) {
        ZNRecord index = current == null ? new ZNRecord("index") : current;
        index.setBooleanField("enableCompression", true);
        index.setListField(id, List.of("ONLINE"));
        return index;
    }

    @Override
    void coordinate(String name) throws Exception {
        admin.addResource(CLUSTER, name, PARTITIONS, STATE_MODEL, "FULL_AUTO");
        admin.rebalance(CLUSTER, name, 2);
        await("all partitions are assigned", this::isAssigned);
    }

    /** Whether the spectator's watches show one leader and one standby for each partition, on running participants. */
    private boolean isAssigned() {
        for (String resource : admin.getResourcesInCluster(CLUSTER)) {
            for (int partition = 0; partition < PARTITIONS; partition++) {
                for (String state : List.of("LEADER", "STANDBY")) {
                    var holders = routes.getInstancesForResource(resource, resource + "_" + partition, state);
                    if (holders.size() != 1 || !participants.contains(holders.get(0).getInstanceName())) {
                        return false;
                    }
                }
            }
        }
        return true;
    }

    private String activeController() {
        var accessor = spectator.getHelixDataAccessor();
        LiveInstance leader = accessor.getProperty(accessor.keyBuilder().controllerLeader());
        return leader.getInstanceName();
    }

    @Override
    void checkStatus() {
        check(activeController().equals(firstController), "the active controller has changed");
    }

    @Override
    void killActiveNode() throws Exception {
        killNode(firstController);
        killNode("participant_1");
        participants.remove("participant_1");
    }

    @Override
    void awaitFailover() throws Exception {
        await("the other controller is active", () -> !activeController().equals(firstController));
        await("all partitions are reassigned", this::isAssigned);
    }

    @Override
    List<Long> read() {
        var store = spectator.getHelixPropertyStore();
        List<String> ids = store.getChildren("/records", null, PERSISTENT, 0, 0).stream().map(ZNRecord::getId).toList();
        Set<String> indexed = store.get("/index", null, PERSISTENT).getListFields().keySet();
        check(indexed.equals(Set.copyOf(ids)), "the index differs from the records");
        return ids.stream().map(Long::valueOf).sorted().toList();
    }
}
