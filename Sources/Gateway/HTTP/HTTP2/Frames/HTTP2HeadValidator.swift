/// Validates the presence and order of the fields in an HTTP/2 head or trailer section (RFC 9113 section 8).
package struct HTTP2HeadValidator {
    package enum MessageSection {
        case request, response, trailer
    }

    package enum FieldVerdict {
        case goesOn
        /// The field is harmless but meaningless here, so it is dropped.
        case isIdle
        case isMalformed
    }

    private struct SeenFields: OptionSet {
        let rawValue: UInt16
        static let ordinary = SeenFields(rawValue: 1 << 12)
        static let connect = SeenFields(rawValue: 1 << 13)
        static let options = SeenFields(rawValue: 1 << 14)
        static let asterisk = SeenFields(rawValue: 1 << 15)

        init(rawValue: UInt16) { self.rawValue = rawValue }
        init(_ role: HTTP2Field.FieldRole) { rawValue = 1 << UInt16(role.rawValue) }
    }

    package let section: MessageSection
    private var seen: SeenFields = []
    /// The status code of a response, or 0 until `:status` has been seen.
    private(set) var status: UInt16 = 0
    private(set) var length: UInt64?

    package init(_ section: MessageSection) { self.section = section }

    @inline(__always)
    package mutating func judge(_ field: HTTP2Field) -> FieldVerdict {
        guard field.isSound else { return .isMalformed }
        if field.role == .ordinary || field.role == .priority {
            seen.insert(.ordinary)
            return .goesOn
        }
        return field.role.isPseudo ? judgePseudo(field) : judgeOther(field)
    }

    private mutating func judgePseudo(_ field: HTTP2Field) -> FieldVerdict {
        let isMisplaced = section == .trailer || seen.contains(.ordinary) || !seen.isDisjoint(with: SeenFields(field.role))
        guard !isMisplaced, (field.role == .status) == (section == .response), !field.value.isEmpty else {
            return .isMalformed
        }
        seen.insert(SeenFields(field.role))
        switch field.role {
        case .status: return readStatus(field.value) ? .goesOn : .isMalformed
        case .method:
            if field.value.isExactly("CONNECT") { seen.insert(.connect) }
            if field.value.isExactly("OPTIONS") { seen.insert(.options) }
            return field.value.allSatisfy { ByteSet.token.contains($0) } ? .goesOn : .isMalformed
        case .path:
            if field.value.isExactly("*") { seen.insert(.asterisk) }
            return Self.isOneWord(field.value) ? .goesOn : .isMalformed
        case .authority, .scheme, .protocol: return Self.isOneWord(field.value) ? .goesOn : .isMalformed
        case .unknownPseudo, .ordinary, .host, .length, .trailers, .priority, .connection: return .isMalformed
        }
    }

    private static func isOneWord(_ value: UnsafeRawBufferPointer) -> Bool { value.allSatisfy { $0 > .space } }

    private mutating func readStatus(_ value: UnsafeRawBufferPointer) -> Bool {
        guard value.count == 3, value.allSatisfy({ $0 &- 0x30 < 10 }) else { return false }
        status = value.reduce(0) { $0 * 10 + UInt16($1 - 0x30) }
        // HTTP/2 does not support 101 Switching Protocols.
        return status >= 100 && status != 101
    }

    private mutating func judgeOther(_ field: HTTP2Field) -> FieldVerdict {
        seen.insert(.ordinary)
        switch field.role {
        case .host:
            guard section == .request else { return .goesOn }
            let isFirst = seen.isDisjoint(with: SeenFields(.host)) && !field.value.isEmpty && Self.isOneWord(field.value)
            seen.insert(SeenFields(.host))
            return isFirst ? .goesOn : .isMalformed
        case .length:
            if section == .trailer { return .isIdle }
            guard length == nil, let stated = Self.number(field.value), status >= 200 || section == .request else {
                return .isMalformed
            }
            if status == 204 { return stated == 0 ? .isIdle : .isMalformed }
            length = stated
            return .goesOn
        case .trailers: return field.value.isSame(as: Self.trailers) ? .goesOn : .isMalformed
        case .connection, .ordinary, .priority, .authority, .method, .path, .scheme, .protocol, .status, .unknownPseudo:
            return .isMalformed
        }
    }

    private static var trailers: UnsafeRawBufferPointer {
        let text: StaticString = "trailers"
        return UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
    }

    private static func number(_ value: UnsafeRawBufferPointer) -> UInt64? {
        guard 1...18 ~= value.count, value.allSatisfy({ $0 &- 0x30 < 10 }) else { return nil }
        return value.reduce(0) { $0 * 10 + UInt64($1 - 0x30) }
    }

    /// Returns whether the head has all the pseudo-header fields that it requires, and may end or continue the stream
    /// as it does.
    ///
    /// - Parameter endsStream: True if the HEADERS frame had END_STREAM set.
    package func isWhole(isEnd: Bool) -> Bool {
        switch section {
        case .trailer: return isEnd
        case .response: return status >= 200 || status > 0 && !isEnd
        case .request: break
        }
        let hasAddress = seen.contains(SeenFields(.path)) && seen.contains(SeenFields(.scheme))
        if seen.contains(.connect), !seen.contains(SeenFields(.protocol)) {
            return seen.contains(SeenFields(.authority)) && seen.isDisjoint(with: [SeenFields(.path), SeenFields(.scheme)])
        }
        guard hasAddress, seen.contains(SeenFields(.method)), !seen.contains(.asterisk) || seen.contains(.options) else {
            return false
        }
        if seen.contains(SeenFields(.protocol)) { return seen.contains(.connect) && seen.contains(SeenFields(.authority)) }
        return !seen.isDisjoint(with: [SeenFields(.authority), SeenFields(.host)])
    }

    /// Returns the required total length of the DATA payloads, or nil if it is unknown. A response that cannot have a
    /// body requires 0, whatever its Content-Length says.
    package func bodyLength(toHead isHead: Bool) -> UInt64? {
        switch section {
        case .request: seen.contains(.connect) ? nil : length
        case .response: isHead || status == 204 || status == 304 ? 0 : length
        case .trailer: nil
        }
    }
}
