import com.fasterxml.jackson.databind.ObjectMapper;
import com.sun.security.auth.login.ConfigFile;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.zookeeper.server.auth.DigestAuthenticationProvider;
import org.apache.zookeeper.server.quorum.QuorumPeerConfig;

/**
 * Reads files with the parsers of Apache ZooKeeper and Java, for config_files.rs. The first argument is a JSON list of
 * [kind, location]. The second is where to write, for each, its values, or null if no server would start with it.
 */
public class ReadConfigFiles {
    public static void main(String[] arguments) throws Exception {
        ObjectMapper json = new ObjectMapper();
        Properties initial = System.getProperties();
        List<Object> results = new ArrayList<>();
        for (String[] file : json.readValue(Path.of(arguments[0]).toFile(), String[][].class)) {
            System.setProperties((Properties) initial.clone());
            try {
                results.add(file[0].equals("jaas") ? jaas(file[1]) : zooCfg(file[1]));
            } catch (QuorumPeerConfig.ConfigException | SecurityException | ClassNotFoundException refused) {
                results.add(null);
            } catch (NullPointerException groupNamesUnknownServer) {
                results.add(null);
            }
        }
        Files.write(Path.of(arguments[1]), json.writeValueAsBytes(results));
    }

    static Object zooCfg(String path) throws QuorumPeerConfig.ConfigException {
        QuorumPeerConfig.setStandaloneEnabled(true);
        QuorumPeerConfig.setReconfigEnabled(false);
        QuorumPeerConfig config = new QuorumPeerConfig();
        config.parse(path);
        InetSocketAddress client = config.getClientPortAddress();
        if (client == null || config.isDistributed() && !config.getServers().containsKey(config.getServerId())) {
            return null;
        }
        Map<String, Object> values = new TreeMap<>();
        values.put("dataDir", config.getDataDir().getPath());
        values.put("dataLogDir", config.getDataLogDir().getPath());
        values.put("client", client.getAddress().getHostAddress() + ":" + client.getPort());
        values.put("tickTime", config.getTickTime());
        values.put("sessions", List.of(config.getMinSessionTimeout(), config.getMaxSessionTimeout()));
        values.put("limits", config.isDistributed() ? List.of(config.getInitLimit(), config.getSyncLimit()) : null);
        values.put("maxClientCnxns", Math.max(0, config.getMaxClientCnxns()));
        values.put("snapRetainCount", config.getSnapRetainCount());
        values.put("localSessionsEnabled", config.areLocalSessionsEnabled());
        values.put("quorumListenOnAllIPs", config.getQuorumListenOnAllIPs());
        values.put("myid", config.getServerId());
        values.put("members", config.getQuorumVerifier().toString());
        values.put("digest", DigestAuthenticationProvider.isEnabled());
        values.put("snapCount", Integer.getInteger("zookeeper.snapCount"));
        values.put("text", System.getProperty("zookeeper.text"));
        return values;
    }

    /** The users of the section Server, as ServerCnxnFactory collects them. */
    static Object jaas(String location) throws ClassNotFoundException {
        System.setProperty("java.security.auth.login.config", location);
        AppConfigurationEntry[] modules = new ConfigFile().getAppConfigurationEntry("Server");
        Map<String, Object> users = new TreeMap<>();
        for (AppConfigurationEntry module : modules == null ? new AppConfigurationEntry[0] : modules) {
            Class.forName(module.getLoginModuleName());
            module.getOptions().forEach((key, value) -> {
                if (key.startsWith("user_")) {
                    users.put(key.substring("user_".length()), value);
                }
            });
        }
        return users;
    }
}
