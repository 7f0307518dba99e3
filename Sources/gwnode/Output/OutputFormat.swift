import Admin
import FoundationEssentials

package enum OutputFormat: String, Sendable, CaseIterable {
    case table
    case json

    /// Writes `document` as JSON, or else `text`.
    func write(_ document: some Encodable, or text: @autoclosure () -> String) {
        switch self {
        case .json: Terminal.write(bytes: AdminResponse.json(document).body)
        case .table: Terminal.write(text())
        }
    }
}

/// Encodes a document as a single line of JSON, so that a series of them can be parsed as a stream.
func jsonLine(_ document: some Encodable) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    guard let data = try? encoder.encode(document) else {
        preconditionFailure("documents contain only values that JSON can encode")
    }
    return String(decoding: data, as: UTF8.self)
}
