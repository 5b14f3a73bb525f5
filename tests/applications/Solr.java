import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.solr.embedded.JettySolrRunner;

/** SolrCloud with two nodes, below a chroot. A record is a document in a collection of two shards, with a replica on each node. */
public class Solr extends Application {
    private static final List<Integer> PORTS = List.of(8983, 8984);
    private static final String COLLECTIONS = "admin/collections?action=";
    private static final String CREATE = COLLECTIONS + "CREATE&collection.configName=records&replicationFactor=2";

    private final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    private final ObjectMapper json = new ObjectMapper();
    /** The node that gets the requests. */
    private volatile int port = PORTS.get(0);
    private int killedPort;

    /** Runs a node; the argument is its home directory. */
    public static void main(String[] arguments) throws Exception {
        new JettySolrRunner(arguments[0], "/solr", Integer.getInteger("port")).start();
    }

    @Override
    void start() throws Exception {
        for (int nodePort : PORTS) {
            startSolr(nodePort);
            await("the node is live", () -> get("admin/info/health", nodePort).path("status").asText().equals("OK"));
        }
        String upload = "admin/configs?action=UPLOAD&name=records&filePath=";
        post(upload + "solrconfig.xml", "application/octet-stream", resource("solrconfig.xml"));
        post(upload + "schema.xml", "application/octet-stream", resource("solr-schema.xml"));
        get(CREATE + "&numShards=2&name=records", port);
        await("all replicas are current", this::areReplicasCurrent);
    }

    private void startSolr(int nodePort) throws Exception {
        String name = "solr-" + nodePort;
        Path home = Files.createDirectories(DIR.resolve(name));
        Files.writeString(home.resolve("solr.xml"), resource("solr.xml"));
        String zkHost = "-DzkHost=" + CONNECT_STRING + "/solr";
        startNode(name, "-Dport=" + nodePort, zkHost, "-DcreateZkChroot=true", "Solr", home.toString());
    }

    @Override
    void write(long number) throws Exception {
        await("the document is accepted", () -> {
            post("records/update", "application/json", "[{\"id\": \"" + number + "\"}]");
            return true;
        });
    }

    @Override
    void coordinate(String name) throws Exception {
        get(CREATE + "&numShards=1&name=" + name, port);
        get(COLLECTIONS + "DELETE&name=" + name, port);
    }

    /** The admin UI's "ZK Status" page, for which Solr parses each server's `ruok`, `mntr` and `conf`. */
    @Override
    void checkStatus() throws Exception {
        JsonNode status = get("admin/zookeeper/status", port).path("zkStatus");
        List<String> modes = status.findValuesAsText("zk_server_state").stream().sorted().toList();
        check(modes.equals(List.of("follower", "follower", "leader")), "servers are missing in " + status);
        check(status.path("status").asText().equals("green"), "ZooKeeper's status is " + status);
    }

    @Override
    void killActiveNode() throws Exception {
        await("all replicas are current", this::areReplicasCurrent);
        killedPort = overseerPort();
        port = PORTS.get(1 - PORTS.indexOf(killedPort));
        killNode("solr-" + killedPort);
    }

    @Override
    void awaitFailover() throws Exception {
        await("the other node is the overseer", () -> overseerPort() == port);
        await("the other node leads both shards", () -> {
            List<JsonNode> leaders = collection().findParents("leader");
            return leaders.stream().filter(replica -> portOf(replica.path("node_name").asText()) == port).count() == 2;
        });
        startSolr(killedPort);
        await("the killed node has recovered", this::areReplicasCurrent);
    }

    @Override
    List<Long> read() throws Exception {
        await("all replicas are current", this::areReplicasCurrent);
        get("records/update?commit=true", port);
        List<Long> numbers = readReplicasOn(PORTS.get(0));
        check(numbers.equals(readReplicasOn(PORTS.get(1))), "the replicas of the two nodes differ");
        return numbers;
    }

    private List<Long> readReplicasOn(int nodePort) throws Exception {
        List<String> ids = new ArrayList<>();
        for (JsonNode replica : collection().findParents("core")) {
            if (portOf(replica.path("node_name").asText()) == nodePort) {
                String query = replica.path("core").asText() + "/select?q=*:*&rows=1000000&distrib=false";
                ids.addAll(get(query, nodePort).findValuesAsText("id"));
            }
        }
        return ids.stream().map(Long::valueOf).sorted().toList();
    }

    /** A replica with a lower term has missed an update and cannot lead, even if the collection's health is green. */
    private boolean areReplicasCurrent() throws Exception {
        for (String shard : List.of("shard1", "shard2")) {
            Set<JsonNode> terms = new HashSet<>();
            znode("/collections/records/terms/" + shard).forEach(terms::add);
            if (terms.size() != 1) {
                return false;
            }
        }
        return collection().path("health").asText().equals("GREEN");
    }

    private int overseerPort() throws Exception {
        return portOf(znode("/overseer_elect/leader").path("id").asText());
    }

    /** The port in a text with a node's name, such as `127.0.0.1:8983_solr`. */
    private static int portOf(String text) {
        return Integer.parseInt(text.substring(text.indexOf(':') + 1, text.indexOf("_solr")));
    }

    private JsonNode collection() throws Exception {
        return get(COLLECTIONS + "CLUSTERSTATUS&collection=records", port).at("/cluster/collections/records");
    }

    private JsonNode znode(String path) throws Exception {
        return json.readTree(get("admin/zookeeper?detail=true&path=" + path, port).at("/znode/data").asText());
    }

    private JsonNode get(String path, int nodePort) throws Exception {
        return send(HttpRequest.newBuilder(), path, nodePort);
    }

    private void post(String path, String contentType, String body) throws Exception {
        var request = HttpRequest.newBuilder().header("Content-Type", contentType);
        send(request.POST(HttpRequest.BodyPublishers.ofString(body)), path, port);
    }

    private JsonNode send(HttpRequest.Builder request, String path, int nodePort) throws Exception {
        request.uri(URI.create("http://127.0.0.1:" + nodePort + "/solr/" + path)).timeout(Duration.ofMinutes(2));
        var response = http.send(request.build(), HttpResponse.BodyHandlers.ofString());
        if (response.statusCode() != 200) {
            throw new IOException(path + ": " + response.body());
        }
        return json.readTree(response.body());
    }
}
