/// Describes why binary input could not be decoded, and at which byte.
public enum BinaryDecodingError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The input was written by a newer version of gwnode.
    case unknownVersion(UInt8)
    case unknownLevel(UInt8)
    case truncated(offset: Int)
    case invalid(label: String, offset: Int)
    /// The input at this offset is wrong. `expected` describes what would have been valid.
    case unexpected(at: Int, expected: String)
    /// A string or byte array is longer than `limit` bytes.
    case tooLong(label: String, limit: Int, offset: Int)
    case tooMany(label: String, limit: Int, offset: Int)
    case trailingBytes(offset: Int)

    /// The offset of the first invalid byte.
    public var offset: Int {
        switch self {
        case .unknownVersion, .unknownLevel: 0
        case .truncated(let offset), .invalid(_, let offset), .unexpected(let offset, _), .tooLong(_, _, let offset),
            .tooMany(_, _, let offset), .trailingBytes(let offset):
            offset
        }
    }

    public var problem: String {
        switch self {
        case .unknownVersion(let version): "format version \(version) is unknown to this version of gwnode"
        case .unknownLevel(let level): "feature level \(level) is unknown to this version of gwnode"
        case .truncated: "unexpected end of data"
        case .invalid(let label, _): "invalid \(label)"
        case .unexpected(_, let expected): "expected \(expected)"
        case .tooLong(let label, let limit, _): "\(label) of more than \(limit) bytes"
        case .tooMany(let label, let limit, _): "more than \(limit) \(label)"
        case .trailingBytes: "unexpected trailing data"
        }
    }

    public var description: String {
        switch self {
        case .unknownVersion, .unknownLevel: problem
        case .truncated, .invalid, .unexpected, .tooLong, .tooMany, .trailingBytes: "\(problem) at byte \(offset)"
        }
    }
}
