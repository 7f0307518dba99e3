/// Validates the presence and order of the fields in an HTTP/2 head or trailer section (RFC 9113 section 8).
public struct HTTP2HeadValidator {
    public enum MessageSection {
        case request, response, trailer
    }

    public enum FieldVerdict {
        case forward
        /// The field is harmless but meaningless in this message, such as Content-Length in a trailer section, so it is
        /// dropped.
        case ignore
        case malformed
    }

    private struct SeenFields: OptionSet {
        let rawValue: UInt16
        static let regular = SeenFields(rawValue: 1 << 12)
        static let connect = SeenFields(rawValue: 1 << 13)
        static let options = SeenFields(rawValue: 1 << 14)
        static let asterisk = SeenFields(rawValue: 1 << 15)

        init(rawValue: UInt16) { self.rawValue = rawValue }
        init(_ role: HTTP2Field.FieldRole) { rawValue = 1 << UInt16(role.rawValue) }
    }

    public let section: MessageSection
    private var seen: SeenFields = []
    /// The status code of a response, or 0 until `:status` has been seen.
    private(set) var status: UInt16 = 0
    private(set) var contentLength: UInt64?

    public init(_ section: MessageSection) { self.section = section }

    @inline(__always)
    public mutating func check(_ field: HTTP2Field) -> FieldVerdict {
        guard field.isValid else { return .malformed }
        if field.role == .regular || field.role == .priority {
            seen.insert(.regular)
            return .forward
        }
        return field.role.isPseudo ? checkPseudo(field) : checkRegular(field)
    }

    private mutating func checkPseudo(_ field: HTTP2Field) -> FieldVerdict {
        let isMisplaced =
            section == .trailer || seen.contains(.regular) || !seen.isDisjoint(with: SeenFields(field.role))
        guard !isMisplaced, (field.role == .status) == (section == .response), !field.value.isEmpty else {
            return .malformed
        }
        seen.insert(SeenFields(field.role))
        switch field.role {
        case .status: return parseStatus(field.value) ? .forward : .malformed
        case .method:
            if field.value.equalsExactly("CONNECT") { seen.insert(.connect) }
            if field.value.equalsExactly("OPTIONS") { seen.insert(.options) }
            return field.value.allSatisfy { ASCIICharacterSet.token.contains($0) } ? .forward : .malformed
        case .path:
            if field.value.equalsExactly("*") { seen.insert(.asterisk) }
            return Self.hasNoWhitespace(field.value) ? .forward : .malformed
        case .authority, .scheme, .protocol: return Self.hasNoWhitespace(field.value) ? .forward : .malformed
        case .unknownPseudo, .regular, .host, .contentLength, .te, .priority, .connectionSpecific: return .malformed
        }
    }

    private static func hasNoWhitespace(_ value: UnsafeRawBufferPointer) -> Bool { value.allSatisfy { $0 > .space } }

    private mutating func parseStatus(_ value: UnsafeRawBufferPointer) -> Bool {
        guard value.count == 3, value.allSatisfy({ $0 &- 0x30 < 10 }) else { return false }
        status = value.reduce(0) { $0 * 10 + UInt16($1 - 0x30) }
        // HTTP/2 does not support 101 Switching Protocols.
        return status >= 100 && status != 101
    }

    private mutating func checkRegular(_ field: HTTP2Field) -> FieldVerdict {
        seen.insert(.regular)
        switch field.role {
        case .host:
            guard section == .request else { return .forward }
            let isValid =
                seen.isDisjoint(with: SeenFields(.host)) && !field.value.isEmpty && Self.hasNoWhitespace(field.value)
            seen.insert(SeenFields(.host))
            return isValid ? .forward : .malformed
        case .contentLength:
            if section == .trailer { return .ignore }
            guard contentLength == nil, let declared = Self.parseLength(field.value),
                status >= 200 || section == .request
            else {
                return .malformed
            }
            if status == 204 { return declared == 0 ? .ignore : .malformed }
            contentLength = declared
            return .forward
        case .te: return field.value.isEqualIgnoringCase(to: Self.trailers) ? .forward : .malformed
        case .connectionSpecific, .regular, .priority, .authority, .method, .path, .scheme, .protocol, .status,
            .unknownPseudo:
            return .malformed
        }
    }

    private static var trailers: UnsafeRawBufferPointer {
        let text: StaticString = "trailers"
        return UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
    }

    private static func parseLength(_ value: UnsafeRawBufferPointer) -> UInt64? {
        guard 1...18 ~= value.count, value.allSatisfy({ $0 &- 0x30 < 10 }) else { return nil }
        return value.reduce(0) { $0 * 10 + UInt64($1 - 0x30) }
    }

    /// Returns whether the head has all the pseudo-header fields that it requires, and may end or continue the stream
    /// as it does.
    ///
    /// - Parameter endsStream: True if the HEADERS frame had END_STREAM set.
    public func isComplete(endsStream: Bool) -> Bool {
        switch section {
        case .trailer: return endsStream
        case .response: return status >= 200 || status > 0 && !endsStream
        case .request: break
        }
        let hasTarget = seen.contains(SeenFields(.path)) && seen.contains(SeenFields(.scheme))
        if seen.contains(.connect), !seen.contains(SeenFields(.protocol)) {
            return seen.contains(SeenFields(.authority))
                && seen.isDisjoint(with: [SeenFields(.path), SeenFields(.scheme)])
        }
        guard hasTarget, seen.contains(SeenFields(.method)), !seen.contains(.asterisk) || seen.contains(.options) else {
            return false
        }
        if seen.contains(SeenFields(.protocol)) {
            return seen.contains(.connect) && seen.contains(SeenFields(.authority))
        }
        return !seen.isDisjoint(with: [SeenFields(.authority), SeenFields(.host)])
    }

    /// Returns the required total length of the DATA payloads, or nil if it is unknown. A response that cannot have a
    /// body requires 0, whatever its Content-Length says.
    public func bodyLength(forHeadRequest isHead: Bool) -> UInt64? {
        switch section {
        case .request: seen.contains(.connect) ? nil : contentLength
        case .response: isHead || status == 204 || status == 304 ? 0 : contentLength
        case .trailer: nil
        }
    }
}
