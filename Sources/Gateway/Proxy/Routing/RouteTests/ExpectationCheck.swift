import HTTP
import Model
import Posix

/// Compares the expectations of a case with the explanation of its request. What the configuration does not decide
/// meets no expectation.
struct ExpectationCheck {
    let testCase: RouteTestCase
    let explanation: Explanation
    let gateway: ExplainedGateway
    let routeLabels: Set<String>

    /// The headers that workers may add to a response without a rule of the route, and that no explanation has.
    private static let unpredictedResponseHeaders: Set<String> = [
        "cache-status", "connection", "content-encoding", "content-length", "content-type", "date", "ratelimit",
        "ratelimit-policy", "retry-after", "transfer-encoding", "www-authenticate",
    ]

    private var document: ExplanationDocument { explanation.document }

    /// Returns nil if the expectation is met.
    func failure(of expectation: RouteTestCase.Expectation) -> String? {
        switch expectation {
        case .route(let label): failure(ofRoute: label)
        case .status(let status): failure(ofStatus: status)
        case .upstreams(let names): failure(ofUpstreams: names)
        case .path(let path): failure(ofPath: path)
        case .requestHeader(let header): failure(ofRequestHeader: header)
        case .responseHeader(let header): failure(ofResponseHeader: header)
        }
    }

    /// Where the request ends.
    private var outcome: String {
        if let status = document.status { return "the gateway responds with \(status)" }
        if let upstream = document.upstream { return "the request goes to the upstream \(literal(upstream))" }
        return document.route == nil ? "the connection is refused" : "the gateway looks for a file"
    }

    private func failure(ofRoute label: String?) -> String? {
        let found: String = document.route.map { "the route is \(literal($0))" } ?? "\(outcome) without a route"
        guard let label else {
            // A listener's redirect has no route either, but says nothing about the routes behind it.
            let isUnrouted: Bool =
                document.status == Int(LocalResponse.noRoute.status)
                || document.status != nil && testCase.expectations.contains(.status(document.status))
            return document.route == nil && isUnrouted ? nil : "expected no route and 404, but \(found)"
        }
        if document.route == label { return nil }
        return
            "expected the route \(literal(label))\(routeLabels.contains(label) ? "" : ", which does not exist"), but \(found)"
    }

    private func failure(ofStatus status: Int?) -> String? {
        let passes: Bool = document.status == nil && (document.route != nil || document.upstream != nil)
        guard let status else { return passes ? nil : "expected the request to pass, but \(outcome)" }
        if document.status == status { return nil }
        let hint: String = passes && status < 300 ? "; for a request that passes, expect status: null" : ""
        return "expected \(status) from the gateway, but \(outcome)\(hint)"
    }

    private func failure(ofUpstreams names: [String]) -> String? {
        let chosen: [String] = document.upstream.map { [$0] } ?? []
        let possible: [String] = explanation.split?.upstreams ?? chosen
        let isPinned: Bool =
            switch explanation.split?.basis {
            case .cookie: true
            case .address: testCase.namesClient
            case .chance, nil: false
            }
        if Set(names) == Set(possible) || isPinned && names == chosen { return nil }
        let listed: [String] = names.map {
            literal($0) + (gateway.upstreams[$0] == nil ? ", which does not exist" : "")
        }
        let expected: String = names.isEmpty ? "no upstream" : "the upstream \(listed.joined(separator: " and "))"
        guard possible.count > 1, !isPinned || names.count > 1 else { return "expected \(expected), but \(outcome)" }
        let pin: String = explanation.split?.basis == .address ? "client" : "split's cookie"
        return
            "expected \(expected), but the route splits between \(possible.map(literal).joined(separator: " and ")); "
            + "list them all, or give the request's \(pin)"
    }

    private func failure(ofPath path: String) -> String? {
        let target: String? = document.head?.first?.split(separator: " ").dropFirst().first.map(String.init)
        if target == path { return nil }
        return "expected the backend to get \(literal(path)), but \(target.map { "it gets \(literal($0))" } ?? outcome)"
    }

    private func failure(ofRequestHeader header: RouteTestCase.Header) -> String? {
        let expected: String = "expected the backend to get \(text(header.name, header.values))"
        guard let head = document.head else { return "\(expected), but \(outcome)" }
        let found: [String] = values(of: header.name, in: Array(head.dropFirst()))
        if found.isEmpty, isGenerated(header.name) { return "\(expected), but only a running gateway decides that" }
        return found == header.values ? nil : "\(expected), but it gets \(text(header.name, found))"
    }

    private func failure(ofResponseHeader header: RouteTestCase.Header) -> String? {
        let expected: String = "expected the client to get \(text(header.name, header.values))"
        guard let response = explanation.response else { return "\(expected), but \(outcome)" }
        let found: [String] = values(of: header.name, in: response.lines())
        guard found.isEmpty else {
            return found == header.values ? nil : "\(expected), but it gets \(text(header.name, found))"
        }
        if isUnpredicted(header.name) { return "\(expected), but only a running gateway decides that" }
        if response.passesFromBackend(header.name) {
            return "\(expected), but the route neither sets nor removes that header, so the backend decides"
        }
        return header.values.isEmpty ? nil : "\(expected), but it gets \(text(header.name, []))"
    }

    private func isGenerated(_ name: String) -> Bool {
        [gateway.configuration.tracing.requestIDField.lowercased(), "traceparent"].contains(name.lowercased())
    }

    private func isUnpredicted(_ name: String) -> Bool {
        let name: String = name.lowercased()
        return isGenerated(name) || Self.unpredictedResponseHeaders.contains(name)
            || name == "location" && document.status.map { 300..<400 ~= $0 } == true
            || name == "allow" && document.status == Int(FileRefusal.methodNotAllowed.status)
    }

    private func values(of name: String, in lines: [String]) -> [String] {
        let start: String = name.lowercased() + ":"
        return lines.filter { $0.lowercased().utf8.starts(with: start.utf8) }.map { line in
            String(decoding: line.utf8.dropFirst(start.utf8.count).drop { $0 == .space }, as: UTF8.self)
        }
    }

    private func text(_ name: String, _ values: [String]) -> String {
        values.isEmpty ? "no \(name)" : values.map { literal("\(name): \($0)") }.joined(separator: " and ")
    }

    /// Unlike `quoted`, this shortens nothing, because two values may differ only at their end.
    private func literal(_ text: String) -> String { "\"\(printable(text))\"" }
}
