// Answers questions about certificates with Apache ZooKeeper's own classes, for pki.rs.
// Each line of the file that is its argument is a question with tab-separated fields, and gets one line of output.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.File;
import java.lang.reflect.Constructor;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.HexFormat;
import javax.net.ssl.X509TrustManager;
import org.apache.zookeeper.common.X509Util;
import org.apache.zookeeper.server.auth.X509AuthenticationProvider;
import org.apache.zookeeper.util.PemReader;

public class CertificateJudge extends X509AuthenticationProvider {
    CertificateJudge() throws Exception {}

    public static void main(String[] arguments) throws Exception {
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            String answer;
            try {
                answer = answer(line.split("\t", -1));
            } catch (Exception refusal) {
                answer = "no: " + refusal.toString().replace('\n', ' ');
            }
            System.out.println(answer);
        }
    }

    static String answer(String[] question) throws Exception {
        HexFormat hex = HexFormat.of();
        switch (question[0]) {
            case "server" -> trusting(question[2]).checkServerTrusted(chain(question[1]), "UNKNOWN");
            case "client" -> trusting(question[2]).checkClientTrusted(chain(question[1]), "UNKNOWN");
            case "keys" -> X509Util.createKeyManager(question[1], question[2], "PEM");
            case "host" -> checkHost(chain(question[1])[0], question[2]);
            case "id" -> {
                return new CertificateJudge().isValid(question[1]) ? "yes" : "no";
            }
            case "subject" -> {
                var der = new ByteArrayInputStream(hex.parseHex(question[1]));
                var certificate = (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(der);
                return hex.formatHex(new CertificateJudge().getClientId(certificate).getBytes(UTF_8));
            }
            default -> throw new AssertionError(question[0]);
        }
        return "yes";
    }

    static X509Certificate[] chain(String file) throws Exception {
        return PemReader.readCertificateChain(new File(file)).toArray(new X509Certificate[0]);
    }

    static X509TrustManager trusting(String file) throws Exception {
        System.setProperty("zookeeper.ssl.trustStore.location", file);
        System.setProperty("zookeeper.ssl.trustStore.type", "PEM");
        return new CertificateJudge().getTrustManager();
    }

    static void checkHost(X509Certificate certificate, String host) throws Exception {
        Class<?> verifier = Class.forName("org.apache.zookeeper.common.ZKHostnameVerifier");
        Constructor<?> create = verifier.getDeclaredConstructor();
        Method verify = verifier.getDeclaredMethod("verify", String.class, X509Certificate.class);
        create.setAccessible(true);
        verify.setAccessible(true);
        verify.invoke(create.newInstance(), host, certificate);
    }
}
