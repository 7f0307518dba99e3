import HTTP
import Model
import Posix

/// The properties of a request that route matching uses.
struct RouteMatchInput {
    let head: RequestHead
    let source: UnsafeRawBufferPointer
    /// The hash of the name of the listener that accepted the request.
    let listener: UInt64
    let client: IPAddress
    /// This may be nil unless `Router.readsHeaders` is true. All conditions share it, so a head is written at most once.
    let headers: UnsafeMutablePointer<BackendRequestHeaders>?
    /// The normalized request path, after the backend path transformations in `interpretation`, if any.
    var path: UnsafeRawBufferPointer
    /// False only if `path` has no uppercase letter.
    let mayHaveUppercase: Bool
    var interpretation: BackendPathInterpretation = []
    /// A preflight's `Access-Control-Request-Method`. If it is set, the preflight is matched as the actual request that
    /// will follow it.
    var preflightMethod: HeadByteRange?
    var ignoresClientAndListener: Bool = false
    /// Matching sets this if only some values of a repeated query parameter, header or cookie meet a condition. If it is
    /// nil, nobody asks, and the search ends at the first value.
    var hasMixedValues: UnsafeMutablePointer<Bool>?

    var method: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: source[(preflightMethod ?? head.methodName).range])
    }
}

/// The compiled conditions that a request must meet for a route, besides host and path: listener, client, method, path
/// regex, headers, query and cookies.
struct CompiledRouteConditions {
    /// The route settings from which conditions are compiled. Many routes have equal settings and share one compiled
    /// copy.
    struct Settings: Hashable {
        fileprivate let listeners: [String]
        fileprivate let match: RouteMatchConditions
        fileprivate let headerSources: [CompiledHeaderLookup.Source]
        fileprivate let isCaseSensitive: Bool
        fileprivate let hasCORS: Bool

        /// Returns nil if the route has no conditions.
        init?(_ route: Route, providers: [AuthProvider]) {
            if route.listeners.isEmpty, route.match == .all { return nil }
            (listeners, match) = (route.listeners, route.match)
            headerSources = route.match.headers.map { .init(of: $0.name, on: route.behavior, providers) }
            (isCaseSensitive, hasCORS) = (route.isCaseSensitive, route.behavior.cors != nil)
        }
    }

    private struct NamedMatcher {
        var name: UnsafeRawBufferPointer
        var matcher: ValueMatcher
    }

    private struct HeaderMatcher {
        var lookup: CompiledHeaderLookup
        var matcher: ValueMatcher
        /// Whether a preflight reveals nothing about this header, because browsers send it without announcing it.
        var isUnannounced: Bool

        func matches(_ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, mixedResult: Bool? = nil) -> Bool
        {
            guard let headers = request.headers else { preconditionFailure("a header condition needs the headers") }
            var test: RepeatedValueTest = RepeatedValueTest(matcher, request, mixedResult)
            lookup.forEachValue(in: &headers.pointee, fields) { _ = test.add($0) }
            return test.isMet
        }
    }

    /// `Cookie` and the CORS-safelisted request headers (Fetch Standard).
    private static let unannouncedHeaders: Set = [
        "cookie", "accept", "accept-language", "content-language", "content-type", "range",
    ]

    private let listeners: UnsafeBufferPointer<UInt64>
    private let methods: UnsafeBufferPointer<UnsafeRawBufferPointer>
    private let path: CompiledRegex?
    private let headers: UnsafeBufferPointer<HeaderMatcher>
    private let parameters: UnsafeBufferPointer<NamedMatcher>
    private let cookies: UnsafeBufferPointer<NamedMatcher>
    private let clients: UnsafeBufferPointer<IPNetwork>
    private let isCaseSensitive: Bool
    private let hasCORS: Bool

    var testsPath: Bool { path != nil }

    init(_ settings: Settings, in arena: MemoryArena) {
        let match = settings.match
        func compile(_ conditions: [RouteMatchConditions.Condition]) -> UnsafeBufferPointer<NamedMatcher> {
            arena.copy(
                conditions.map { NamedMatcher(name: arena.copy($0.name), matcher: ValueMatcher($0.test, in: arena)) })
        }
        listeners = arena.copy(settings.listeners.map { StableHash.hash($0) })
        // A route that accepts GET also accepts HEAD (RFC 9110 section 9.3.2).
        methods = arena.copy((match.methods + (match.methods.contains("GET") ? ["HEAD"] : [])).map { arena.copy($0) })
        path = match.path.map { CompiledRegex(source: $0, in: arena) }
        headers = arena.copy(
            zip(match.headers, settings.headerSources).map { condition, source in
                HeaderMatcher(
                    lookup: CompiledHeaderLookup(name: arena.copy(condition.name), source: source),
                    matcher: ValueMatcher(condition.test, in: arena),
                    isUnannounced: Self.unannouncedHeaders.contains(condition.name.lowercased()))
            })
        parameters = compile(match.query)
        cookies = compile(match.cookies)
        clients = arena.copy(match.clients)
        (isCaseSensitive, hasCORS) = (settings.isCaseSensitive, settings.hasCORS)
    }

