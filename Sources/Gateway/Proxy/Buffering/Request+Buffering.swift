import HTTP
import Model
import Posix

extension Request {
    /// Whether the request's route buffers the given direction. A gRPC call is exempt, because either side may stream
    /// and wait for the other. That takes HTTP/2, so clients cannot evade buffering for HTTP/1 backends.
    @inline(__always)
    func isBuffered(_ direction: RoutePlan.Features) -> Bool {
        guard plan?.pointee.features.contains(direction) == true else { return false }
        return !isGRPC || upstream?.pointee.backends.first?.version.allowsHTTP2 == false
    }

    /// Decides where an incomplete body is stored before a backend is chosen. Returns nil if it is streamed.
    ///
    /// - Parameter arrivedBytes: The number of bytes that came with the head.
    func bodyMedium(
        _ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable, arrivedBytes: Int, _ storage: BufferStorage
    ) -> BodyBuffer.Medium? {
        // FastCGI needs a length, and a slow upload would occupy one of the server's few processes.
        if isBuffered(.bufferedRequests) || upstream?.pointee.fastCGI != nil { return .memoryAndDisk }
        let traits = parsed.head.traits
        if case .length(let count) = traits.framing, count <= arrivedBytes || count > Self.maxAutomaticBodyBytes {
            return nil
        }
        guard let plan, plan.pointee.buffersForSlowClients, plan.pointee.mirror == nil,
            upstream?.pointee.backends.first?.version.allowsHTTP2 == false,
            !traits.expectsContinue, !traits.wantsUpgrade, Self.hasDocument(parsed, fields)
        else { return nil }
        if case .length(let count) = traits.framing {
            return storage.hasOptionalMemory(for: Int(count)) ? .memory : nil
        }
        // WSGI applications read a body without a length as empty. Only chunks can carry trailers, though.
        let hasTrailers: Bool = (0..<parsed.head.fieldCount).contains { fields[$0].known == .trailer }
        return !hasTrailers && storage.hasOptionalMemory(for: BodyBuffer.maxSmallBytes) ? .memoryWhileSmall : nil
    }

    /// Follows a blue-green switch that happened during the upload. A buffered request has no backend, so a drain does not
    /// wait for it, and its upstream may have been stopped. Call this once it has moved to the current routing table.
    mutating func followSplit() {
        guard planTable != nil, let table, let plan, let previous = plan.pointee.split else { return }
        let current: UnsafePointer<RoutePlan>? = table.pointee.plans.first { candidate in
            candidate.pointee.areaHash == plan.pointee.areaHash
                && candidate.pointee.label.equalsExactly(plan.pointee.label)
        }
        guard
            let target = current?.pointee.split?.pointee.replacement(
                for: attempts.upstreamName, assignedBy: previous.pointee,
                clientID: WeightedSplit.clientID(of: clientAddress))
        else { return }
        _ = attempts.move(to: target, in: table)
    }

    /// This is the largest body that nginx accepts by default.
    private static var maxAutomaticBodyBytes: UInt64 { 1 << 20 }

    /// Applications parse these bodies as a whole, so they lose nothing by not seeing them arrive.
    private static func hasDocument(_ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable) -> Bool {
        let name: StaticString = "content-type"
        guard let type = parsed.head.value(of: name.buffer, in: parsed.bytes, fields) else { return false }
        return type.startsIgnoringCase(with: "application/json") || type.startsIgnoringCase(with: "multipart/form-data")
            || type.startsIgnoringCase(with: "application/x-www-form-urlencoded")
            || type.startsIgnoringCase(with: "text/") || type.startsIgnoringCase(with: "image/")
            || type.startsIgnoringCase(with: "application/xml") || type.startsIgnoringCase(with: "application/pdf")
            || hasStructuredSuffix(type)
    }

    /// gRPC's types have such suffixes too, but their bodies are streams.
    private static func hasStructuredSuffix(_ type: UnsafeRawBufferPointer) -> Bool {
        guard let plus = type.firstIndex(of: UInt8(ascii: "+")), !type.startsIgnoringCase(with: "application/grpc")
        else { return false }
        let suffix = UnsafeRawBufferPointer(rebasing: type[plus...])
        return suffix.startsIgnoringCase(with: "+json") || suffix.startsIgnoringCase(with: "+xml")
    }

    var maxBufferedBodyBytes: UInt64 { plan?.pointee.maxBufferedBodyBytes ?? 0 }

    /// A response can do without a write, so its client does not wait long for one.
    var diskTimeout: Nanoseconds {
        response.buffer?.pointee.isReading == false ? .seconds(2) : DiskThreadPool.jobTimeout
    }

    mutating func setResponseComplete(_ isComplete: Bool) {
        response.isEnded = isComplete
        logEntry?.pointee.isComplete = isComplete
    }
}
