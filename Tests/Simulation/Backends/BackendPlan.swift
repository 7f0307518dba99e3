import Configuration
import Glibc
import Model
import Posix
import Simulation
import State

/// What a backend does for one node.
enum Behaviour {
    case serving, refusing, silent, declining, failingRequests
    /// It drops most connections, and answers the others.
    case fullBacklog
    /// It goes on with its sessions, but takes no new ones.
    case full, stopping
    /// Its allow list lacks the node.
    case forbidding

    var passesChecks: Bool { self == .serving || self == .failingRequests }
    /// A full backlog may count as load, so it neither surely passes nor surely fails.
    var failsChecks: Bool { !passesChecks && self != .fullBacklog }
}

/// The upstream of one seed, which has three backends.
struct BackendPlan {
    enum Check: String {
        case tcp = "type: 'tcp'"
        case http = "type: 'http'"
        case expect = "expect: '+PONG'"
    }

    let isFailover: Bool
    /// Whether the backends are on loopback addresses, so that each node has its own.
    let isLocal: Bool
    let check: Check
    let allowsLastResort: Bool
    /// The seconds of `closeConnectionsAfter`.
    let closingDelay: Int?
    let source: String
    let configuration: GatewayConfiguration
    let keys: [BackendKey]

    init(using random: inout RandomSource) {
        isFailover = random.below(2) == 0
        isLocal = !isFailover && random.below(5) == 0
        check = random.choose([.tcp, .http, .expect])
        allowsLastResort = random.below(4) > 0
        closingDelay = random.choose([nil, nil, nil, 0, 2])
        let host: String = isLocal ? "127.0.0" : "10.0.1"
        source = """
            { listeners: [{ name: 'web', port: 80 }], routes: [{ path: '/', upstream: 'app' }],
              upstreams: [{ name: 'app', backends: ['\(host).1:3000', '\(host).2:3000', '\(host).3:3000'],
                algorithm: '\(isFailover ? "failover" : "round-robin")',
                \(closingDelay.map { "closeConnectionsAfter: '\($0)s'," } ?? "")
                health: { \(check.rawValue), lastResort: \(allowsLastResort) } }] }
            """
        configuration = try! GatewayConfiguration.read(Array(source.utf8), file: "plan")
        keys = configuration.backendKeys
    }

    /// The behaviours that this kind of check tells apart.
    var behaviours: [Behaviour] {
        let common: [Behaviour] = [.serving, .serving, .refusing, .silent, .fullBacklog, .stopping, .failingRequests]
        return common + (check == .tcp ? [] : [.declining, .full])
    }

    /// Returns the result of a check, or nil if it gets no answer.
    func probeResult(of behaviour: Behaviour) -> HealthProbeResult? {
        switch (behaviour, check) {
        case (.silent, _), (.fullBacklog, _): nil
        case (.serving, .http), (.failingRequests, .http): .status(200, isExpected: true)
        case (.serving, _), (.failingRequests, _): check == .tcp ? .connected : .expectedReply
        case (.declining, .http): .status(503, isExpected: false)
        case (.declining, _): .unexpectedReply("-LOADING")
        case (.forbidding, .http): .status(403, isExpected: false)
        case (.full, .expect): .unexpectedReply("-ERR max number of clients reached")
        case (.full, _): .closedWithoutResponse
        case (.stopping, .expect): .unexpectedReply("the database system is shutting down")
        case (.stopping, _), (.refusing, _), (.forbidding, _): .failed(ECONNREFUSED)
        }
    }
}