    /// - Parameter mixedResult: Whether a condition holds that only some values meet, or nil if the first value decides.
    func matches(for request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, mixedResult: Bool?) -> Bool {
        guard listeners.isEmpty || listeners.contains(request.listener) || request.ignoresClientAndListener,
            clients.isEmpty || clients.contains(where: { $0.contains(request.client) })
                || request.ignoresClientAndListener,
            path?.matches(request.path, ignoringCase: !isCaseSensitive || request.interpretation.contains(.pathCase))
                ?? true
        else { return false }
        let (head, source, method) = (request.head, request.source, request.method)
        let ignoresCase = request.interpretation.contains(.methodCase)
        guard
            methods.isEmpty
                || methods.contains(where: {
                    ignoresCase ? $0.isEqualIgnoringCase(to: method) : $0.equalsExactly(method)
                })
        else { return false }
        let query = UnsafeRawBufferPointer(rebasing: source[head.query.range])
        for parameter in parameters {
            var test: RepeatedValueTest = RepeatedValueTest(parameter.matcher, request, mixedResult)
            _ = DecodedQueryComponent.value(of: parameter.name, in: query) { test.add($0) }
            if !test.isMet { return false }
        }
        if request.preflightMethod != nil { return mayMatchAfterPreflight(request, fields) }
        for header in headers where !header.matches(request, fields, mixedResult: mixedResult) { return false }
        for cookie in cookies {
            var test: RepeatedValueTest = RepeatedValueTest(cookie.matcher, request, mixedResult)
            _ = head.cookie(cookie.name, in: source, fields) { test.add($0) }
            if !test.isMet { return false }
        }
        return true
    }

    /// Returns whether the request that a preflight announces may have the right headers and cookies. What the
    /// preflight cannot tell is assumed to match only on a route with `cors`, where no backend is involved.
    private func mayMatchAfterPreflight(_ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable) -> Bool {
        for header in headers {
            let isMatch =
                isListedInPreflight(header.lookup.name, request, fields)
                ? !header.matcher.requiresAbsence
                : header.isUnannounced ? hasCORS : header.matches(request, fields)
            guard isMatch else { return false }
        }
        return cookies.isEmpty || hasCORS
    }

    /// Whether `Access-Control-Request-Headers` lists `name`. A preflight gives the names of the actual request's
    /// headers, but not their values.
    private func isListedInPreflight(
        _ name: UnsafeRawBufferPointer, _ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable
    ) -> Bool {
        guard let list = CORSRequestFields.preflightHeaders(request.head, of: request.source, fields) else {
            return false
        }
        var position = list.start
        while let element = CommaSeparatedList.next(request.source.bytes, at: &position, to: list.end) {
            if element.count == name.count, request.source.equalsIgnoringCase(element, name) { return true }
        }
        return false
    }
}

/// Applies a `ValueMatcher` to each value that a request has for one name.
private struct RepeatedValueTest {
    private let matcher: ValueMatcher
    private let hasMixedValues: UnsafeMutablePointer<Bool>?
    private let mixedResult: Bool?
    private var firstResult: Bool?
    private(set) var isMet: Bool

    @inline(__always)
    init(_ matcher: ValueMatcher, _ request: RouteMatchInput, _ mixedResult: Bool?) {
        self.matcher = matcher
        self.mixedResult = mixedResult
        hasMixedValues = request.hasMixedValues
        isMet = matcher.requiresAbsence
    }

    /// Tests the next value, and returns whether further ones make no difference.
    @inline(__always)
    mutating func add(_ value: some Sequence<UInt8>) -> Bool {
        let result: Bool = matcher.matches(for: value)
        guard let firstResult else {
            (self.firstResult, isMet) = (result, result)
            return hasMixedValues == nil
        }
        if result == firstResult { return false }
        hasMixedValues?.pointee = true
        isMet = mixedResult ?? firstResult
        return true
    }
}

/// A compiled test on the value of a header, query parameter or cookie.
private enum ValueMatcher {
    case present, absent
    case equal(UnsafeRawBufferPointer)
    /// The text is nil if the secret is unavailable.
    case secret(UnsafeRawBufferPointer?)
    case prefix(UnsafeRawBufferPointer)
    case regex(CompiledRegex)

    init(_ test: RouteMatchConditions.ValueTest, in arena: MemoryArena) {
        switch test {
        case .present: self = .present
        case .absent: self = .absent
        case .equal(let text): self = .equal(arena.copy(text))
        case .secret(let text): self = .secret(text.value.map { arena.copy($0) })
        case .prefix(let text): self = .prefix(arena.copy(text))
        case .regex(let settings): self = .regex(CompiledRegex(source: settings, in: arena))
        }
    }

    var requiresAbsence: Bool {
        switch self {
        case .absent: true
        case .present, .equal, .secret, .prefix, .regex: false
        }
    }

    @inline(__always)
    func matches(for value: some Sequence<UInt8>) -> Bool {
        switch self {
        case .present: true
        case .absent: false
        case .equal(let text): value.elementsEqual(text)
        case .secret(let text): text.map { Self.equalsInConstantTime(value, $0) } ?? false
        case .prefix(let text): value.starts(with: text)
        case .regex(let regex): regex.matches(value)
        }
    }

    /// The time does not reveal how much of the secret a guess has right.
    @inline(never)
    private static func equalsInConstantTime(_ value: some Sequence<UInt8>, _ secret: UnsafeRawBufferPointer) -> Bool {
        var (difference, count): (UInt8, Int) = (0, 0)
        for byte in value {
            difference |= byte ^ secret[count % secret.count]
            count += 1
        }
        return difference == 0 && count == secret.count
    }
}
