import Admin
import Model
import Posix
import Raft
import State

/// Generates admin API requests that are valid except for one value, which is at or beyond a limit.
struct RequestGenerator {
    struct Request {
        var method: String
        var path: String
        var fields: [String: String] = [:]
        var body = ""
    }

    private static let byteLimits = [
        APIConsumers.Limit.nameBytes, KeyValueStore.Limit.nameBytes, GatewayLimits.nameBytes,
        ClusterStateCommand.Limit.addressBytes,
        CachePurgeSelector.Limit.pathBytes, ReplicatedJWTIssuerKeys.Limit.urlBytes,
    ]
    private static let boundaryNumbers = [
        "-1", "0", "1", "1000", "1001", "3600", "3601", "65535", "65536", "4294967296", "4611686018427387905",
        "9223372036854775807", "18446744073709551615", "18446744073709551616",
    ]

    private var random: RandomSource
    private let gatewayFile: String
    private let backend: String

    init(seed: UInt64, cluster: TestCluster) {
        random = RandomSource(seed: seed)
        let split = #"{ name: "split", path: "/split", split: [{ upstream: "random" }, { upstream: "weighted" }] }, "#
        gatewayFile = cluster.gatewayFile(comment: "<text:first>").replacing("routes: [", with: "routes: [" + split)
        backend = "\(cluster.backends[0].address)"
    }

    /// Returns one request with the default values, then one for each boundary value of each `<text:DEFAULT>` and
    /// `<number:DEFAULT>` placeholder.
    mutating func requests(for operation: AdminOperation) -> [Request] {
        let method = "\(operation.endpoint.method)".uppercased()
        return templates(for: operation).flatMap { template in
            let parts = template.split(separator: "<", omittingEmptySubsequences: false).map {
                $0.split(separator: ">")
            }
            var choices: [(part: Int, value: String)] = [(0, "")]
            for index in parts.indices.dropFirst() {
                choices += (parts[index][0].hasPrefix("text:") ? boundaryStrings() : Self.boundaryNumbers).map {
                    (index, $0)
                }
            }
            return choices.map { choice in
                var text = String(parts[0][0])
                for index in parts.indices.dropFirst() {
                    let value =
                        index == choice.part ? choice.value : String(parts[index][0].drop { $0 != ":" }.dropFirst())
                    text +=
                        (text.contains(" ") ? value : Self.percentEncoded(value)) + parts[index].dropFirst().joined()
                }
                let pathAndBody = text.split(separator: " ", maxSplits: 1).map(String.init)
                return Request(method: method, path: pathAndBody[0], body: pathAndBody.count > 1 ? pathAndBody[1] : "")
            }
        }
    }

