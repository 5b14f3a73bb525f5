import java.net.URI;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.client.api.MessageId;
import org.apache.pulsar.client.api.Producer;
import org.apache.pulsar.client.api.PulsarClient;
import org.apache.pulsar.client.api.Schema;

/** Pulsar with two brokers and a bookie. A record is a message in a deduplicated topic, which a consumer follows. */
public class Pulsar extends Application {
    private static final String TOPIC = "records";
    private static final String METADATA_STORE = "zk:" + CONNECT_STRING;
    private static final String BROKER_URL = "pulsar://127.0.0.1:6650,127.0.0.1:6651";
    private static final String WEB_URL = "http://127.0.0.1:8080,127.0.0.1:8081";

    private final Set<Long> consumed = ConcurrentHashMap.newKeySet();
    private PulsarAdmin admin;
    private PulsarClient client;
    private Producer<Long> producer;
    private int firstOwner;

    @Override
    void start() throws Exception {
        Process setup = java("setup", "org.apache.pulsar.PulsarClusterMetadataSetup",
            "--cluster", "cluster",
            "--metadata-store", METADATA_STORE,
            "--configuration-metadata-store", METADATA_STORE,
            "--web-service-url", WEB_URL,
            "--broker-service-url", BROKER_URL);
        check(setup.waitFor() == 0, "the cluster's metadata was not initialized; see setup.log");
        startBookie();
        startBroker(6650, 8080);
        startBroker(6651, 8081);
        admin = PulsarAdmin.builder().serviceHttpUrl(WEB_URL).build();
        client = PulsarClient.builder().serviceUrl(BROKER_URL).maxBackoffInterval(2, TimeUnit.SECONDS).build();
        await("both brokers are active", () -> admin.brokers().getActiveBrokers().size() == 2);
        await("the bookie has joined", () -> admin.bookies().getBookies().getBookies().size() == 1);

        // A subscription that acknowledges nothing keeps all messages for `read`.
        await("the topic is served", () -> {
            client.newConsumer(Schema.INT64).topic(TOPIC).subscriptionName("retain").subscribe().close();
            return true;
        });
        client.newConsumer(Schema.INT64).topic(TOPIC).subscriptionName("follow").messageListener((consumer, message) -> {
            consumed.add(message.getValue());
            consumer.acknowledgeAsync(message);
        }).subscribe();
        producer = client.newProducer(Schema.INT64).topic(TOPIC).enableBatching(false).sendTimeout(0, TimeUnit.SECONDS).create();
        firstOwner = ownerPort();
    }

    private void startBookie() throws Exception {
        String address = "metadataServiceUri=metadata-store:" + METADATA_STORE.replace(',', ';') + "\n";
        Files.writeString(DIR.resolve("bookie.conf"), resource("pulsar-bookie.conf") + address);
        startNode("bookie",
            "-Dbookkeeper.metadata.bookie.drivers=org.apache.pulsar.metadata.bookkeeper.PulsarMetadataBookieDriver",
            "-Dbookkeeper.metadata.client.drivers=org.apache.pulsar.metadata.bookkeeper.PulsarMetadataClientDriver",
            "org.apache.bookkeeper.server.Main", "--conf", "bookie.conf");
    }

    private void startBroker(int port, int webPort) throws Exception {
        String name = "broker-" + port;
        Files.write(DIR.resolve(name + ".conf"), List.of(
            resource("pulsar-broker.conf"),
            "metadataStoreUrl=" + METADATA_STORE,
            "brokerServicePort=" + port,
            "webServicePort=" + webPort));
        startNode(name, "org.apache.pulsar.PulsarBrokerStarter", "--broker-conf", name + ".conf");
    }

    @Override
    void write(long number) throws Exception {
        producer.send(number);
    }

    @Override
    void coordinate(String name) throws Exception {
        admin.topics().createPartitionedTopic(name, 2);
        try (var newProducer = client.newProducer(Schema.INT64).topic(name).create()) {
            newProducer.send(0L);
        }
        admin.topics().deletePartitionedTopic(name);
    }

    @Override
    void checkStatus() throws Exception {
        check(admin.brokers().getActiveBrokers().size() == 2, "a broker is no longer active");
        check(ownerPort() == firstOwner, "the topic has moved to the other broker");
    }

    @Override
    void killActiveNode() throws Exception {
        killNode("broker-" + firstOwner);
    }

    @Override
    void awaitFailover() throws Exception {
        await("the other broker owns the topic", () -> ownerPort() != firstOwner);
    }

    private int ownerPort() throws Exception {
        return URI.create(admin.lookups().lookupTopic(TOPIC)).getPort();
    }

    @Override
    List<Long> read() throws Exception {
        List<Long> numbers = new ArrayList<>();
        try (var reader = client.newReader(Schema.INT64).topic(TOPIC).startMessageId(MessageId.earliest).create()) {
            while (reader.hasMessageAvailable()) {
                numbers.add(reader.readNext().getValue());
            }
        }
        await("the consumer has every message", () -> consumed.containsAll(numbers));
        return numbers;
    }
}
