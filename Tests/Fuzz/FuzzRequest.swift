import Posix

/// Fuzzes a request. Parsing it at once and in pieces must give the same outcome, and the forwarded head must parse
/// again.
func fuzzRequest(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    let input = UnsafeRawBufferPointer(start: data, count: size)
    Input.withCopy(input) { whole in
        var progress = ParseProgress()
        let outcome = RequestParser.parse(whole, fields: fields, progress: &progress)
        Input.withCopy(input) { pieces in
            let again = Input.inPieces(pieces) { RequestParser.parse($0, fields: otherFields, progress: &$1) }
            check("\(again)" == "\(outcome)", "in pieces \(again), whole \(outcome)")
        }
        guard case .complete(let head) = outcome else { return }
        checkBody(UnsafeMutableRawBufferPointer(rebasing: whole[head.byteCount...]), head.traits.framing)
        for trusted in [ClientAddressField?.none, .xForwardedFor, .forwarded] {
            checkForwarded(head, UnsafeRawBufferPointer(whole), trusted)
        }
    }
    return 0
}

/// Checks that the path has no dot segments left that a backend could resolve.
private func checkNormal(_ path: UnsafeRawBufferPointer) {
    for segment in path.split(separator: .slash) {
        check(!segment.elementsEqual([.period]) && !segment.elementsEqual([.period, .period]), "a dot segment is left")
    }
}

private func checkForwarded(_ head: RequestHead, _ source: UnsafeRawBufferPointer, _ trusted: ClientAddressField?) {
    let peer = IPAddress(v4: 0x0a00_0001)
    let proxies = [IPNetwork(IPAddress(v4: 0x0a00_0000), prefixLength: 8)!]
    let client = proxies.withUnsafeBufferPointer { proxies in
        trusted.map {
            ClientAddressResolver.find(from: peer, source, fields, count: head.fieldCount, in: $0, trusted: proxies)
        } ?? peer
    }
    let context = ForwardingContext(
        client: client, peer: peer, scheme: .http, backend: SocketAddress(ip: IPAddress(v4: 1), port: 80),
        trustedField: trusted)
    let written = RequestHeadWriter.write(head, of: source, fields: fields, context: context, into: headBuffer)
    guard let written else { fatalError("no head grows threefold") }
    let forwarded = UnsafeMutableRawBufferPointer(rebasing: headBuffer[..<written])
    var progress = ParseProgress()
    switch RequestParser.parse(forwarded, fields: otherFields, progress: &progress) {
    case .complete(let again):
        check(again.byteCount == written, "a part of the forwarded head is left")
        check(again.traits.framing == head.traits.framing, "another framing")
        check(again.traits.method == head.traits.method, "another method")
        check(again.traits.wantsUpgrade == head.traits.wantsUpgrade, "another upgrade")
        check(again.hasQuery == head.hasQuery, "another query")
        check(forwarded[again.path.range].elementsEqual(source[head.path.range]), "another path")
        let normal = head.normalizedPath(of: source, fields)
        check(
            again.normalizedPath(of: UnsafeRawBufferPointer(forwarded), otherFields).elementsEqual(normal),
            "another route")
        checkNormal(normal)
        if !head.authority.isEmpty {
            check(forwarded[again.authority.range].elementsEqual(source[head.authority.range]), "another host")
        }
    case .invalid(.headTooLarge), .invalid(.tooManyFields), .invalid(.targetTooLong):
        break
    case .invalid(let fault):
        fatalError("forwarded a head with a fault: \(fault)")
    case .incomplete:
        fatalError("forwarded an incomplete head")
    }
}