    /// A template is a path, then a space and the body if there is one.
    private func templates(for operation: AdminOperation) -> [String] {
        let path = operation.endpoint.template
            .replacing("{upstream}", with: "<text:random>").replacing("{address}", with: backend)
            .replacing("{route}", with: "<text:split>").replacing("{name}", with: "<text:one>")
            .replacing("{key}", with: "<text:color>").replacing("{consumer}", with: "<text:anna>")
            .replacing("members/{id}", with: "members/<number:9>").replacing("{id}", with: "<text:gw_123456>")
        switch operation {
        case .getDashboard, .getLiveness, .getReadiness, .getMetrics, .getDocument, .getVersion, .getNode, .getStatus,
            .getHealth, .getHistory, .listUpstreams, .getUpstream, .listBackends, .listRegistrations,
            .deleteRegistration,
            .listMembers, .getLeader, .getSnapshot, .getLive, .getKey, .deleteKey, .listConsumers, .makeConsumerKey,
            .removeConsumerKey, .removeConsumerPassword:
            return [path]
        // An upgrade takes no values and replaces the process, and a watch never ends.
        case .upgradeNode, .watch: return []
        case .holdAddresses, .releaseAddresses, .listListeners, .listRateLimits, .testNotifications: return [path]
        case .getConfiguration: return [path + "?revision=<number:1>"]
        case .putConfiguration: return [path + "?message=<text:why>&name=<text:file> " + gatewayFile]
        case .listParts, .listRoutes, .removePart: return [path + "?part=<text:shop>"]
        case .listRequests:
            return [
                path + "?status=<text:5xx>&route=<text:/>&client=<text:127.0.0.1>&limit=<number:5>&after=<text:1.1>"
            ]
        case .putFiles: return [path + #" {"files": [{"part": "<text:shop>", "text": "{ routes: [<text:>] }"}]}"#]
        case .explainFiles: return [path + #"?url=http://host/ {"files": [{"part": "<text:shop>", "text": "{}"}]}"#]
        case .getDifference: return [path + "?from=<number:1>&to=<number:1>"]
        case .rollBack: return [path + #" {"revision": <number:1>}"#] + [path]
        case .setBackendMode: return [path + #" {"mode": "<text:enabled>"}"#]
        case .selectBackend: return [path + #" {"address": "<text:\#(backend)>"}"#]
        case .putBackend: return [path.replacing(backend, with: "127.0.0.1:<number:9>") + #" {"weight": <number:1>}"#]
        case .removeBackend: return [path.replacing(backend, with: "127.0.0.1:<number:9>")]
        case .explainRequest: return [path + "?url=http://<text:host>/<text:path>&method=<text:GET>"]
        case .putRouteWeight: return [path + #" {"weight": <number:1>}"#]
        case .putRegistration:
            return [path + #" {"address": "127.0.0.2:<number:9>", "ttlSeconds": <number:60>, "weight": <number:1>}"#]
        // New members are learners that never start, so the three running nodes keep their quorum.
        case .addMember:
            let addresses = #""raft": "127.0.0.3:<number:9>", "admin": "<text:localhost>:7""#
            return [path + #" {"name": "<text:gw9>", \#(addresses), "votes": false}"#]
        case .removeMember, .promoteMember, .demoteMember, .drainMember, .undrainMember:
            return [path.replacing("<number:9>", with: "<number:9>0")]
        case .transferLeadership: return [path + #" {"to": <number:9>0}"#]
        case .listJoinTokens, .revokeJoinToken, .getAuthority: return [path]
        case .createJoinToken: return [path + #" {"uses": <number:2>, "ttlSeconds": <number:60>}"#]
        // A rotation takes no values, and would wait for the learners that never start.
        case .rotateAuthority: return []
        case .listEvents: return [path + "?after=<number:0>"]
        case .getAccess, .listTokens, .revokeToken: return [path]
        case .createToken:
            return [path + #" {"role": "configure", "parts": ["<text:shop>"], "ttlSeconds": <number:60>}"#]
        case .listSecrets, .listCertificates, .getEncryptionKey, .rotateEncryptionKey: return [path]
        case .removeSecret: return [path.replacing("{secret}", with: "<text:chat>")]
        case .renewCertificate: return [path.replacing("{host}", with: "<text:shop.test>")]
        case .removeCertificate, .restoreCertificate: return [path.replacing("{certificate}", with: "<text:shop>")]
        case .putCertificate: return [path.replacing("{certificate}", with: "<text:shop>") + #" {"pem": "<text:a>"}"#]
        // These nodes have no TLS, so every valid request would wait in vain for them to share an encryption key.
        case .putSecret: return [path.replacing("{secret}", with: "<text:chat>") + #" {"value": ""}"#]
        case .exportSnapshot: return [path + #" {"passphrase": "<text:short>"}"#]
        case .listKeys: return [path + "?prefix=<text:a>"]
        case .putKey: return [path + " <text:red>"]
        case .putConsumer: return [path + #" {"groups": ["<text:staff>"]}"#]
        case .removeConsumer: return [path.replacing("anna", with: "ben")]
        case .importConsumers:
            return [path + #" {"consumers": [{"name": "<text:carl>", "keys": ["<text:key-of-carl>"]}]}"#]
        case .signOut: return [path + #" {"consumer": "<text:staff>/<text:anna>"}"#]
        case .listQuotas: return [path + "?consumer=<text:anna>"]
        case .resetQuota: return [path + #" {"consumer": "<text:anna>", "limit": "<text:plan>"}"#]
        case .putConsumerPassword: return [path + #" {"password": "<text:short>"}"#]
        case .purgeCache:
            return [path + #" {"path": "http://<text:host>/<text:path>"}"#, path + #" {"tag": "<text:news>"}"#]
        }
    }

    /// Returns ASCII strings at and just over each byte limit, and multibyte strings near it. U+0130 gets longer when
    /// lowercased.
    private mutating func boundaryStrings() -> [String] {
        Self.byteLimits.flatMap { limit in
            let letter = ["\u{130}", "\u{e9}", "\u{1f600}"][Int(random.below(3))]
            let counts = [(limit - Int(random.below(24))) / 2, limit / letter.utf8.count + Int(random.below(2))]
            return [("a", limit), ("a", limit + 1), ("\u{130}", counts[0]), (letter, counts[1])]
                .map { String(repeating: $0, count: $1) }
        }
    }

    private static func percentEncoded(_ text: String) -> String {
        text.utf8.map { $0 < 0x80 ? String(UnicodeScalar($0)) : "%" + String($0, radix: 16) }.joined()
    }
}
