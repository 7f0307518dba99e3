import HTTP
import Posix

/// A request that stands for all those that match the same routes.
package struct SampleRequest: Hashable, Sendable {
    package enum Field: Hashable, Sendable {
        /// The name is in lowercase.
        case header(String)
        case parameter(String)
        case cookie(String)
    }

    /// Samples carry their headers under other names, because the gateway replaces or removes some, unless they come
    /// through a trusted proxy. A check must assume that a client can meet any condition.
    fileprivate static let headerPrefix: String = "sample-"

    package var method: String = "GET"
    package var host: String = HostPattern.any.sample
    package var path: String = "/"
    package var fields: [Field: String] = [:]
    package var client: IPAddress = .stranger

    package init() {}

    package var url: String {
        var parameters: [String] = []
        for case (.parameter(let name), let value) in fields {
            parameters.append("\(PercentEncoding.encode(name))=\(PercentEncoding.encode(value))")
        }
        return "http://\(host)\(path)" + (parameters.isEmpty ? "" : "?" + parameters.joined(separator: "&"))
    }

    package var headerLines: [String] {
        fields.compactMap { field, value in
            switch field {
            case .header(let name): "\(Self.headerPrefix)\(name): \(value)"
            case .cookie(let name): "Cookie: \(name)=\(value)"
            case .parameter: nil
            }
        }
    }
}

extension HostPattern {
    /// A host that the pattern matches.
    package var sample: String {
        switch self {
        case .exact(let name): name
        case .wildcard(let suffix): "host.\(suffix)"
        case .any: "host.invalid"
        }
    }
}

extension RouteMatchConditions {
    /// The conditions by which a router must judge a `SampleRequest`. They have the same rank.
    var forSamples: RouteMatchConditions {
        var result: RouteMatchConditions = self
        result.headers = headers.map { condition in
            let prefix: String = condition.testsHost ? "" : SampleRequest.headerPrefix
            return Condition(name: prefix + condition.name, test: condition.test.forSamples)
        }
        result.query = query.map { Condition(name: $0.name, test: $0.test.forSamples) }
        result.cookies = cookies.map { Condition(name: $0.name, test: $0.test.forSamples) }
        return result
    }
}

extension RouteMatchConditions.ValueTest {
    /// A secret's value is unknown here, so its name stands for it.
    var forSamples: RouteMatchConditions.ValueTest {
        guard case .secret(let text) = self else { return self }
        return .equal(text.value ?? text.description)
    }
}
