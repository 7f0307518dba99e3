import HTTP

/// The changes that a route makes to the head of one request.
struct RouteRequestHeadEdits {
    let plan: UnsafePointer<RoutePlan>
    let variables: RequestVariables?
    let consumer: UnsafePointer<CompiledAPIConsumer>?
    /// The buffer into which the rewritten path and the route's header lines are written.
    let linesBuffer: UnsafeMutableRawBufferPointer
    /// The verified token, if the backend receives it.
    var forwardedToken = UnsafeRawBufferPointer.empty

    /// Applies the route's rewrite, header edits and identity fields to a request.
    ///
    /// - Returns: The unused part of `linesBuffer`, or nil if the added lines do not fit.
    func apply(
        to head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        into edits: inout RequestHeadEdits
    ) -> UnsafeMutableRawBufferPointer? {
        var output = HeadWriter(linesBuffer)
        var linesStart = 0
        if let rewrite = plan.pointee.rewrite, let variables {
            rewrite.pointee.apply(head, of: source, fields, variables, to: &edits, writingTo: &output, in: linesBuffer)
            linesStart = output.end
            rewrite.pointee.writeForwardedPrefix(variables, to: &output)
        }
        if let headers = plan.pointee.requestHeaders {
            edits.keptFields = headers.pointee.keptNames
            headers.pointee.apply(to: fields, count: head.fieldCount, of: source, variables, into: &output)
            edits.replacedFields = headers.pointee.replacedFields
        }
        plan.pointee.signInCookies?.pointee.removeCookiesIfPresent(of: head, source, fields, writingTo: &output)
        guard let access = plan.pointee.access, let consumer else {
            edits.lines.add(UnsafeRawBufferPointer(rebasing: linesBuffer[linesStart..<output.end]))
            return output.count.map { UnsafeMutableRawBufferPointer(rebasing: linesBuffer[$0...]) }
        }
        access.pointee.identityFields.drop(from: fields, count: head.fieldCount, of: source)
        let embedded = access.pointee.embeddedCredentials
        if embedded.usesCookies {
            embedded.removeCookies(of: head, source, fields, keeping: forwardedToken, writingTo: &output)
        }
        let linesEnd = output.end
        edits.lines.add(UnsafeRawBufferPointer(rebasing: linesBuffer[linesStart..<linesEnd]))
        edits.lines.add(consumer.pointee.identityLines)
        if embedded.usesQuery, head.hasQuery {
            embedded.write(query: source.bytes(in: head.query), keeping: forwardedToken, to: &output)
            edits.query = UnsafeRawBufferPointer(rebasing: linesBuffer[linesEnd..<output.end])
        }
        return output.count.map { UnsafeMutableRawBufferPointer(rebasing: linesBuffer[$0...]) }
    }

    /// Whether the route's edits drop the client's header fields of this name. The result is not valid for `Host`.
    func drops(_ name: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
        plan.pointee.requestHeaders?.pointee.droppedNames.contains(name, of: source) == true
            || isIdentity(name, of: source)
    }

    func keeps(_ name: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
        plan.pointee.requestHeaders?.pointee.keptNames.contains { source.equalsIgnoringCase(name, $0) } == true
    }

    /// Whether the route's edits can add a header line of this name. The result is not valid for fields that the parser
    /// recognizes, such as `X-Forwarded-Prefix`.
    func mayAdd(_ name: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
        plan.pointee.requestHeaders?.pointee.addedNames.contains(name, of: source) == true
            || isIdentity(name, of: source)
            || (plan.pointee.signInCookies != nil
                || plan.pointee.access?.pointee.embeddedCredentials.usesCookies == true)
                && source.equalsIgnoringCase(name, "cookie")
    }

    private func isIdentity(_ name: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
        consumer != nil && plan.pointee.access?.pointee.identityFields.contains(name, of: source) == true
    }
}
