import Model
import Posix

/// One lookup of a DNS name, which may take several queries. This is a pure state machine: the caller sends the
/// queries.
package struct DNSLookup: Equatable, Sendable {
    /// The result of one DNS question, after any retries.
    package enum QueryResult: Sendable {
        case found(DNSAnswer)
        case noRecords(nameExists: Bool)
        /// No name server answered the question, for the given reason.
        case failed(String)
    }

    package enum Outcome: Sendable {
        /// The name resolved to at least one endpoint, with a TTL in seconds.
        case found([DNSEndpoint], seconds: UInt32, Completeness)
        /// The name resolved to no endpoint, for the given reason.
        case failed(String)
    }

    package enum Completeness: Sendable {
        /// Some DNS queries of the lookup failed, so the list of endpoints may be incomplete.
        case partial
        case complete
        /// The addresses come from this machine's hosts file, so the list is known to be exhaustive.
        case definitive
    }

    /// The maximum number of SRV targets to resolve.
    private static let maxTargets = 256

    private let name: DNSName
    private let hosts: HostsFile
    /// The remaining candidate names for the SRV query, which are tried in order.
    private var serviceNames: [String]
    /// Whether the SRV query is still unanswered.
    private var isAwaitingSRV = false
    private var services: [SRVRecord] = []
    private var searches: [HostAddressLookup] = []
    private var ttl = UInt32.max
    private var failure: String?
    /// The DNS questions that are ready to be sent. The caller removes them with `takeQuestions`.
    private(set) var questions: [DNSQuestion] = []

    init(_ name: DNSName, search: [String], hosts: HostsFile) {
        self.name = name
        self.hosts = hosts
        serviceNames = []
        switch name {
        case .host(let host):
            searches = [HostAddressLookup(host, among: Self.candidates(host, dots: 0, search), known: hosts[host])]
            questions = searches.compactMap(\.question)
        case .service(let service):
            serviceNames = Self.candidates(service, dots: 2, search)
            queryNextServiceName()
        }
    }

    /// Returns the names to try in order. A name with more than `dots` dots is fully qualified. Any other name is tried
    /// as written before the search domains, because containers address each other by bare names.
    private static func candidates(_ name: String, dots: Int, _ search: [String]) -> [String] {
        let isFullyQualified = name.utf8.count { $0 == UInt8(ascii: ".") } > dots
        return [name] + (isFullyQualified ? [] : search.map { "\(name).\($0)" })
    }

    mutating func takeQuestions() -> [DNSQuestion] {
        defer { questions = [] }
        return questions
    }

    /// Advances the DNS lookup with the answer to, or the failure of, a question that `takeQuestions` returned.
    mutating func handle(_ result: QueryResult, of question: DNSQuestion) {
        if question.recordType == .service { return handleSRVResult(result) }
        for index in searches.indices where searches[index].question == question {
            searches[index].handle(result)
            if let next = searches[index].question, !questions.contains(next) { questions.append(next) }
        }
    }

    private mutating func queryNextServiceName() {
        while !serviceNames.isEmpty, !isAwaitingSRV {
            guard let question = DNSQuestion(serviceNames.removeFirst(), .service) else { continue }
            isAwaitingSRV = true
            questions.append(question)
        }
    }

    private mutating func handleSRVResult(_ result: QueryResult) {
        isAwaitingSRV = false
        switch result {
        case .failed(let reason):
            failure = failure ?? reason
            queryNextServiceName()
        case .noRecords: queryNextServiceName()
        case .found(let answer):
            serviceNames = []
            failure = nil
            ttl = answer.minimumTTL
            services = answer.services.sorted { ($0.priority, $0.target, $0.port) < ($1.priority, $1.target, $1.port) }
            for target in Set(services.map(\.target)).sorted().prefix(Self.maxTargets) {
                let known = hosts[target] + (answer.targetAddresses[target] ?? [])
                searches.append(HostAddressLookup(target, among: [target], known: known))
            }
            questions += searches.compactMap(\.question)
        }
    }

    /// The outcome of the DNS lookup, or nil while some of its questions are unanswered.
    var outcome: Outcome? {
        guard !isAwaitingSRV, searches.allSatisfy({ $0.question == nil }) else { return nil }
        switch name {
        case .host: return hostOutcome
        case .service: return services.isEmpty ? .failed(failure ?? "no such service") : serviceOutcome
        }
    }

    private var hostOutcome: Outcome {
        let search = searches[0]
        if search.addresses.isEmpty { return .failed(search.failureReason) }
        return .found(
            search.addresses.map { DNSEndpoint(SocketAddress(ip: $0, port: 0)) }, seconds: search.ttl,
            search.isKnownWithoutQuery ? .definitive : .complete)
    }

    private var serviceOutcome: Outcome {
        let first = services[0].priority
        let maxWeight = Int(services.map(\.weight).max() ?? 0)
        let scale = max(maxWeight, GatewayLimits.backendWeights.upperBound)
        var endpoints: [DNSEndpoint] = []
        var seen: Set<SocketAddress> = []
        for service in services where endpoints.count < DNSEndpoint.Limit.endpoints {
            let weight = max(1, Int(service.weight) * GatewayLimits.backendWeights.upperBound / scale)
            for ip in searches.first(where: { $0.name == service.target })?.addresses ?? [] {
                let address = SocketAddress(ip: ip, port: service.port)
                guard seen.insert(address).inserted else { continue }
                endpoints.append(DNSEndpoint(address, weight: weight, isBackup: service.priority > first))
            }
        }
        guard !endpoints.isEmpty else { return .failed("\(searches[0].name): \(searches[0].failureReason)") }
        return .found(
            endpoints, seconds: searches.reduce(ttl) { min($0, $1.ttl) },
            searches.contains { $0.failure != nil } ? .partial : .complete)
    }
}

