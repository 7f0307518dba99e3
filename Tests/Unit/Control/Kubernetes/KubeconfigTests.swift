import Control
import HTTP
import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct KubeconfigTests {
    private let pki: TestPKI

    init() throws { pki = try TestPKI() }

    private func load(_ text: [UInt8], context: String? = nil) throws -> KubernetesAccess {
        try replaceFile("\(pki.directory)/config", with: text)
        return try KubernetesAccess.load(KubeconfigSettings(path: "\(pki.directory)/config", context: context))
    }

    private func embedded(_ files: String...) throws -> String {
        Base64.standard.encode(try files.flatMap { try readFile("\(pki.directory)/\($0)", limit: 1 << 20) })
    }

    private func kubeconfig(cluster: String = "", user: String = "") -> [UInt8] {
        let text = """
            clusters: [{ name: c, cluster: { server: "https://10.0.0.1:6443/k8s", \(cluster) } }]
            users: [{ name: u, user: { \(user) } }, { name: v, user: { token: other } }]
            contexts: [{ name: x, context: &x { cluster: c, user: u } }, { name: y, context: { <<: *x, user: v } }]
            current-context: x
            """
        return Array(text.utf8)
    }

    /// This is the layout of kubeadm, kind and k3s. The client certificate of k3s includes its CA.
    @Test func readsEmbeddedCertificates() throws {
        let text = """
            apiVersion: v1
            clusters:
            - cluster:
                certificate-authority-data: \(try embedded("ca.crt"))
                server: https://[::1]:6443
              name: default
            contexts:
            - context:
                cluster: default
                user: default
              name: default
            current-context: default
            kind: Config
            preferences: {}
            users:
            - name: default
              user:
                client-certificate-data: \(try embedded("server.crt", "ca.crt"))
                client-key-data: \(try embedded("server.key"))
            """
        #expect(try load(Array(text.utf8)).server.authority == "[::1]:6443")
    }

    @Test func choosesContextAndPrefersTheTokenFile() throws {
        try replaceFile("\(pki.directory)/token", with: Array("new\n".utf8))
        let text = kubeconfig(
            cluster: "certificate-authority: ca.crt, tls-server-name: api",
            user: "token: old, tokenFile: token, exec: null")
        #expect(try load(text).token == "new")
        #expect(try load(text).serverName == "api")
        #expect(try load(text, context: "y").token == "other")
        let error = #expect(throws: KubernetesError.self) { try load(text, context: "z") }
        #expect(error?.description.hasSuffix(#"it has no context "z", only "x", "y""#) == true)
    }

    @Test(arguments: [
        ("", "exec: { command: aws }", "use a service account's token"),
        ("", "token: hunter2, as: eva", #"has "as""#),
        ("", #"token: "hunter2\r\nX: y""#, "not a single word"),
        ("", "client-certificate: server.crt", "needs both"),
        ("", "client-certificate: ca.crt, client-key: server.key", "does not match"),
        ("certificate-authority-data: DATA+OMITTED", "", "--raw"),
        ("certificate-authority: ca.crt, insecure-skip-tls-verify: true", "", "both a CA and"),
        ("proxy-url: 'socks5://eva:hunter2@proxy'", "", "must start with http://"),
        ("", "token: [hunter2", "line 2 is not valid YAML"),
        ("extensions: &a [*a]", "", "within the value that it names"),
    ])
    func explainsWhatItCannotUse(cluster: String, user: String, message: String) {
        let error = #expect(throws: KubernetesError.self) { try load(kubeconfig(cluster: cluster, user: user)) }
        let text = error?.description ?? ""
        #expect(text.contains(message) && !text.contains("hunter2"), "\(text)")
    }

    @Test func usesTheServiceAccountOnlyInAPod() throws {
        try replaceFile("\(pki.directory)/token", with: Array("pod".utf8))
        let environment = ["KUBERNETES_SERVICE_HOST": "fd00::1", "KUBERNETES_SERVICE_PORT": "443"]
        let access = try KubernetesAccess.load(nil, serviceAccount: pki.directory) { environment[$0] }
        #expect(access.server.description == "https://[fd00::1]/" && access.token == "pod")
        #expect(throws: KubernetesError.self) {
            try KubernetesAccess.load(nil, serviceAccount: pki.directory) { _ in nil }
        }
    }

    @Test func mutatedFileNeverYieldsAnUnsafeToken() throws {
        var mutator = MessageMutator(seed: 1)
        for _ in 0..<100 {
            var text = kubeconfig(cluster: "certificate-authority: ca.crt", user: "token: abcdefghijklmnop")
            mutator.mutate(&text)
            #expect((try? load(text))?.token?.utf8.allSatisfy { $0 > 0x20 } != false)
        }
    }
}
