import Model
import Posix

extension AdminGrant: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        switch try reader.read(UInt8.self) {
        case 1: self = .role(try reader.readEnum("role"))
        case 2: self = .upstreams(try reader.readScopes())
        case 3: self = .parts(try reader.readScopes())
        case 4: self = .previewedParts(try reader.readScopes())
        case _: throw .invalid(label: "grant", offset: offset)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        switch self {
        case .role(let role):
            writer.write(UInt8(1))
            writer.write(role.rawValue)
        case .upstreams(let names):
            writer.write(UInt8(2))
            writer.write(list: names) { $0.write($1) }
        case .parts(let names):
            writer.write(UInt8(3))
            writer.write(list: names) { $0.write($1) }
        case .previewedParts(let names):
            writer.write(UInt8(4))
            writer.write(list: names) { $0.write($1) }
        }
    }
}

extension BinaryReader {
    fileprivate mutating func readScopes() throws(BinaryDecodingError) -> [String] {
        try readList("parts or upstreams", limit: NamedAdminTokens.Limit.scopes) { reader throws(BinaryDecodingError) in
            try reader.readString("part or upstream", limit: GatewayLimits.nameBytes)
        }
    }

    mutating func readAdminTokenName() throws(BinaryDecodingError) -> String {
        try readString("token", limit: NamedAdminTokens.Limit.nameBytes)
    }
}

extension NamedAdminToken: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            name: try reader.readAdminTokenName(), grant: try reader.read(), key: try reader.read(),
            expiresAt: try reader.readOptional("expiry"))
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(grant)
        writer.write(key)
        writer.write(optional: expiresAt)
    }
}

/// Tokens are encoded in name order, so that equal states produce identical bytes.
extension NamedAdminTokens: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init()
        for token in try reader.readList(of: NamedAdminToken.self, "tokens", limit: Limit.tokens) {
            entries[token.name] = token
        }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: entries.values.sorted { $0.name < $1.name })
    }
}

extension AdminTokenChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        let change: Change
        switch try reader.read(UInt8.self) {
        case 1: change = .create(try reader.read())
        case 2: change = .revoke(name: try reader.readAdminTokenName())
        case _: throw .invalid(label: "token change", offset: offset)
        }
        let author = try reader.readString("author", limit: GatewayLimits.nameBytes)
        self.init(change, author: author, at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        switch change {
        case .create(let token):
            writer.write(UInt8(1))
            writer.write(token)
        case .revoke(let name):
            writer.write(UInt8(2))
            writer.write(name)
        }
        writer.write(author)
        writer.write(at)
    }
}
