import HTTP
import Posix
import TLS

/// Parses the bytes of one admin connection into requests and enforces `AdminLimits`.
package struct AdminRequestReader {
    package enum Result: Sendable {
        case needsMore
        /// The client is waiting for "100 Continue" before it sends the body. This is returned at most once per
        /// request.
        case needsContinue
        case request(AdminRequest, isPersistent: Bool)
        /// The request is invalid. Send this response and close the connection.
        case invalid(AdminResponse)
    }

    /// A request whose head has been parsed but whose body is still incomplete.
    private struct PendingRequest {
        var request: AdminRequest
        var isPersistent: Bool
        var expectsContinue: Bool
        var bodyBytes: Int
    }

    /// The result of checking a request head before any of the body is read.
    package enum Admission: Sendable {
        case refused(AdminResponse)
        case publicEndpoint
        /// The client has presented the credentials that the server requires, if any.
        case authenticated
        /// The client has a preview token, which strangers may hold. Its connection is evicted like one without a token.
        case preview
    }

    package typealias AdmissionCheck = (AdminRequest) -> Admission

    /// The client identity that subsequent requests on this connection carry, and under which their changes are
    /// recorded.
    var author: String
    var certificate: ClusterCertificateSubject?
    /// Whether any request on this connection has been authenticated.
    package private(set) var isAuthenticated = false
    private let kind: AdminClientKind
    private let checkAdmission: AdmissionCheck
    private var input: [UInt8] = []
    private var progress = HeadParseProgress()
    private var pending: PendingRequest?

    package init(author: String, kind: AdminClientKind, checkAdmission: @escaping AdmissionCheck) {
        self.author = author
        self.kind = kind
        self.checkAdmission = checkAdmission
    }

    /// Whether part of a request has been received.
    package var isInsideRequest: Bool { pending != nil || !input.isEmpty }
    package var isInsideBody: Bool { pending != nil }

    package mutating func append(_ bytes: some Sequence<UInt8>) { input.append(contentsOf: bytes) }

    /// Parses the buffered input and returns the next request, an error response, or the need for more input. Do not
    /// call this again after it has returned `invalid`.
    package mutating func next(_ fields: borrowing HeaderFieldTable) -> Result {
        if pending == nil, let result = readHead(fields) { return result }
        return readBody()
    }

    /// Parses a request head from the buffered input. Returns nil once the head is complete and accepted, and otherwise
    /// `needsMore` or `invalid`.
    private mutating func readHead(_ fields: borrowing HeaderFieldTable) -> Result? {
        switch input.withUnsafeMutableBytes({ RequestParser.parse($0, fields: fields, progress: &progress) }) {
        case .incomplete:
            return input.count < AdminLimits.maxHeadBytes ? .needsMore : .invalid(Self.headTooLarge)
        case .invalid(let error):
            return .invalid(Self.response(to: error))
        case .complete(let head):
            progress = HeadParseProgress()
            guard head.byteCount <= AdminLimits.maxHeadBytes else { return .invalid(Self.headTooLarge) }
            if let refusal = startRequest(head, fields) { return .invalid(refusal) }
            input.removeFirst(head.byteCount)
            return nil
        }
    }

    /// Validates a parsed head and stores it as the pending request. Returns the error response if the head is
    /// rejected, and nil otherwise.
    private mutating func startRequest(_ head: RequestHead, _ fields: borrowing HeaderFieldTable) -> AdminResponse? {
        let bodyBytes: Int
        switch head.traits.framing {
        case .none: bodyBytes = 0
        case .length(let count):
            guard count <= UInt64(AdminLimits.maxBodyBytes) else {
                return .problem(413, "the body is too large", hint: "send at most \(AdminLimits.maxBodyBytes) bytes")
            }
            bodyBytes = Int(count)
        case .chunked, .untilClose: return .problem(411, "the body has no Content-Length", hint: "send Content-Length")
        }
        guard let path = AdminRequest.segments(text(head.path)), let query = AdminRequest.query(text(head.query)) else {
            return .problem(400, "invalid percent-encoding in the URL", hint: "encode UTF-8 as in %C3%BC")
        }
        var request = AdminRequest(
            method: head.traits.method, path: path, query: query, fields: apiFields(head, fields), author: author)
        request.certificate = certificate
        request.clientKind = kind
        switch checkAdmission(request) {
        case .authenticated: isAuthenticated = true
        case .publicEndpoint, .preview: break
        // Fail here only if the rejected request has a body, which must not be read. Without a body, the request
        // handler produces the same error response and the connection can stay open.
        case .refused(let refusal): if bodyBytes > 0 { return refusal.withInstance(path) }
        }
        pending = PendingRequest(
            request: request, isPersistent: head.traits.isPersistent,
            expectsContinue: head.traits.expectsContinue, bodyBytes: bodyBytes)
        return nil
    }

    private mutating func readBody() -> Result {
        guard var pending else { return .needsMore }
        guard input.count >= pending.bodyBytes else {
            if !pending.expectsContinue || !input.isEmpty { return .needsMore }
            self.pending?.expectsContinue = false
            return .needsContinue
        }
        self.pending = nil
        pending.request.body = Array(input.prefix(pending.bodyBytes))
        input.removeFirst(pending.bodyBytes)
        return .request(pending.request, isPersistent: pending.isPersistent)
    }

    private func apiFields(_ head: RequestHead, _ table: borrowing HeaderFieldTable) -> AdminRequest.Fields {
        var fields = AdminRequest.Fields(host: head.authority.isEmpty ? nil : text(head.authority))
        for index in 0..<head.fieldCount {
            let field = table[index]
            switch text(field.name).lowercased() {
            case "authorization": fields.authorization = text(field.value)
            case "origin": fields.origin = text(field.value)
            case "sec-fetch-site": fields.fetchSite = text(field.value)
            case "if-match": fields.ifMatch = text(field.value)
            case "if-none-match": fields.ifNoneMatch = text(field.value)
            case "last-event-id": fields.lastEventID = text(field.value)
            case "accept-encoding" where listsGzip(field.value): fields.acceptsGzip = true
            case _: break
            }
        }
        return fields
    }

    private func listsGzip(_ list: HeadByteRange) -> Bool {
        input.withUnsafeBytes { (source: UnsafeRawBufferPointer) in
            let bytes = source.bytes
            var position = list.start
            while let element = QValueListElement.next(bytes, at: &position, to: list.end) {
                if ContentCoding.gzip.matches(element.name, in: source) { return element.quality > 0 }
            }
            return false
        }
    }

    private func text(_ slice: HeadByteRange) -> String { String(decoding: input[slice.range], as: UTF8.self) }

    /// Returns the error response for a parse error. TRACE and CONNECT, which the parser rejects, get 405 because they
    /// are known methods that no resource supports (RFC 9110, section 15.5.6).
    private static func response(to error: HTTPError) -> AdminResponse {
        guard error == .unsupportedMethod else {
            return .problem(error.status, "\(error.reason) (\(error.rfcSection))")
        }
        var response = AdminResponse.problem(405, "method not allowed", hint: "see /v1/openapi.json")
        response.allow = "GET, HEAD, PUT, POST, DELETE"
        return response
    }

    private static var headTooLarge: AdminResponse {
        .problem(431, "the headers are too large", hint: "send at most \(AdminLimits.maxHeadBytes) bytes")
    }
}
