import HTTP

/// The built-in body of an error response from the gateway: the status and a one-line reason. Anyone can get it, so it
/// names no upstream. Operators find that by the request ID.
struct DefaultErrorBody {
    let status: UInt16
    let reason: StaticString
    /// The ID under which the request appears in the logs, or empty if it has none.
    let requestID: UnsafeRawBufferPointer
    /// HTML that ends the page.
    let links: UnsafeRawBufferPointer

    static func contentType(_ format: LocalResponseFormat) -> StaticString {
        switch format {
        case .text: "text/plain; charset=utf-8"
        case .html: "text/html; charset=utf-8"
        case .json: "application/problem+json"
        case .grpc: "application/grpc"
        }
    }

    func write(as format: LocalResponseFormat, to output: inout HeadWriter) {
        switch format {
        case .text:
            writeStatus(&output)
            output.write(": ")
            output.write(reason.buffer, as: .plain)
            if !requestID.isEmpty {
                output.write(" (request ")
                output.write(requestID, as: .plain)
                output.write(")")
            }
            output.write(.lineFeed)
        case .html:
            output.write("<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><title>")
            writeStatus(&output)
            output.write("</title>\n<h1>")
            writeStatus(&output)
            output.write("</h1>\n<p>")
            output.write(reason.buffer, as: .html)
            output.write("</p>")
            output.write(links)
            if !requestID.isEmpty {
                output.write("\n<p>Request <code>")
                output.write(requestID, as: .html)
                output.write("</code></p>")
            }
            output.write("</html>\n")
        case .json:
            // With the problem type `about:blank`, the title is the status code's reason phrase (RFC 9457).
            output.write("{\"type\":\"about:blank\",\"title\":\"")
            output.write(ReasonPhrase.of(status))
            output.write("\",\"status\":")
            output.write(decimal: UInt64(status))
            output.write(",\"detail\":\"")
            output.write(reason.buffer, as: .json)
            if !requestID.isEmpty {
                output.write("\",\"requestId\":\"")
                output.write(requestID, as: .json)
            }
            output.write("\"}\n")
        case .grpc: output.write(reason.buffer, as: .grpcMessage)
        }
    }

    private func writeStatus(_ output: inout HeadWriter) {
        output.write(decimal: UInt64(status))
        output.write(.space)
        output.write(ReasonPhrase.of(status))
    }
}
