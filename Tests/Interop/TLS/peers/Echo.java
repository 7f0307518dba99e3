import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

/** Sends random bytes with key updates between them, and fails unless they come back: Echo PORT HOST SUITE CERTIFICATE */
public class Echo {
    public static void main(String[] arguments) throws Exception {
        var store = KeyStore.getInstance("PKCS12");
        store.load(null);
        store.setCertificateEntry(
            "gateway", CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(arguments[3])));
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        var context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        try (var socket = (SSLSocket) context.getSocketFactory().createSocket("127.0.0.1", Integer.parseInt(arguments[0]))) {
            boolean isTLS13 = !arguments[2].contains("_WITH_");
            var parameters = socket.getSSLParameters();
            parameters.setServerNames(List.of(new SNIHostName(arguments[1])));
            parameters.setProtocols(new String[] {isTLS13 ? "TLSv1.3" : "TLSv1.2"});
            parameters.setCipherSuites(new String[] {arguments[2]});
            socket.setSSLParameters(parameters);
            for (int size : new int[] {1, 16384, 16385, 100000}) {
                var sent = new byte[size];
                new Random(size).nextBytes(sent);
                socket.getOutputStream().write(sent);
                if (!Arrays.equals(socket.getInputStream().readNBytes(size), sent)) {
                    throw new AssertionError("the echo differs");
                }
                // On an established connection of TLS 1.3, this requests a key update.
                if (isTLS13) socket.startHandshake();
            }
            socket.shutdownOutput();
            if (isTLS13 && socket.getInputStream().read() != -1) throw new AssertionError("data follows the last echo");
        }
        System.out.println("echo intact");
    }
}
