import Posix

/// One look-up of a name, from the first question to the last answer: pure, so whoever has it asks the questions.
package struct NameLookup: Equatable, Sendable {
    /// What came of a question.
    package enum Result: Sendable {
        case found(DNSAnswer)
        case nothing(nameExists: Bool)
        /// No name server gave an answer, for this reason.
        case failed(String)
    }

    package enum Outcome: Sendable {
        /// At least one endpoint; good for so many seconds.
        case found([DNSEndpoint], seconds: UInt32, Extent)
        /// Says why there is none.
        case failed(String)
    }

    package enum Extent: Sendable {
        /// Some questions had no answer.
        case partial
        case whole
        /// Of this machine's own file: nobody has more.
        case certain
    }

    /// Targets of a service that are looked at.
    private static let targetLimit = 256

    private let name: DNSName
    private let hosts: HostsFile
    /// Where the service may be: these are asked one after the other.
    private var serviceNames: [String]
    /// The question for the service's records has no answer yet.
    private var seeksService = false
    private var services: [DNSService] = []
    private var searches: [HostSearch] = []
    private var seconds = UInt32.max
    private var failure: String?
    /// To be asked now. Whoever asks takes them out.
    private(set) var questions: [DNSQuestion] = []

    init(_ name: DNSName, search: [String], hosts: HostsFile) {
        self.name = name
        self.hosts = hosts
        serviceNames = []
        switch name {
        case .host(let host):
            searches = [HostSearch(host, among: Self.candidates(host, dots: 0, search), known: hosts[host])]
            questions = searches.compactMap(\.question)
        case .service(let service):
            serviceNames = Self.candidates(service, dots: 2, search)
            askForService()
        }
    }

    /// A name with a dot is whole. One without is tried as it stands first: that is how containers know each other.
    private static func candidates(_ name: String, dots: Int, _ search: [String]) -> [String] {
        let isWhole = name.utf8.count { $0 == UInt8(ascii: ".") } > dots
        return [name] + (isWhole ? [] : search.map { "\(name).\($0)" })
    }

    mutating func takeQuestions() -> [DNSQuestion] {
        defer { questions = [] }
        return questions
    }

    /// Takes in what came of a question that was taken.
    mutating func take(_ result: Result, of question: DNSQuestion) {
        if question.kind == .service { return takeServices(result) }
        for index in searches.indices where searches[index].question == question {
            searches[index].take(result)
            if let next = searches[index].question, !questions.contains(next) { questions.append(next) }
        }
    }

    private mutating func askForService() {
        while !serviceNames.isEmpty, !seeksService {
            guard let question = DNSQuestion(serviceNames.removeFirst(), .service) else { continue }
            seeksService = true
            questions.append(question)
        }
    }

    private mutating func takeServices(_ result: Result) {
        seeksService = false
        switch result {
        case .failed(let reason):
            failure = failure ?? reason
            askForService()
        case .nothing: askForService()
        case .found(let answer):
            serviceNames = []
            failure = nil
            seconds = answer.seconds
            services = answer.services.sorted { ($0.priority, $0.target, $0.port) < ($1.priority, $1.target, $1.port) }
            for target in Set(services.map(\.target)).sorted().prefix(Self.targetLimit) {
                let known = hosts[target] + (answer.targets[target] ?? [])
                searches.append(HostSearch(target, among: [target], known: known))
            }
            questions += searches.compactMap(\.question)
        }
    }

    /// Nil while questions are open.
    var outcome: Outcome? {
        guard !seeksService, searches.allSatisfy({ $0.question == nil }) else { return nil }
        switch name {
        case .host: return hostOutcome
        case .service: return services.isEmpty ? .failed(failure ?? "no such service") : serviceOutcome
        }
    }

    private var hostOutcome: Outcome {
        let search = searches[0]
        if search.addresses.isEmpty { return .failed(search.trouble) }
        return .found(
            search.addresses.map { DNSEndpoint(SocketAddress(ip: $0, port: 0)) }, seconds: search.seconds,
            search.isKnown ? .certain : .whole)
    }

    private var serviceOutcome: Outcome {
        let first = services[0].priority
        let heaviest = Int(services.map(\.weight).max() ?? 0)
        let scale = max(heaviest, BackendEdit.weights.upperBound)
        var endpoints: [DNSEndpoint] = []
        var seen: Set<SocketAddress> = []
        for service in services where endpoints.count < DNSEndpoint.Limit.endpoints {
            let weight = max(1, Int(service.weight) * BackendEdit.weights.upperBound / scale)
            for ip in searches.first(where: { $0.name == service.target })?.addresses ?? [] {
                let address = SocketAddress(ip: ip, port: service.port)
                guard seen.insert(address).inserted else { continue }
                endpoints.append(DNSEndpoint(address, weight: weight, isBackup: service.priority > first))
            }
        }
        guard !endpoints.isEmpty else { return .failed("\(searches[0].name): \(searches[0].trouble)") }
        return .found(
            endpoints, seconds: searches.reduce(seconds) { min($0, $1.seconds) },
            searches.contains { $0.failure != nil } ? .partial : .whole)
    }
}

/// The addresses of one host: those of IPv4, or else those of IPv6. One machine that has both would otherwise be two backends.
private struct HostSearch: Equatable, Sendable {
    let name: String
    /// Open until there is an answer.
    private(set) var question: DNSQuestion?
    private(set) var addresses: [IPAddress] = []
    private(set) var seconds = UInt32.max
    private(set) var failure: String?
    /// Nobody had to be asked.
    private(set) var isKnown = false
    private var exists = false
    private var candidates: [String]

    init(_ name: String, among candidates: [String], known: [IPAddress]) {
        self.name = name
        self.candidates = candidates
        addresses = Self.ofOneFamily(known)
        isKnown = !addresses.isEmpty
        if !isKnown { askNext() }
    }

    private static func ofOneFamily(_ all: [IPAddress]) -> [IPAddress] {
        let short = all.filter(\.isIPv4)
        return short.isEmpty ? all : short
    }

    private mutating func askNext() {
        question = nil
        while question == nil, !candidates.isEmpty { question = DNSQuestion(candidates.removeFirst(), .ipv4) }
    }

    mutating func take(_ result: NameLookup.Result) {
        guard let asked = question else { return }
        switch result {
        case .found(let answer):
            (addresses, seconds, question, failure) = (answer.addresses, answer.seconds, nil, nil)
        case .failed(let reason):
            failure = failure ?? reason
            askNext()
        case .nothing(let nameExists):
            exists = exists || nameExists
            if asked.kind == .ipv4 { question = DNSQuestion(asked.name, .ipv6) } else { askNext() }
        }
    }

    /// Why there is no address.
    var trouble: String { failure ?? (exists ? "the name has no address" : "no such name") }
}
