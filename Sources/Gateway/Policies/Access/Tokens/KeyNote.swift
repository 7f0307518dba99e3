import Posix
import Raft

/// What came of a question for the keys of an issuer.
package enum KeyOutcome: UInt8, Hashable, Sendable {
    /// The issuer was asked after the question.
    case latest = 1
    /// It was asked before, so that it can have newer ones.
    case earlier = 2
    case failed = 3
    /// They are not for other nodes: each has to read them itself.
    case secret = 4
}

/// What nodes tell each other of the keys of issuers, so that one asks for all.
package enum KeyNote: Equatable, Sendable {
    /// The receiver leads, and is to ask the issuer.
    case want(url: String)
    /// - Parameter keys: the last good ones.
    case answer(url: String, IssuerKeys.Entry?, KeyOutcome)

    private static let version: UInt8 = 1

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(NoteKind.issuerKeys.rawValue)
        writer.write(Self.version)
        switch self {
        case .want(let url):
            writer.write(UInt8(1))
            writer.write(url)
        case .answer(let url, let keys, let outcome):
            writer.write(UInt8(2))
            writer.write(url)
            writer.write(optional: keys)
            writer.write(outcome.rawValue)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFault) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(NoteKind.issuerKeys.rawValue)
        try reader.expectVersion(Self.version)
        let kind = try reader.read(UInt8.self)
        let url = try reader.readText("URL", limit: IssuerKeys.Limit.urlBytes)
        switch kind {
        case 1: self = .want(url: url)
        case 2:
            let keys = try reader.readOptional(of: IssuerKeys.Entry.self, "keys")
            guard let outcome = KeyOutcome(rawValue: try reader.read()) else {
                throw .invalid(what: "outcome", offset: reader.offset - 1)
            }
            self = .answer(url: url, keys, outcome)
        case _: throw .invalid(what: "kind of note", offset: 2)
        }
        try reader.finish()
    }
}