/// Looks up the IPv4 addresses of one host, or its IPv6 addresses if it has none. Using both families would make a
/// dual-stack machine count as two backends.
private struct HostAddressLookup: Equatable, Sendable {
    let name: String
    /// The DNS question that awaits an answer, or nil once the lookup of this host has finished.
    private(set) var question: DNSQuestion?
    private(set) var addresses: [IPAddress] = []
    private(set) var ttl = UInt32.max
    private(set) var failure: String?
    /// Whether the host's addresses came from the hosts file or from the additional records of an SRV response, so that
    /// no DNS query was needed.
    private(set) var isKnownWithoutQuery = false
    private var exists = false
    private var candidates: [String]

    init(_ name: String, among candidates: [String], known: [IPAddress]) {
        self.name = name
        self.candidates = candidates
        addresses = Self.preferringIPv4(known)
        isKnownWithoutQuery = !addresses.isEmpty
        if !isKnownWithoutQuery { queryNextCandidate() }
    }

    private static func preferringIPv4(_ all: [IPAddress]) -> [IPAddress] {
        let ipv4 = all.filter(\.isIPv4)
        return ipv4.isEmpty ? all : ipv4
    }

    private mutating func queryNextCandidate() {
        question = nil
        while question == nil, !candidates.isEmpty { question = DNSQuestion(candidates.removeFirst(), .ipv4) }
    }

    mutating func handle(_ result: DNSLookup.QueryResult) {
        guard let current = question else { return }
        switch result {
        case .found(let answer):
            (addresses, ttl, question, failure) = (answer.addresses, answer.minimumTTL, nil, nil)
        case .failed(let reason):
            failure = failure ?? reason
            queryNextCandidate()
        case .noRecords(let nameExists):
            exists = exists || nameExists
            if current.recordType == .ipv4 { question = DNSQuestion(current.name, .ipv6) } else { queryNextCandidate() }
        }
    }

    /// The reason why the host lookup found no address.
    var failureReason: String { failure ?? (exists ? "the name has no address" : "no such name") }
}
