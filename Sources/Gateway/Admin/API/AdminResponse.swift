import FoundationEssentials
import HTTP
import Posix

package struct AdminResponse: Sendable {
    package var status: UInt16
    package var contentType: String
    package var body: [UInt8]
    /// The `ETag` value, which is the revision of a configuration or key in quotes.
    package var entityTag: String?
    /// The `Allow` value of a 405 response.
    package var allow: String?
    /// The subscription whose events follow `body` if this response is an event stream.
    package var stream: EventStreamSubscription?
    package var contentSecurityPolicy: String?
    /// The `WWW-Authenticate` value of a 401 response.
    package var challenge: String?
    /// The nodes that did not put the change into force in time.
    package var laggingNodes: [String] = []
    /// Only responses without secrets may be compressed, because the compressed size tells something about the content.
    var isCompressible = false
    var contentCoding: ContentCoding?
    /// The problem details that `body` encodes if this is an error response.
    private(set) var problem: ProblemDetails?
    /// Whether the request is known to have changed nothing, although it succeeded and its method could have.
    private(set) var isUnchanged = false

    package static let laggingNodesField = "Gwnode-Lagging-Nodes"

    package init(status: UInt16 = 200, contentType: String, body: [UInt8]) {
        self.status = status
        self.contentType = contentType
        self.body = body
    }

    /// Returns a JSON response. Keys are sorted so that equal documents produce identical bytes.
    package static func json(_ document: some Encodable, status: UInt16 = 200) -> AdminResponse {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .prettyPrinted, .withoutEscapingSlashes]
        guard let data = try? encoder.encode(document) else {
            preconditionFailure("documents hold no number that JSON cannot express")
        }
        return AdminResponse(status: status, contentType: "application/json", body: Array(data) + [0x0a])
    }

    /// Returns a response that stays open and delivers server-sent events.
    package static func stream(_ subscription: EventStreamSubscription) -> AdminResponse {
        var response = AdminResponse(contentType: "text/event-stream", body: [])
        response.stream = subscription
        response.isCompressible = true
        return response
    }

    static func metrics(_ text: String) -> AdminResponse {
        var response = AdminResponse(contentType: "text/plain; version=0.0.4; charset=utf-8", body: Array(text.utf8))
        response.isCompressible = true
        return response
    }

    package static func text(_ text: String, status: UInt16 = 200) -> AdminResponse {
        AdminResponse(status: status, contentType: "text/plain; charset=utf-8", body: Array(text.utf8))
    }

    /// Returns an error response with problem details (RFC 9457). `detail` says what is wrong and `hint` how to fix it.
    package static func problem(
        _ status: UInt16, _ detail: String, hint: String? = nil, problems: [String]? = nil, isRetryable: Bool = false,
        review: ChangeReview? = nil
    ) -> AdminResponse {
        AdminResponse(
            problem: ProblemDetails(
                type: "about:blank", title: reasonPhrase(status), status: status, detail: detail, right: hint,
                instance: nil, problems: problems, retryable: isRetryable ? true : nil, review: review))
    }

    static func refusing(_ review: ChangeReview) -> AdminResponse {
        let reasons: [String] = review.dangers.isEmpty ? review.harms : review.dangers
        return .problem(
            409, "nothing was changed, because \(reasons.joined(separator: "; "))",
            hint: "add confirm=true if that is intended", review: review)
    }

    private init(problem: ProblemDetails) {
        self = .json(problem, status: problem.status)
        contentType = "application/problem+json"
        self.problem = problem
    }

    func markedUnchanged(_ isUnchanged: Bool = true) -> AdminResponse {
        var response = self
        response.isUnchanged = isUnchanged
        return response
    }

    /// Removes the hint from a 404 response, because it can name things that the client may not see.
    var withoutSuggestion: AdminResponse {
        guard status == 404, var problem else { return self }
        problem.right = nil
        return AdminResponse(problem: problem)
    }

    /// Sets the `instance` member of an error response to the request path. Other responses are returned unchanged.
    func withInstance(_ path: [String]) -> AdminResponse {
        guard var problem else { return self }
        problem.instance = "/" + path.map(PercentEncoding.encode).joined(separator: "/")
        var response = AdminResponse(problem: problem)
        response.allow = allow
        response.challenge = challenge
        return response
    }

    /// Returns the reason phrase for a status code that the admin API uses (RFC 9110, section 15).
    package static func reasonPhrase(_ status: UInt16) -> String {
        switch status {
        case 200: "OK"
        case 202: "Accepted"
        case 304: "Not Modified"
        case 400: "Bad Request"
        case 401: "Unauthorized"
        case 403: "Forbidden"
        case 404: "Not Found"
        case 405: "Method Not Allowed"
        case 408: "Request Timeout"
        case 409: "Conflict"
        case 411: "Length Required"
        case 412: "Precondition Failed"
        case 413: "Content Too Large"
        case 414: "URI Too Long"
        case 417: "Expectation Failed"
        case 421: "Misdirected Request"
        case 422: "Unprocessable Content"
        case 431: "Request Header Fields Too Large"
        case 500: "Internal Server Error"
        case 501: "Not Implemented"
        case 503: "Service Unavailable"
        case 504: "Gateway Timeout"
        case 505: "HTTP Version Not Supported"
        case _: "Unknown"
        }
    }

    // MARK: Conditional requests (RFC 9110, section 13)

    /// Returns a 304 response if the request's `If-None-Match` matches this response's entity tag, and this response
    /// otherwise.
    func applyingIfNoneMatch(_ request: AdminRequest) -> AdminResponse {
        guard status == 200, request.method == .get || request.method == .head, let entityTag,
            let ifNoneMatch = request.fields.ifNoneMatch
        else { return self }
        let tags = Self.tags(in: ifNoneMatch).map { $0.hasPrefix("W/") ? $0.dropFirst(2) : $0 }
        guard tags.contains("*") || tags.contains(entityTag[...]) else { return self }
        var response = AdminResponse(status: 304, contentType: contentType, body: [])
        response.entityTag = entityTag
        return response
    }

    /// Splits a comma-separated list of entity tags, trimming whitespace and skipping empty elements.
    static func tags(in field: String) -> [Substring] {
        field.split(separator: ",").map { tag in
            tag.drop { $0 == " " || $0 == "\t" }.trimmingSuffix { $0 == " " || $0 == "\t" }
        }.filter { !$0.isEmpty }
    }

    /// Serializes the response as HTTP/1.1, with header fields that forbid caching and content type sniffing.
    package func serialized(isPersistent: Bool, isForHead: Bool) -> [UInt8] {
        var head = "HTTP/1.1 \(status) \(Self.reasonPhrase(status))\r\n"
        if status != 304 { head += "Content-Type: \(contentType)\r\n" }
        if stream == nil, status != 304 { head += "Content-Length: \(body.count)\r\n" }
        if let contentCoding { head += contentCoding.fieldLine.description }
        if isCompressible { head += "Vary: Accept-Encoding\r\n" }
        head += "Cache-Control: no-store\r\n"
        head += "X-Content-Type-Options: nosniff\r\n"
        head += "Date: \(withUnsafeBytes(of: HTTPDate(.now())) { String(decoding: $0, as: UTF8.self) })\r\n"
        if let entityTag { head += "ETag: \(entityTag)\r\n" }
        if let contentSecurityPolicy { head += "Content-Security-Policy: \(contentSecurityPolicy)\r\n" }
        if !laggingNodes.isEmpty { head += "\(Self.laggingNodesField): \(laggingNodes.joined(separator: ", "))\r\n" }
        if let allow { head += "Allow: \(allow)\r\n" }
        if let challenge { head += "WWW-Authenticate: \(challenge)\r\n" }
        head += "Connection: \(isPersistent ? "keep-alive" : "close")\r\n\r\n"
        return Array(head.utf8) + (isForHead ? [] : body)
    }
}

/// The body of an error response (RFC 9457, section 3), with gwnode's extension members.
package struct ProblemDetails: Codable, Sendable {
    package var type: String
    package var title: String
    package var status: UInt16
    /// A description of the error.
    package var detail: String
    /// A hint on how to fix the error.
    package var right: String?
    /// The path of the request that failed.
    package var instance: String?
    /// The problems that the configuration validator found, one line each.
    package var problems: [String]?
    /// True if nothing was changed and the same request may succeed later. Absent otherwise.
    package var retryable: Bool?
    /// Present if a change was refused as harmful.
    package var review: ChangeReview?
}

extension ProblemDetails {
    /// The error and its hint as one human-readable line.
    package var line: String { right.map { "\(detail); \($0)" } ?? detail }
}

extension Substring {
    fileprivate func trimmingSuffix(while shouldTrim: (Character) -> Bool) -> Substring {
        var text = self
        while let last = text.last, shouldTrim(last) { text.removeLast() }
        return text
    }
}
