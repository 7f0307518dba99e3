import HTTP
import Model
import Posix

/// Responding on routes that have a redirect or a fixed response instead of a backend.
extension Worker where E: ~Copyable {
    /// Starts the response of a route that has no backend. A new kind of `ResponseSource` adds its case here.
    @inline(never)
    mutating func respond(
        from source: UnsafePointer<ResponseSource>, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        switch source.pointee {
        case .files(let source): source._withUnsafeGuaranteedRef { findFile(in: $0, parsed, request) }
        case .fixed(let status, _): .respond(with: .directResponse(status))
        case .redirect(let status, let location): redirect(to: location, status: status, request)
        }
    }

    mutating func redirect(to location: CompiledTemplate, status: UInt16, _ request: UnsafeMutablePointer<Request>)
        -> StepResult
    {
        var output = localResponseFields
        output.write("Location: ")
        if let variables = request.pointee.variables { location.writeURL(variables, to: &output) }
        output.write("\r\n")
        return respond(with: .redirected(status), adding: output, request)
    }

    /// A writer for the extra header lines of a response that the gateway generates itself. It writes to
    /// `scratch.head`, up to the maximum size of such lines.
    var localResponseFields: HeadWriter {
        HeadWriter(UnsafeMutableRawBufferPointer(rebasing: scratch.head[..<BufferPool.smallCapacity]))
    }

    /// Saves the extra header lines of a gateway-generated response with the request, and returns the `StepResult` that
    /// sends the response.
    ///
    /// - Parameter lines: A writer obtained from `localResponseFields`.
    mutating func respond(
        with response: LocalResponse, adding lines: HeadWriter, _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        guard let count = lines.count else { return .respond(.invalidRequest(.targetTooLong)) }
        request.pointee.replayBuffer = buffers.acquire(
            copying: UnsafeRawBufferPointer(rebasing: scratch.head[..<count]))
        return .respond(with: response)
    }
}
