import Posix

/// The public keys of an issuer as nodes tell them to each other. Secrets stay where they were read.
package struct PublishedKeys: Equatable, Sendable {
    package enum Limit {
        package static let keys = TokenKeys.most
        package static let nameBytes = 1024
        package static let keyBytes = 8192
        package static let bytes = 64 << 10
    }

    package struct Key: Equatable, Sendable {
        /// As tokens name it.
        package var id: String?
        /// The name of the only one for which it is: a newer program can know more of them.
        package var algorithm: String?
        /// In DER, as certificates have it.
        package var publicKey: [UInt8]

        package init(id: String?, algorithm: String?, publicKey: [UInt8]) {
            self.id = id
            self.algorithm = algorithm
            self.publicKey = publicKey
        }

        fileprivate var bytes: Int { (id?.utf8.count ?? 0) + (algorithm?.utf8.count ?? 0) + publicKey.count }
    }

    package let keys: [Key]

    package init(_ keys: [Key]) { self.keys = keys }

    /// Nil where they are more than fits, or where one is a secret.
    package init?(_ keys: TokenKeys) {
        var published: [Key] = []
        for key in keys.all {
            guard let publicKey = key.publicKey else { return nil }
            published.append(Key(id: key.id, algorithm: key.algorithm?.rawValue, publicKey: publicKey))
        }
        let fit = published.allSatisfy {
            ($0.id?.utf8.count ?? 0) <= Limit.nameBytes && $0.publicKey.count <= Limit.keyBytes
        }
        guard fit, published.reduce(0, { $0 + $1.bytes }) <= Limit.bytes else { return nil }
        self.keys = published
    }
}

extension TokenKeys {
    /// Keys for what this program does not know are left out.
    package init(_ published: PublishedKeys) throws(TokenKeyFault) {
        var keys: [TokenKey] = []
        for key in published.keys {
            let algorithm = key.algorithm.flatMap { TokenAlgorithm(rawValue: $0) }
            if algorithm == nil, key.algorithm != nil { continue }
            keys.append(try TokenKey(publicKey: key.publicKey, id: key.id, algorithm: algorithm))
        }
        guard !keys.isEmpty else { throw TokenKeyFault("there is no key for signatures") }
        self.init(keys)
    }
}

extension PublishedKeys: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(DecodingFault) {
        keys = try reader.readList("keys", limit: Limit.keys)
    }

    package func write(to writer: inout BinaryWriter) { writer.write(list: keys) }
}

extension PublishedKeys.Key: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(DecodingFault) {
        id = try reader.readOptionalText("name of a key", limit: PublishedKeys.Limit.nameBytes)
        algorithm = try reader.readOptionalText("algorithm", limit: PublishedKeys.Limit.nameBytes)
        publicKey = try reader.readBytes("key", limit: PublishedKeys.Limit.keyBytes)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(optionalText: id)
        writer.write(optionalText: algorithm)
        writer.write(bytes: publicKey)
    }
}

extension BinaryReader {
    fileprivate mutating func readOptionalText(_ what: String, limit: Int) throws(DecodingFault) -> String? {
        try readFlag(what) ? try readText(what, limit: limit) : nil
    }
}

extension BinaryWriter {
    fileprivate mutating func write(optionalText text: String?) {
        write(text != nil)
        if let text { write(text) }
    }
}
