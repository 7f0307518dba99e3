import Posix
import VirtualIPConnections

extension Admission {
    package static let maxBytes: Int = 96 << 10

    /// The bytes for a `TunnelOrigin`. They lack the JWT, because links between nodes may be unencrypted, and the
    /// handshake, which moves with the TLS session.
    var encodedForTunnel: [UInt8] {
        var portable: Admission = self
        portable.handshake = nil
        if case .asserted(let identity, _) = credential { portable.credential = .asserted(identity, nil) }
        return portable.encoded(limit: TunnelOrigin.maxAdmissionBytes)
    }

    /// Leaves out the head, and then the groups, if they do not fit. The result is empty if the rest does not either.
    package func encoded(limit: Int = maxBytes) -> [UInt8] {
        for (keepsGroups, keepsHead) in [(true, true), (true, false), (false, true), (false, false)] {
            var writer: BinaryWriter = BinaryWriter()
            writer.write(listener)
            writer.write(client)
            writer.write(route != nil)
            if let route { writer.write(route) }
            writer.write(bytes: keepsHead ? head : [])
            credential.write(to: &writer, keepsGroups: keepsGroups)
            writer.write(optional: handshake)
            if let area { writer.write(area) }
            if writer.count <= limit { return writer.bytes }
        }
        return []
    }

    /// Further bytes are ignored, so that later versions can add fields.
    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader: BinaryReader = BinaryReader(bytes)
        listener = try reader.read()
        client = try reader.read()
        if try reader.readBool("route") { route = try reader.read(UInt64.self) }
        head = try reader.readBytes("head", limit: Self.maxBytes)
        credential = try Credential(from: &reader)
        handshake = try reader.readOptional("handshake")
        if !reader.isAtEnd { area = try reader.read(UInt64.self) }
    }
}

extension Admission.Credential {
    fileprivate func write(to writer: inout BinaryWriter, keepsGroups: Bool) {
        switch self {
        case .anonymous: writer.write(UInt8(0))
        case .key(let consumer, let key):
            writer.write(UInt8(1))
            writer.write(consumer)
            writer.write(key.digestPrefix)
            writer.write(key.field)
        case .password(let consumer, let hashID):
            writer.write(UInt8(2))
            writer.write(consumer)
            writer.write(hashID)
        case .asserted(let identity, let token):
            writer.write(UInt8(3))
            identity.write(to: &writer, keepsGroups: keepsGroups)
            writer.write(optional: token)
        case .session(let identity, let signOutSerial, let sealerID):
            writer.write(UInt8(4))
            identity.write(to: &writer, keepsGroups: keepsGroups)
            writer.write(signOutSerial)
            writer.write(sealerID)
        }
    }

    fileprivate init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        switch try reader.read(UInt8.self) {
        case 0: self = .anonymous
        case 1:
            let consumer: String = try reader.readString("consumer", limit: Admission.maxBytes)
            self = .key(consumer: consumer, PresentedKey(digestPrefix: try reader.read(), field: try reader.read()))
        case 2:
            let consumer: String = try reader.readString("consumer", limit: Admission.maxBytes)
            self = .password(consumer: consumer, hashID: try reader.read())
        case 3:
            let identity: Admission.Identity = try Admission.Identity(from: &reader)
            self = .asserted(identity, try reader.readOptional("token"))
        case 4:
            let identity: Admission.Identity = try Admission.Identity(from: &reader)
            self = .session(identity, signOutSerial: try reader.read(), sealerID: try reader.read())
        case _: throw .invalid(label: "kind of credential", offset: reader.offset - 1)
        }
    }
}

extension Admission.Identity {
    fileprivate func write(to writer: inout BinaryWriter, keepsGroups: Bool) {
        writer.write(name)
        guard keepsGroups, let groups else { return writer.write(false) }
        writer.write(true)
        writer.write(list: groups) { writer, group in writer.write(group) }
    }

    fileprivate init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        name = try reader.readString("consumer", limit: Admission.maxBytes)
        guard try reader.readBool("groups") else { return }
        groups = try reader.readList("groups", limit: Admission.maxBytes) { reader throws(BinaryDecodingError) in
            try reader.readString("group", limit: Admission.maxBytes)
        }
    }
}

extension Admission.Handshake: BinaryCodable {
    func write(to writer: inout BinaryWriter) {
        writer.write(bytes: certificate)
        writer.write(bytes: host)
        writer.write(serverName != nil)
        if let serverName { writer.write(bytes: serverName) }
    }

    init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        certificate = try reader.readBytes("certificate", limit: Admission.maxBytes)
        host = try reader.readBytes("host", limit: Admission.maxBytes)
        guard try reader.readBool("server name") else { return }
        serverName = try reader.readBytes("server name", limit: Admission.maxBytes)
    }
}

extension Admission.Token: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(bytes: text)
        writer.write(verification.time)
        writer.write(verification.epoch)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        text = try reader.readBytes("token", limit: Admission.maxBytes)
        verification = TokenVerification(time: try reader.read(), epoch: try reader.read())
    }
}
