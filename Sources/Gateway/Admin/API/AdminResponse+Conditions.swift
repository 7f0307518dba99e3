import HTTP
import Posix

/// Conditional requests (RFC 9110, section 13).
extension AdminResponse {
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
}

extension Substring {
    fileprivate func trimmingSuffix(while shouldTrim: (Character) -> Bool) -> Substring {
        var text = self
        while let last = text.last, shouldTrim(last) { text.removeLast() }
        return text
    }
}
