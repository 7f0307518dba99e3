import HTTP
import Model

/// A route's `responseHeaders`, compiled for each range of statuses and each origin of a response.
struct ResponseHeaderEdits {
    struct Settings: Equatable {
        fileprivate let edits: HeaderEdits
        fileprivate let cors: CORSPolicy?
        /// Whether the route has a fixed response, whose headers the operator chose for its status.
        fileprivate let isFixedResponse: Bool

        init(_ route: Route) {
            (edits, cors) = (route.behavior.responseHeaders, route.behavior.cors)
            isFixedResponse = if case .respond = route.action { true } else { false }
        }
    }

    enum Origin {
        /// The response is what the route serves, such as that of a backend.
        case content
        /// The gateway generated the response in place of the route's content, such as an error or a redirect.
        case gateway
    }

    /// The fields that the gateway adds by itself unless the route sets or removes them.
    struct GatewayFields: OptionSet {
        let rawValue: UInt8

        static let via = GatewayFields(rawValue: 1 << 0)
        static let cacheStatus = GatewayFields(rawValue: 1 << 1)
        static let strictTransport = GatewayFields(rawValue: 1 << 2)
        static let contentType = GatewayFields(rawValue: 1 << 3)
        static let retryAfter = GatewayFields(rawValue: 1 << 4)

        fileprivate static let byName: [String: GatewayFields] = [
            "via": .via, "cache-status": .cacheStatus, "strict-transport-security": .strictTransport,
            "content-type": .contentType, "retry-after": .retryAfter,
        ]
    }

    struct Variant {
        let edits: CompiledHeaderEdits
        let replacedFields: GatewayFields
        /// The escaping that a local response's body needs because these edits change its type, or nil if they do not.
        let bodyEscaping: EscapingContext?

        fileprivate init(_ edits: HeaderEdits, in arena: MemoryArena) {
            self.edits = CompiledHeaderEdits(edits, in: arena)
            let names = edits.remove + edits.set.map(\.name)
            replacedFields = GatewayFields(names.compactMap { GatewayFields.byName[$0.lowercased()] })
            // Browsers may take a body for HTML if it has no type, or one that the request chose.
            let type = edits.lines.last { $0.name.lowercased() == "content-type" }?.value
            if let type, type == Template(type.texts.joined()) {
                bodyEscaping = EscapingContext(contentType: type.texts.joined())
            } else {
                bodyEscaping = edits.editedNames.contains("content-type") ? .html : nil
            }
        }
    }

    private struct Case {
        var statuses: ClosedRange<UInt16>
        var content: UnsafePointer<Variant>
        var gateway: UnsafePointer<Variant>
    }

    /// The first case that covers a status applies, and the last two cover all statuses.
    private let cases: UnsafeBufferPointer<Case>

    init(_ settings: Settings, in arena: MemoryArena) {
        let (successes, errors) = (0...399, 400...Int(UInt16.max))
        let rules = settings.edits.byStatus + [StatusHeaderEdits(statuses: 0...errors.upperBound, edits: .none)]
        func variant(_ general: HeaderEdits, _ rule: StatusHeaderEdits) -> UnsafePointer<Variant> {
            let edits = general.overridden(by: rule.edits)
            return arena.copy(Variant(edits.omitting { settings.cors?.isSoleSource(of: $0.name) == true }, in: arena))
        }
        cases = arena.copy(
            rules.flatMap { rule in
                [successes, errors].filter { $0.overlaps(rule.statuses) }.map { half in
                    // A lifetime that is meant for the route's content would make browsers keep an error as long.
                    let general = settings.edits.omitting { half == errors && $0.grantsLifetime }
                    let statuses = rule.statuses.clamped(to: half)
                    return Case(
                        statuses: UInt16(statuses.lowerBound)...UInt16(statuses.upperBound),
                        content: variant(settings.isFixedResponse ? settings.edits : general, rule),
                        gateway: variant(general.omitting(\.describesContent), rule))
                }
            })
    }

    var needsVariables: Bool { cases.contains { $0.content.pointee.edits.needsVariables } }

    /// Returns whether the lines for every status fit into `buffer`, with room to spare for those of other policies.
    func fit(_ variables: RequestVariables, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
        cases.allSatisfy { match in
            var output = HeadWriter(UnsafeMutableRawBufferPointer(rebasing: buffer.dropLast(4096)))
            match.content.pointee.edits.write(variables, to: &output)
            return output.count != nil
        }
    }

    func variant(for status: UInt16, from origin: Origin) -> UnsafePointer<Variant> {
        var match = cases.baseAddress!
        while !match.pointee.statuses.contains(status) { match += 1 }
        switch origin {
        case .content: return match.pointee.content
        case .gateway: return match.pointee.gateway
        }
    }
}
