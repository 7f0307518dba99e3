import HTTP
import Model
import Posix

/// The headers that the configuration gives the response to an explained request.
struct PredictedResponse {
    enum Source {
        /// The gateway responds itself, with the header lines that the deciding step has written.
        case gateway(LocalResponse, lines: [UInt8])
        /// A backend or a file responds, presumably with 200.
        case content
    }

    let source: Source
    /// Nil if the request is refused before it has a route's policies.
    let plan: UnsafePointer<RoutePlan>?
    let variables: RequestVariables?
    let listener: Listener
    /// Owns `plan` and `variables`.
    let arena: MemoryArena

    private static let bufferSize: Int = 64 << 10

    /// Returns the header lines that gwnode adds.
    func lines() -> [String] {
        let buffer: UnsafeMutableRawBufferPointer = .allocate(byteCount: Self.bufferSize, alignment: 1)
        defer { buffer.deallocate() }
        var output: HeadWriter = HeadWriter(buffer)
        let edits: CompiledHeaderEdits? = variant?.edits
        if case .gateway(_, var own) = source {
            own.withUnsafeMutableBytes { own in
                let kept: Range<Int> = edits?.droppedNames.drop(fromLines: own.indices, of: own) ?? own.indices
                output.write(UnsafeRawBufferPointer(rebasing: own[kept]))
            }
        }
        plan?.pointee.writeResponseLines(status: status, edits, variables, HeaderFieldTable(), to: &output)
        let hasOwnPolicy: Bool = variant?.replacedFields.contains(.strictTransport) == true
        let ofListener: String = hasOwnPolicy ? "" : listener.tls?.strictTransport?.headerLine ?? ""
        return (String(decoding: output.bytes ?? .empty, as: UTF8.self) + ofListener).split(separator: "\r\n")
            .map(String.init)
    }

    /// Returns whether the client would get a header of this name that a backend sends.
    func passesFromBackend(_ name: String) -> Bool {
        guard case .content = source else { return false }
        // Requests and responses have the same table of fields.
        guard let head = try? SyntheticRequest(method: "GET", url: "http://backend/", headers: ["\(name): 1"]) else {
            return true
        }
        let count: Int = head.head.fieldCount
        variant?.edits.droppedNames.drop(from: head.fields, count: count, of: head.bytes)
        plan?.pointee.cors?.pointee.drop(from: head.fields, count: count, of: head.bytes)
        return head.fields[count - 1].known != .dropped
    }

    private var status: UInt16 {
        if case .gateway(let response, _) = source { response.status } else { 200 }
    }

    private var variant: ResponseHeaderEdits.Variant? {
        let origin: ResponseHeaderEdits.Origin =
            if case .gateway(let response, _) = source { response.origin } else { .content }
        return plan?.pointee.responseHeaders?.pointee.variant(for: status, from: origin).pointee
    }
}
