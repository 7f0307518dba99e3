import HTTP
import Model
import Posix

/// The objects of one kind that belong to some Services of one namespace.
package struct KubernetesQuery: Hashable, Sendable {
    package var resource: KubernetesResource
    package var namespace: String
    package var services: Set<String>

    package init(_ resource: KubernetesResource, namespace: String, services: Set<String>) {
        self.resource = resource
        self.namespace = namespace
        self.services = services
    }
}

package enum KubernetesRequestFailure: Error, Equatable, Sendable {
    /// The API no longer has the version at which a watch or list was to continue. This is routine.
    case expired
    /// The API asks for the same request again later.
    case busy(status: Int, retryAfter: Nanoseconds?)
    case failed(String)

    package init(_ response: HTTPClientResponse) {
        let delay: Nanoseconds? = response.retryAfter(at: .now(), atMost: .seconds(60))
        let status: Int = Int(response.status)
        let isBusy: Bool = status == 429 || status >= 500 && delay != nil
        self = isBusy ? .busy(status: status, retryAfter: delay) : Self(status: status, JSONValue(response.body))
    }

    /// - Parameter body: The API's `Status` object, if it has sent one.
    init(status: Int, _ body: JSONValue?) {
        let message = body?["message"]?.string.map { ": " + printable($0.truncated(toBytes: 220)) } ?? ""
        self =
            switch status {
            case 410: .expired
            case 401: .failed("status 401: it does not accept the token or certificate; replace it")
            case 403: .failed("status 403\(message); bind gwnode's role in that namespace")
            case _: .failed("status \(status)\(message)")
            }
    }
}

/// Keeps a copy of the objects of a query current: it lists them, watches from the list's version, and lists again after
/// a failure and every few minutes. This is a pure state machine, whose driver sends `target` and passes the response's
/// body in.
package struct KubernetesListWatch: Sendable {
    /// The time after which the API ends a watch. A connection that stays silent for longer is dead.
    package static let watchSeconds: UInt64 = 30

    private enum Limit {
        static let objectsPerPage = 50
        static let pageBytes = 32 << 20
        static let eventBytes = 8 << 20
        static let objects = 10_000
        static let tokenBytes = 4096
        /// Proxies in front of the API commonly refuse request lines of more than 8 KiB.
        static let selectorBytes = 4096
        /// After a restore of etcd, the API accepts a watch from a version that it has not reached, and leaves out the
        /// changes until then. Only a new list reveals them.
        static let watchesPerList = 10
    }

    private enum Phase {
        case listing(continuation: String?)
        case watching(version: String)
    }

    private let query: KubernetesQuery
    private var phase = Phase.listing(continuation: nil)
    private var input: [UInt8] = []
    private var finishedWatches = 0
    /// The objects by name. During a list, these are only the pages so far.
    private var objectsByName: [String: KubernetesObject] = [:]

    package init(_ query: KubernetesQuery) { self.query = query }

    package var isWatching: Bool { if case .watching = phase { true } else { false } }

    /// The objects by Service in a stable order, or nil until a list is complete.
    package var objects: [String: [KubernetesObject]]? {
        isWatching ? Dictionary(grouping: objectsByName.sorted { $0.key < $1.key }.map(\.value), by: \.service) : nil
    }

    /// The path and query of the next request.
    package var target: String {
        let collection =
            switch query.resource {
            case .services: "/api/v1/namespaces/\(query.namespace)/services?"
            case .endpointSlices:
                "/apis/discovery.k8s.io/v1/namespaces/\(query.namespace)/endpointslices"
                    + "?labelSelector=\(labelSelector)&"
            }
        switch phase {
        case .listing(let continuation):
            let rest = continuation.map { "&continue=\(PercentEncoding.encode($0))" } ?? ""
            return "\(collection)limit=\(Limit.objectsPerPage)\(rest)"
        case .watching(let version):
            return "\(collection)watch=true&allowWatchBookmarks=true&timeoutSeconds=\(Self.watchSeconds)"
                + "&resourceVersion=\(PercentEncoding.encode(version))"
        }
    }

    /// Selects the EndpointSlices of the query's Services or, if those are too many to name, of all Services.
    private var labelSelector: String {
        let label = "kubernetes.io/service-name"
        let selector = PercentEncoding.encode("\(label) in (\(query.services.sorted().joined(separator: ",")))")
        return selector.utf8.count <= Limit.selectorBytes ? selector : PercentEncoding.encode(label)
    }

    /// Takes the next bytes of the body of a 200 response. Returns true if `objects` has changed.
    package mutating func receive(_ bytes: ArraySlice<UInt8>) throws(KubernetesRequestFailure) -> Bool {
        var (rest, hasChanged) = (bytes, false)
        while isWatching, let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
            let line = input + rest[..<end]
            (input, rest) = ([], rest[(end + 1)...])
            if !line.isEmpty, try apply(event: JSONValue(line)) { hasChanged = true }
        }
        input += rest
        guard input.count <= (isWatching ? Limit.eventBytes : Limit.pageBytes) else {
            throw .failed("its response is too large")
        }
        return hasChanged
    }

    /// Ends a complete 200 response. Returns true if it has completed a list.
    package mutating func finishResponse() throws(KubernetesRequestFailure) -> Bool {
        defer { input = [] }
        if isWatching {
            finishedWatches += 1
            if finishedWatches == Limit.watchesPerList { reset() }
            return false
        }
        // Whatever else answers with a 200, such as a proxy's login page, must not count as an empty list.
        guard let page = JSONValue(input), page["kind"]?.string == "\(query.resource.rawValue)List",
            let items = page["items"], let version = Self.token("resourceVersion", of: page)
        else { throw .failed("its response is not a list of \(query.resource.rawValue)s") }
        for item in items.elements { _ = try store(item, isDeleted: false) }
        phase = Self.token("continue", of: page).map { .listing(continuation: $0) } ?? .watching(version: version)
        return isWatching
    }

    /// Starts over with a list. Call this after every failure other than `busy`.
    package mutating func reset() { self = KubernetesListWatch(query) }

    private mutating func apply(event: JSONValue?) throws(KubernetesRequestFailure) -> Bool {
        let (type, object) = (event?["type"]?.string, event?["object"] ?? .null)
        if type == "ERROR", case .number(let code) = object["code"], let status = Int(code) {
            throw KubernetesRequestFailure(status: status, object)
        }
        guard ["ADDED", "MODIFIED", "DELETED", "BOOKMARK"].contains(type),
            let version = Self.token("resourceVersion", of: object)
        else { throw .failed("its watch sent something that is not an event") }
        phase = .watching(version: version)
        return type == "BOOKMARK" ? false : try store(object, isDeleted: type == "DELETED")
    }

    private mutating func store(_ json: JSONValue, isDeleted: Bool) throws(KubernetesRequestFailure) -> Bool {
        guard let name = Self.token("name", of: json) else { throw .failed("it sent an object without a name") }
        let parsed = isDeleted ? nil : KubernetesObject(json, of: query.resource)
        let object = parsed.flatMap { query.services.contains($0.service) ? $0 : nil }
        if objectsByName[name] == object { return false }
        objectsByName[name] = object
        guard objectsByName.count <= Limit.objects else {
            throw .failed("the namespace \(query.namespace) has more than \(Limit.objects) \(query.resource.rawValue)s")
        }
        return true
    }

    private static func token(_ key: String, of object: JSONValue) -> String? {
        object["metadata"]?[key]?.string.flatMap { 1...Limit.tokenBytes ~= $0.utf8.count ? $0 : nil }
    }
}
