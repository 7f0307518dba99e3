import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublisher;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.WebSocket;
import java.util.Arrays;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.TimeUnit;

/** What visit.py does: Visit.java URL, Visit.java URL websocket. Each first request asks for cleartext HTTP/2. */
public class Visit {
    private static final String TARGET = "/target//a%2Fb;c?d=//e";
    private static final HttpClient CLIENT = HttpClient.newHttpClient();

    private static byte[] ask(String method, String url, BodyPublisher body) throws Exception {
        var request = HttpRequest.newBuilder(URI.create(url)).method(method, body).build();
        var response = CLIENT.send(request, BodyHandlers.ofByteArray());
        if (response.statusCode() / 100 != 2) {
            throw new IllegalStateException(method + " " + url + ": " + response.statusCode());
        }
        return response.body();
    }

    private static void store(String url, byte[] content, BodyPublisher body) throws Exception {
        ask("PUT", url, body);
        if (!Arrays.equals(ask("GET", url, BodyPublishers.noBody()), content)) {
            throw new IllegalStateException(url + " has other content");
        }
    }

    private static void visit(String url) throws Exception {
        for (int number = 0; number < 60; number++) {
            byte[] content = ("java " + number).getBytes();
            store(url + "/java-" + number, content, BodyPublishers.ofByteArray(content));
        }
        byte[] large = new byte[2_000_000];
        new Random(1).nextBytes(large);
        store(url + "/java-large", large, BodyPublishers.ofByteArray(large));
        var pieces = BodyPublishers.fromPublisher(BodyPublishers.ofByteArray(large));
        store(url + "/java-pieces", large, pieces);
        String found = new String(ask("GET", url + TARGET, BodyPublishers.noBody()));
        if (!found.equals(TARGET)) {
            throw new IllegalStateException("target: " + found);
        }
    }

    private static void talk(String url) throws Exception {
        var heard = new CompletableFuture<String>();
        var listener = new WebSocket.Listener() {
            @Override
            public CompletionStage<?> onText(WebSocket socket, CharSequence text, boolean isLast) {
                heard.complete(text.toString());
                return null;
            }

            @Override
            public void onError(WebSocket socket, Throwable error) {
                heard.completeExceptionally(error);
            }
        };
        var uri = URI.create(url.replaceFirst("http", "ws"));
        var socket = CLIENT.newWebSocketBuilder().buildAsync(uri, listener).get(30, TimeUnit.SECONDS);
        socket.sendText("again", true);
        if (!heard.get(30, TimeUnit.SECONDS).equals("again")) {
            throw new IllegalStateException("through the tunnel: " + heard.get());
        }
        socket.sendClose(WebSocket.NORMAL_CLOSURE, "").get(30, TimeUnit.SECONDS);
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments.length > 1) {
            talk(arguments[0]);
        } else {
            visit(arguments[0]);
        }
        // The client's threads would wait for a further request.
        System.exit(0);
    }
}
