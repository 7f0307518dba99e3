import Posix
import State

/// The response body of `GET /v1/keys`.
package struct KeysDocument: Codable, Sendable {
    /// The revision of the key-value store, which is that of the last change to any key.
    package var revision: UInt64
    /// The matching keys, sorted by name.
    package var keys: [Key]

    package struct Key: Codable, Sendable {
        package var key: String
        /// The revision of the last change to this key.
        package var revision: UInt64
        /// The size of the key's value in bytes.
        package var bytes: Int
        /// The time of the last change in RFC 3339 format, by the clock of the node that received the request.
        package var changedAt: String
    }

    package init(_ listing: KeyValueListing) {
        revision = listing.revision.number
        keys = listing.entries.map { key, record in
            Key(
                key: key.text, revision: record.revision.number, bytes: record.value.count,
                changedAt: record.at.description)
        }
    }
}

extension AdminResponse {
    /// Returns the stored value of a key verbatim, or a 404 response if `record` is nil.
    static func value(of key: KeyValueKey, _ record: KeyValueRecord?) -> AdminResponse {
        guard let record else { return .problem(404, "there is no key \(key)") }
        var response = AdminResponse(contentType: "application/octet-stream", body: record.value)
        response.entityTag = "\"\(record.revision)\""
        return response
    }

    /// Returns the response to a key change. `revision` is the resulting revision, or nil if there was no key to
    /// delete.
    static func changed(_ key: KeyValueKey, _ revision: KeyValueRevision?, isDeletion: Bool) -> AdminResponse {
        guard let revision else { return .problem(404, "there is no key \(key)") }
        // Build the JSON by hand, because `JSONEncoder` would take longer than all the other work of writing a key.
        let body = Array("{\"revision\": \(revision)}\n".utf8)
        var response = AdminResponse(contentType: "application/json", body: body)
        if !isDeletion { response.entityTag = "\"\(revision)\"" }
        return response
    }
}

/// The response body of `PUT` and `DELETE /v1/keys/{key}`.
package struct KeyRevisionDocument: Codable, Sendable {
    package var revision: UInt64
}
