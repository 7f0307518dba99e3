import HTTP
import Posix

/// Selects requests. One must meet all conditions that are set.
package struct RequestFilter: Equatable, Sendable {
    package static let parameterNames = ["status", "route", "upstream", "consumer", "client", "reason", "id"]
    package static let reasons: [String] = {
        let names =
            RequestFailureReason.allCases.map(\.name) + TunnelEndReason.allCases.filter { $0 != .closed }.map(\.name)
        return Set(names.map(\.description)).sorted()
    }()
    package static let maxValueBytes = 256

    package private(set) var statuses: [ClosedRange<UInt16>] = []
    /// The labels that the given route may have.
    package private(set) var routes: [[UInt8]] = []
    package private(set) var upstream: [UInt8]?
    package private(set) var consumer: [UInt8]?
    package private(set) var client: IPNetwork?
    package private(set) var reason: [UInt8]?
    /// The start of the request ID or the trace ID.
    package private(set) var id: [UInt8]?
    /// The prefixes of the route labels that the client of the admin API may see, or nil if it may see all requests.
    package private(set) var routePrefixes: [[UInt8]]?

    /// - Parameter parts: The parts to whose routes the filter is confined.
    package init(_ parameters: [String: String], parts: [String]? = nil) throws(RequestQueryError) {
        for name in Self.parameterNames {
            guard let value = parameters[name], !(1...Self.maxValueBytes ~= value.utf8.count) else { continue }
            throw RequestQueryError(name, "use 1 to \(Self.maxValueBytes) bytes")
        }
        for text in parameters["status"]?.split(separator: ",", omittingEmptySubsequences: false) ?? [] {
            statuses.append(try Self.statuses(text))
        }
        routes = parameters["route"].map(Self.labels)?.map { Array($0.utf8) } ?? []
        upstream = parameters["upstream"].map { Array($0.utf8) }
        consumer = parameters["consumer"].map { Array($0.utf8) }
        if let text = parameters["client"] { client = try Self.network(text) }
        if let text = parameters["reason"] { reason = try Self.reason(text) }
        id = parameters["id"].map { Array($0.utf8) }
        routePrefixes = parts?.map { Array(PartName.qualified("", in: $0).utf8) }
    }

    /// Returns whether any status in `range` can pass the filter.
    package func admits(_ range: ClosedRange<UInt16>) -> Bool {
        statuses.isEmpty || statuses.contains { $0.overlaps(range) }
    }

    private static func statuses(_ text: Substring) throws(RequestQueryError) -> ClosedRange<UInt16> {
        if text.utf8.count == 3 {
            if let status = UInt16(text), 100...999 ~= status { return status...status }
            if text.dropFirst().lowercased() == "xx", let digit = UInt16(text.prefix(1)), 1...5 ~= digit {
                return digit * 100...digit * 100 + 99
            }
        }
        throw RequestQueryError("status", "use codes or classes, such as 502 or 4xx,5xx")
    }

    /// The label of a route without a name is its host, a space and its path. Operators also write it as in a URL.
    private static func labels(_ text: String) -> [String] {
        guard let slash = text.firstIndex(of: "/") else { return [text] }
        return [text, "\(slash == text.startIndex ? "*" : text[..<slash]) \(text[slash...])"]
    }

    private static func network(_ text: String) throws(RequestQueryError) -> IPNetwork {
        guard let network = IPNetwork(parsing: text) else {
            throw RequestQueryError("client", "use an address or a network, such as 203.0.113.9 or 10.0.0.0/8")
        }
        return network
    }

    private static func reason(_ text: String) throws(RequestQueryError) -> [UInt8] {
        if reasons.contains(text) { return Array(text.utf8) }
        throw RequestQueryError("reason", "use one of \(reasons.joined(separator: ", "))")
    }
}

package struct RequestQueryError: Error, Equatable, Sendable {
    package var parameter: String
    package var hint: String

    init(_ parameter: String, _ hint: String) {
        self.parameter = parameter
        self.hint = hint
    }
}
