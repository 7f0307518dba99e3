import HTTP
import Model
import Posix

/// The fields that routes compare with secrets. In tests a secret's value is its reference, so any other value in such a
/// field might be the real one, with which the gateway would choose another route.
struct SecretConditions {
    private enum Kind: String, CaseIterable {
        case header, cookie
        case parameter = "query parameter"

        func conditions(of route: Route) -> [RouteMatchConditions.Condition] {
            switch self {
            case .header: route.match.headers
            case .cookie: route.match.cookies
            case .parameter: route.match.query
            }
        }
    }

    private struct Field: Hashable {
        let kind: Kind
        let name: String

        init(_ kind: Kind, _ name: String) {
            (self.kind, self.name) = (kind, kind == .header ? name.lowercased() : name)
        }
    }

    private struct Use {
        let route: Route
        let text: SecretText
    }

    private var uses: [Field: [Use]] = [:]

    init(_ routes: [Route]) {
        for route in routes {
            for kind in Kind.allCases {
                for condition in kind.conditions(of: route) {
                    guard case .secret(let text) = condition.test else { continue }
                    uses[Field(kind, condition.name), default: []].append(Use(route: route, text: text))
                }
            }
        }
    }

    var isEmpty: Bool { uses.isEmpty }

    /// Returns advice if the request has a value that might be a secret. All routes of its host count, because the
    /// gateway also tries the paths as which a backend could read the request's.
    func doubt(about request: SyntheticRequest, on chosen: Route?) -> String? {
        let host: HostPattern = .exact(withoutTrailingDot(Self.text(request.host)).lowercased())
        return uses.compactMap { field, uses -> String? in
            // A value that the chosen route spells out is not secret.
            let plain: [RouteMatchConditions.ValueTest] = (chosen.map(field.kind.conditions) ?? [])
                .filter { Field(field.kind, $0.name) == field }.map(\.test)
            let isUnknown: Bool = Self.values(of: field, in: request).contains { value in
                !value.contains(SecretText.referencePrefix) && !plain.contains(.equal(value))
            }
            guard isUnknown, let use = uses.first(where: { $0.route.hosts.contains { $0.includes(host) } }) else {
                return nil
            }
            return "the route \(use.route.label) compares the \(field.kind.rawValue) \(field.name) with a secret, "
                + "whose value tests do not know; send \"\(use.text.value ?? use.text.description)\" for the right "
                + "value, or \"\(SecretText.reference(to: "wrong"))\" for another"
        }.min()
    }

    private static func values(of field: Field, in request: SyntheticRequest) -> [String] {
        let (head, source): (RequestHead, UnsafeRawBufferPointer) = (request.head, request.bytes)
        var values: [String] = []
        func collect(_ value: some Sequence<UInt8>) -> Bool {
            values.append(text(value))
            return false
        }
        Array(field.name.utf8).withUnsafeBytes { name in
            switch field.kind {
            case .header:
                for index in 0..<head.fieldCount
                where source.bytes(in: request.fields[index].name).isEqualIgnoringCase(to: name) {
                    _ = collect(source.bytes(in: request.fields[index].value))
                }
            case .cookie: _ = head.cookie(name, in: source, request.fields) { collect($0) }
            case .parameter: _ = DecodedQueryComponent.value(of: name, in: source.bytes(in: head.query)) { collect($0) }
            }
        }
        return values
    }

    private static func text(_ bytes: some Sequence<UInt8>) -> String { String(decoding: Array(bytes), as: UTF8.self) }
}
