import HTTP
import Posix

/// Fuzzes a request. Parsing it at once and in pieces must give the same outcome, and the forwarded head must parse
/// again.
func fuzzRequest(_ input: UnsafeRawBufferPointer) {
    Input.withCopy(input) { message in
        var progress = HeadParseProgress()
        let outcome = RequestParser.parse(message, fields: fields, progress: &progress)
        Input.withCopy(input) { pieces in
            let reparsed = Input.inPieces(pieces) { RequestParser.parse($0, fields: otherFields, progress: &$1) }
            check("\(reparsed)" == "\(outcome)", "in pieces \(reparsed), at once \(outcome)")
        }
        guard case .complete(let head) = outcome else { return }
        checkBody(UnsafeMutableRawBufferPointer(rebasing: message[head.byteCount...]), head.traits.framing)
        for trusted in [ClientAddressField?.none, .xForwardedFor, .forwarded] {
            checkForwarded(head, UnsafeRawBufferPointer(message), trusted)
        }
    }
}

/// Checks that the path has no dot segments left that a backend could resolve.
private func checkNormalized(_ path: UnsafeRawBufferPointer) {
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
    guard let written else { fatalError("the forwarded head is more than three times as long") }
    let forwarded = UnsafeMutableRawBufferPointer(rebasing: headBuffer[..<written])
    var progress = HeadParseProgress()
    switch RequestParser.parse(forwarded, fields: otherFields, progress: &progress) {
    case .complete(let reparsed):
        check(reparsed.byteCount == written, "the forwarded head has trailing bytes")
        check(reparsed.traits.framing == head.traits.framing, "forwarding changed the framing")
        check(reparsed.traits.method == head.traits.method, "forwarding changed the method")
        check(reparsed.traits.wantsUpgrade == head.traits.wantsUpgrade, "forwarding changed the upgrade")
        check(reparsed.hasQuery == head.hasQuery, "forwarding changed the query")
        check(forwarded[reparsed.path.range].elementsEqual(source[head.path.range]), "forwarding changed the path")
        let normal = head.normalizedPath(of: source, fields)
        check(
            reparsed.normalizedPath(of: UnsafeRawBufferPointer(forwarded), otherFields).elementsEqual(normal),
            "forwarding changed the normalized path")
        checkNormalized(normal)
        if !head.authority.isEmpty {
            check(
                forwarded[reparsed.authority.range].elementsEqual(source[head.authority.range]),
                "forwarding changed the host")
        }
    case .invalid(.headTooLarge), .invalid(.tooManyFields), .invalid(.targetTooLong):
        break
    case .invalid(let error):
        fatalError("forwarded an invalid head: \(error)")
    case .incomplete:
        fatalError("forwarded an incomplete head")
    }
}
