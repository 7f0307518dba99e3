extension KnownField {
    /// Classifies a field by its name, which must consist of token characters.
    public static func classifyToken(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        ByteScanner.plainTokenEnd(bytes, from: name.start) < name.end
            ? classifyLookalike(bytes, name) : classifyPlain(bytes, name)
    }

    /// Classifies a name that has characters other than letters, digits and hyphens. CGI, and with it WSGI, Rack and
    /// PHP, maps a field to a variable name in which all such characters are equal, so the name may impersonate a known
    /// field.
    static func classifyLookalike(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        var text = InlineArray<32, UInt8>(repeating: 0)
        // Truncating the field name is safe, because longer names can only match a known prefix such as `X-Forwarded-`.
        let count = min(Int(name.count), text.count)
        for index in 0..<count { text[index] = ByteScanner.byte(bytes, name.start + index).cgiNormalized }
        return classifyPlain(text.span.bytes, HeadByteRange(offset: 0, count: count)) == .unknown
            ? .unknown : .lookalike
    }

    /// Classifies a field name that consists only of letters, digits and hyphens.
    @inline(__always)
    public static func classifyPlain(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        let known = exactMatch(bytes, name)
        return known == .unknown && ProxyAssertedField.matches(bytes, name) ? .proxyAsserted : known
    }

    @inline(__always)
    private static func exactMatch(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        switch name.count {
        case 2: ByteScanner.matches(bytes, name, "te") ? .te : .unknown
        case 4: fourLetters(bytes, name)
        case 6: ByteScanner.matches(bytes, name, "expect") ? .expect : .unknown
        case 7: sevenLetters(bytes, name)
        case 9: nineLetters(bytes, name)
        case 10: tenLetters(bytes, name)
        case 11: ByteScanner.matches(bytes, name, "traceparent") ? .traceparent : .unknown
        case 12: ByteScanner.matches(bytes, name, "max-forwards") ? .maxForwards : .unknown
        case 14: fourteenLetters(bytes, name)
        case 15: ByteScanner.matches(bytes, name, "x-forwarded-for") ? .forwardedFor : .unknown
        case 16: sixteenLetters(bytes, name)
        case 17: seventeenLetters(bytes, name)
        case 28: ByteScanner.matches(bytes, name, "x-client-certificate-subject") ? .clientCertificateSubject : .unknown
        default: .unknown
        }
    }

    @inline(__always)
    private static func fourLetters(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        if ByteScanner.matches(bytes, name, "host") { return .host }
        return ByteScanner.matches(bytes, name, "date") ? .date : .unknown
    }

    @inline(__always)
    private static func sevenLetters(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        if ByteScanner.matches(bytes, name, "upgrade") { return .upgrade }
        return ByteScanner.matches(bytes, name, "trailer") ? .trailer : .unknown
    }

    @inline(__always)
    private static func nineLetters(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        if ByteScanner.matches(bytes, name, "forwarded") { return .forwarded }
        return ByteScanner.matches(bytes, name, "x-real-ip") ? .realIP : .unknown
    }

    @inline(__always)
    private static func tenLetters(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        if ByteScanner.matches(bytes, name, "connection") { return .connection }
        if ByteScanner.matches(bytes, name, "keep-alive") { return .keepAlive }
        return ByteScanner.matches(bytes, name, "tracestate") ? .tracestate : .unknown
    }

    @inline(__always)
    private static func fourteenLetters(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        if ByteScanner.matches(bytes, name, "content-length") { return .contentLength }
        return ByteScanner.matches(bytes, name, "http2-settings") ? .http2Settings : .unknown
    }

    @inline(__always)
    private static func sixteenLetters(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        if ByteScanner.matches(bytes, name, "proxy-connection") { return .proxyConnection }
        return ByteScanner.matches(bytes, name, "x-forwarded-host") ? .forwardedHost : .unknown
    }

    @inline(__always)
    private static func seventeenLetters(_ bytes: RawSpan, _ name: HeadByteRange) -> KnownField {
        if ByteScanner.matches(bytes, name, "transfer-encoding") { return .transferEncoding }
        return ByteScanner.matches(bytes, name, "x-forwarded-proto") ? .forwardedProto : .unknown
    }
}
