/// A `TracingPolicy` as the workers see it: plain memory, owned by the `RoutingTable` that holds it.
struct TracingRules {
    let requestID: TracingPolicy.RequestID
    let field: RequestIDField
    let traceparent: TracingPolicy.Traceparent
    let sampledPercent: UInt32
    let addsVia: Bool

    init(_ policy: TracingPolicy) {
        requestID = policy.requestID
        field = RequestIDField(policy.requestIDField)
        traceparent = policy.traceparent
        sampledPercent = UInt32(policy.sampledPercent)
        addsVia = policy.addsVia
    }

    func deallocate() { field.deallocate() }
}

/// The name of the field that has the request's ID.
struct RequestIDField {
    /// Of an ID that is kept.
    static let longestID = 128

    private let text: UnsafeBufferPointer<UInt8>

    init(_ name: String) { text = copied(Array("\(name): ".utf8)) }

    func deallocate() { text.deallocate() }

    /// The name with colon and space.
    @inline(__always)
    var line: UnsafeRawBufferPointer { UnsafeRawBufferPointer(text) }

    /// Whether backends take a field of a message for this one: see `KnownField.imitated`.
    @inline(__always)
    func matches(_ source: UnsafeRawBufferPointer, _ name: ByteSlice) -> Bool {
        let count = text.count &- 2
        guard Int(name.count) == count else { return false }
        for index in 0..<count where source[name.start &+ index].inVariableName != text[index].inVariableName {
            return false
        }
        return true
    }

    /// The ID that a request came with; nil when there is none that can be kept: exactly one, of 1 to `longestID`
    /// visible ASCII characters, that Connection does not name, and no other field that backends take for it.
    func given(
        in head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable
    ) -> ByteSlice? {
        var given: ByteSlice?
        for index in 0..<head.fieldCount {
            let field = fields[index]
            guard field.known == .unknown || field.known == .proxyStatement, matches(source, field.name) else {
                continue
            }
            let isNamed =
                head.connectionNamesFields
                && ForwardedFields.connectionNames(field.name, source, fields, count: head.fieldCount)
            guard given == nil, !isNamed, Scan.wordEnd(source.bytes, from: field.name.start) >= field.name.end,
                1...RequestIDField.longestID ~= Int(field.value.count),
                field.value.range.allSatisfy({ source[$0] &- 0x21 < 0x5e })
            else { return nil }
            given = field.value
        }
        return given
    }
}
