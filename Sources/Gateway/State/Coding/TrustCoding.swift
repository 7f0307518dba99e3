import Model
import Posix
import Raft
import TLS

extension JoinToken.ID: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(try reader.read(UInt64.self))
    }
    package func write(to writer: inout BinaryWriter) { writer.write(number) }
}

extension PublicKey: BinaryCodable {
    public init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(der: try reader.readBytes("public key", limit: Self.maxBytes))
    }

    public func write(to writer: inout BinaryWriter) { writer.write(bytes: der) }
}

extension PublicKeyHash: BinaryCodable {
    public init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self = PublicKeyHash(bytes: try reader.readRaw(Self.byteCount))!
    }

    public func write(to writer: inout BinaryWriter) { writer.write(raw: bytes) }
}

extension BinaryReader {
    mutating func readCertificate() throws(BinaryDecodingError) -> [UInt8] {
        try readBytes("certificate", limit: ClusterTrust.Limit.certificateBytes)
    }

    fileprivate mutating func readAuthor() throws(BinaryDecodingError) -> String {
        try readString("author", limit: GatewayLimits.nameBytes)
    }

    fileprivate mutating func readByNode<Value>(
        _ value: (inout BinaryReader) throws(BinaryDecodingError) -> Value
    ) throws(BinaryDecodingError) -> [NodeID: Value] {
        let pairs = try readList("nodes", limit: ClusterState.Limit.members) { reader throws(BinaryDecodingError) in
            (try reader.read(NodeID.self), try value(&reader))
        }
        return Dictionary(pairs) { first, _ in first }
    }
}

extension BinaryWriter {
    fileprivate mutating func write<Value>(byNode values: [NodeID: Value], _ write: (inout BinaryWriter, Value) -> Void)
    {
        self.write(list: values.sorted { $0.key < $1.key }) { writer, entry in
            writer.write(entry.key)
            write(&writer, entry.value)
        }
    }
}

extension JoinTokenRecord: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            id: try reader.read(), secret: try reader.read(), usesLeft: Int(try reader.read(UInt8.self)),
            expiresAt: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(id)
        writer.write(secret)
        writer.write(UInt8(clamping: usesLeft))
        writer.write(expiresAt)
    }
}

extension ClusterAuthority: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(certificate: try reader.readCertificate(), key: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(bytes: certificate)
        writer.write(key)
    }
}

extension AuthorityRotation: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        phase = try reader.readEnum("phase")
        keys = try reader.readByNode(PublicKey.init(from:))
        authority = try reader.readOptional("CA")
        certificates = try reader.readByNode { reader throws(BinaryDecodingError) in try reader.readCertificate() }
        confirmed = Set(try reader.readList("nodes", limit: ClusterState.Limit.members))
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(phase.rawValue)
        writer.write(byNode: keys) { $0.write($1) }
        writer.write(optional: authority)
        writer.write(byNode: certificates) { $0.write(bytes: $1) }
        writer.write(list: confirmed.sorted())
    }
}

extension ClusterTrust: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        authority = try reader.readOptional("CA")
        credentials = try reader.readByNode { reader throws(BinaryDecodingError) in
            NodeCredential(key: try reader.read(), token: try reader.readOptional("join token"))
        }
        for token in try reader.readList(of: JoinTokenRecord.self, "join tokens", limit: Limit.joinTokens) {
            joinTokens[token.id] = token
        }
        rotation = try reader.readOptional("rotation")
        rotationCount = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(optional: authority)
        writer.write(byNode: credentials) { writer, credential in
            writer.write(credential.key)
            writer.write(optional: credential.token)
        }
        writer.write(list: joinTokens.values.sorted { $0.id < $1.id })
        writer.write(optional: rotation)
        writer.write(rotationCount)
    }
}

extension NodeAdmission: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            token: try reader.read(), key: try reader.read(),
            name: try reader.readString("node name", limit: GatewayLimits.nameBytes), raft: try reader.read(),
            admin: try reader.read(), replaces: try reader.readOptional("replaced node"))
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(token)
        writer.write(key)
        writer.write(name)
        writer.write(raft)
        writer.write(admin)
        writer.write(optional: replaces)
    }
}

extension TrustChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let start = reader.offset
        switch try reader.read(UInt8.self) {
        case 1: action = .found(try reader.read(), try reader.read(), try reader.read())
        case 2: action = .createToken(try reader.read())
        case 3: action = .revokeToken(try reader.read())
        case 4: action = .admit(try reader.read())
        case 5: action = .startRotation
        case 6: action = .rotate(try reader.read(), try reader.read())
        case _: throw .invalid(label: "kind of trust change", offset: start)
        }
        author = try reader.readAuthor()
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        switch action {
        case .found(let authority, let node, let key):
            writer.write(UInt8(1))
            writer.write(authority)
            writer.write(node)
            writer.write(key)
        case .createToken(let token):
            writer.write(UInt8(2))
            writer.write(token)
        case .revokeToken(let id):
            writer.write(UInt8(3))
            writer.write(id)
        case .admit(let admission):
            writer.write(UInt8(4))
            writer.write(admission)
        case .startRotation: writer.write(UInt8(5))
        case .rotate(let number, let step):
            writer.write(UInt8(6))
            writer.write(number)
            writer.write(step)
        }
        writer.write(author)
        writer.write(at)
    }
}

extension TrustChange.RotationStep: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let start = reader.offset
        switch try reader.read(UInt8.self) {
        case 1: self = .offer(try reader.read(), try reader.read())
        case 2:
            self = .issue(
                try reader.read(),
                try reader.readByNode { reader throws(BinaryDecodingError) in try reader.readCertificate() })
        case 3: self = .confirm(try reader.read(), try reader.readEnum("phase"))
        case 4: self = .end(try reader.readEnum("phase"))
        case _: throw .invalid(label: "kind of rotation step", offset: start)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        switch self {
        case .offer(let node, let key):
            writer.write(UInt8(1))
            writer.write(node)
            writer.write(key)
        case .issue(let authority, let certificates):
            writer.write(UInt8(2))
            writer.write(authority)
            writer.write(byNode: certificates) { $0.write(bytes: $1) }
        case .confirm(let node, let phase):
            writer.write(UInt8(3))
            writer.write(node)
            writer.write(phase.rawValue)
        case .end(let phase):
            writer.write(UInt8(4))
            writer.write(phase.rawValue)
        }
    }
}

extension TrustEvent: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let start = reader.offset
        switch try reader.read(UInt8.self) {
        case 1: self = .tokenCreated(try reader.read(), author: try reader.readAuthor())
        case 2: self = .tokenRevoked(try reader.read(), author: try reader.readAuthor())
        case 3: self = .rotationStarted(author: try reader.readAuthor())
        case 4: self = .rotationFinished
        case _: throw .invalid(label: "kind of trust event", offset: start)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        switch self {
        case .tokenCreated(let id, let author):
            writer.write(UInt8(1))
            writer.write(id)
            writer.write(author)
        case .tokenRevoked(let id, let author):
            writer.write(UInt8(2))
            writer.write(id)
            writer.write(author)
        case .rotationStarted(let author):
            writer.write(UInt8(3))
            writer.write(author)
        case .rotationFinished: writer.write(UInt8(4))
        }
    }
}
