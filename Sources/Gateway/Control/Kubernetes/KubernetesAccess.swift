import Glibc
import HTTP
import Model
import Posix
import TLS

/// The address of the Kubernetes API, with everything that is needed to connect and authenticate.
package struct KubernetesAccess: Sendable {
    package let server: HTTPURL
    package let token: String?
    let tlsContext: TLSClientContext
    package var serverName: String?
    var proxy = OutboundProxy.environment

    /// Reads the kubeconfig or, without one, the service account of this process's pod. Tokens and certificates are
    /// replaced while a node runs, so the result should not be kept.
    package static func load(
        _ kubeconfig: KubeconfigSettings?, serviceAccount: String = "/var/run/secrets/kubernetes.io/serviceaccount",
        environment: (String) -> String? = { getenv($0).map { String(cString: $0) } }
    ) throws(KubernetesError) -> KubernetesAccess {
        if let kubeconfig { return try Kubeconfig.access(kubeconfig) }
        guard let host = environment("KUBERNETES_SERVICE_HOST"), let port = environment("KUBERNETES_SERVICE_PORT"),
            let server = HTTPURL(host.contains(":") ? "https://[\(host)]:\(port)" : "https://\(host):\(port)")
        else {
            throw KubernetesError(
                "this node is not in a pod and has no kubeconfig; set kubernetes.kubeconfig in its node file, and reload it"
            )
        }
        do throws(KubernetesError) {
            return try KubernetesAccess(
                server: server, authority: try read("\(serviceAccount)/ca.crt"), verifiesCertificate: true,
                identity: nil,
                token: try read("\(serviceAccount)/token"))
        } catch {
            throw KubernetesError("cannot use the pod's service account, which must be mounted: \(error)")
        }
    }

    /// The certificates and the key are in PEM format.
    init(
        server: HTTPURL, authority: [UInt8]?, verifiesCertificate: Bool, identity: (chain: [UInt8], key: [UInt8])?,
        token: [UInt8]?
    ) throws(KubernetesError) {
        self.server = server
        let words = token?.split { $0 <= 0x20 }
        guard words == nil || words?.count == 1 else { throw KubernetesError("the token is not a single word") }
        // Like kubectl, this sends no credentials in plain text, as to `kubectl proxy`.
        self.token = server.isHTTPS ? words.map { String(decoding: $0[0], as: UTF8.self) } : nil
        var subject = "the CA certificate"
        do throws(TLSError) {
            let authorities = try authority.map(Certificate.readAll)
            subject = "the client certificate"
            var parsed: (chain: [Certificate], key: PrivateKey)?
            if let identity { parsed = (try Certificate.readAll(identity.chain), try PrivateKey.read(identity.key)) }
            tlsContext = try TLSClientContext(
                authorities: authorities, verifiesCertificate: verifiesCertificate, identity: parsed)
        } catch { throw KubernetesError("cannot use \(subject): \(error)") }
    }

    static func read(_ path: String) throws(KubernetesError) -> [UInt8] {
        do throws(SystemError) { return try readFile(path, limit: 1 << 20) } catch {
            throw KubernetesError("\(error); \(error.hint)")
        }
    }

    /// Sends a GET request, and throws unless the response is a 200.
    func get(
        _ target: String, timeout: Nanoseconds, _ cancellation: HTTPClientCancellation,
        consume: @escaping (ArraySlice<UInt8>) -> Bool
    ) throws(KubernetesRequestFailure) {
        var client = HTTPClient(limits: .init(timeout: timeout), proxy: proxy)
        (client.tlsContext, client.serverName, client.cancellation) = (tlsContext, serverName, cancellation)
        let base = server.description.hasSuffix("/") ? String(server.description.dropLast()) : server.description
        guard let url = HTTPURL(base + target) else { preconditionFailure("a target has only visible ASCII") }
        var request = HTTPClientRequest(.get, url, fields: [("Accept", "application/json")])
        if let token { request.fields.append(("Authorization", "Bearer \(token)")) }
        let response: HTTPClientResponse
        do throws(HTTPClientError) { response = try client.send(request, streamingTo: consume) } catch {
            throw .failed("\(error)")
        }
        if response.status != 200 { throw KubernetesRequestFailure(response) }
    }
}
