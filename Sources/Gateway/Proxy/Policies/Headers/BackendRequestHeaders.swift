import HTTP

/// The headers of a request as its backend gets them: without those that the gateway strips, and with those that the gateway,
/// the route and authentication add. Conditions, placeholders, the cache and rate limits read request headers through this
/// view, so that a client cannot steer them by a header that the backend never sees.
///
/// A header that the gateway may add is looked up in the head that `RequestHeadWriter` writes. All others are read in place.
/// The view leaves the field table unchanged.
package struct BackendRequestHeaders {
    let head: RequestHead
    let source: UnsafeRawBufferPointer
    let context: ForwardingContext
    let trace: RequestTraceContext
    private let route: RouteRequestHeadEdits?
    private let headBuffer: UnsafeMutableRawBufferPointer
    private var writtenHead: UnsafeRawBufferPointer?

    /// Creates a view of a request's headers as its backend gets them.
    ///
    /// - Parameter headBuffer: Scratch space. Nothing else may write to it while the view or one of its values is in
    ///   use.
    init(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ context: ForwardingContext,
        _ trace: RequestTraceContext,
        _ route: RouteRequestHeadEdits?, headBuffer: UnsafeMutableRawBufferPointer
    ) {
        self.head = head
        self.source = source
        self.context = context
        self.trace = trace
        self.route = route
        self.headBuffer = headBuffer
    }

    /// Creates a view of a request's headers as its backend gets them, for a route that does not edit requests.
    package init(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ context: ForwardingContext,
        headBuffer: UnsafeMutableRawBufferPointer
    ) {
        self.init(head, of: source, context, .none, nil, headBuffer: headBuffer)
    }

    /// Calls `body` with each value of a header, in order, and with the buffer that contains the value.
    ///
    /// - Returns: False if the head is too long to be forwarded.
    mutating func forEachValue(
        of name: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ body: (HeadByteRange, UnsafeRawBufferPointer) -> Void
    ) -> Bool {
        if mayAdd(name) {
            guard let lines = completeHead(fields) else { return false }
            HeadLineIterator.forEachValue(of: name, in: lines) { body($0, lines) }
            return true
        }
        for index in 0..<head.fieldCount where fields[index].name.count == name.count {
            let field = fields[index]
            if source.equalsIgnoringCase(field.name, name), forwards(field, fields) { body(field.value, source) }
        }
        return true
    }

    mutating func firstValue(of name: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable)
        -> UnsafeRawBufferPointer?
    {
        var first: UnsafeRawBufferPointer?
        _ = forEachValue(of: name, fields) { value, bytes in
            if first == nil { first = UnsafeRawBufferPointer(rebasing: bytes[value.range]) }
        }
        return first
    }

    /// Whether a field from the client is forwarded to the backend. The field must not be `Host`.
    func forwards(_ field: HeaderField, _ fields: borrowing HeaderFieldTable) -> Bool {
        let passes: Bool = RequestHeadWriter.forwards(field, of: head, source, fields, context, trace) {
            route?.keeps(field.name, of: source) == true
        }
        return passes && route?.drops(field.name, of: source) != true
    }

    /// Whether a field from the client passes on a route whose `requestHeaders.keep` names it.
    func forwardsIfKept(_ field: HeaderField, _ fields: borrowing HeaderFieldTable) -> Bool {
        RequestHeadWriter.forwards(field, of: head, source, fields, context, trace) { true }
    }

    /// Returns the head that the backend receives, or nil if it is too long.
    mutating func completeHead(_ fields: borrowing HeaderFieldTable) -> UnsafeRawBufferPointer? {
        if writtenHead == nil { writtenHead = writeHead(fields) }
        return writtenHead
    }

    /// Returns only the forwarding header lines, such as `X-Forwarded-For`, that `ForwardingFieldsWriter` adds for the
    /// backend, before the route's edits.
    mutating func forwardingLines(_ fields: borrowing HeaderFieldTable) -> UnsafeRawBufferPointer? {
        writtenHead = nil
        var output = HeadWriter(headBuffer)
        ForwardingFieldsWriter.write(head, of: source, fields, context, to: &output)
        return output.bytes
    }

    private func mayAdd(_ name: UnsafeRawBufferPointer) -> Bool {
        let field = HeaderField(name: HeadByteRange(offset: 0, count: name.count), value: .empty, known: .unknown)
        return KnownField.classifyToken(name.bytes, field.name) != .unknown || trace.replaces(field, of: name)
            || name.equalsIgnoringCase(field.name, "via") || route?.mayAdd(field.name, of: name) == true
    }

    private func writeHead(_ fields: borrowing HeaderFieldTable) -> UnsafeRawBufferPointer? {
        // Applying the route's edits drops header fields that later processing steps still need.
        fields.restoringAfterward(count: head.fieldCount) {
            var edits = RequestHeadEdits()
            if let route, route.apply(to: head, of: source, fields, into: &edits) == nil { return nil }
            let count = RequestHeadWriter.write(
                head, of: source, fields: fields, context: context, trace: trace, edits: edits, into: headBuffer)
            return count.map { UnsafeRawBufferPointer(rebasing: headBuffer[..<$0]) }
        }
    }
}
