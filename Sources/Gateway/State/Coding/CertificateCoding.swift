import Posix
import TLS

extension BinaryReader {
    fileprivate mutating func readName() throws(BinaryDecodingError) -> String {
        try readText("name", limit: ClusterCommand.Limit.nameBytes)
    }

    /// Reads an ACME URL, or another string that has the same length limit.
    fileprivate mutating func readAddress() throws(BinaryDecodingError) -> String {
        try readText("address", limit: ManagedCertificates.Limit.addressBytes)
    }
}

extension SealedSecret: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            key: try reader.read(),
            bytes: try reader.readBytes("sealed secret", limit: ManagedCertificates.Limit.keyBytes))
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(bytes: bytes)
    }
}

extension ACMEAccount: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(address: try reader.readAddress(), key: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(address)
        writer.write(key)
    }
}

extension ACMEChallenge: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            kind: try reader.readWord("challenge"), token: try reader.readAddress(),
            authorization: try reader.readAddress())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(kind.rawValue)
        writer.write(token)
        writer.write(authorization)
    }
}

extension CertificateOrder: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            name: try reader.readName(), directory: try reader.readAddress(), address: try reader.readAddress(),
            key: try reader.read(), challenge: try reader.readOptional("challenge"))
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(directory)
        writer.write(address)
        writer.write(key)
        writer.write(optional: challenge)
    }
}

extension ManagedCertificate: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            directory: try reader.readAddress(),
            chain: try reader.readBytes("certificate", limit: ManagedCertificates.Limit.chainBytes),
            key: try reader.read(), startSeconds: try reader.read(), endSeconds: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(directory)
        writer.write(bytes: chain)
        writer.write(key)
        writer.write(startSeconds)
        writer.write(endSeconds)
    }
}

extension CertificateFailureRecord: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let limit = ManagedCertificates.Limit.textBytes
        self.init(
            count: try reader.read(), reason: try reader.readText("reason", limit: limit),
            help: try reader.readText("help", limit: limit), at: try reader.read(), nextAt: try reader.read(),
            revision: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(count)
        writer.write(reason)
        writer.write(help)
        writer.write(at)
        writer.write(nextAt)
        writer.write(revision)
    }
}

extension CertificateChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        let change: Change
        switch try reader.read(UInt8.self) {
        case 1: change = .account(directory: try reader.readAddress(), try reader.read())
        case 2: change = .order(try reader.read())
        case 3: change = .issued(name: try reader.readName(), try reader.read())
        case 4:
            change = .failed(
                name: try reader.readName(), try reader.read(), endsOrder: try reader.readFlag("order end flag"))
        case 5:
            change = .forget(
                try reader.readList("names", limit: ManagedCertificates.Limit.names) { reader throws(BinaryDecodingError) in
                    try reader.readName()
                })
        case _: throw .invalid(what: "certificate change", offset: offset)
        }
        self.init(change, term: try reader.read(), at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        switch change {
        case .account(let directory, let account):
            writer.write(UInt8(1))
            writer.write(directory)
            writer.write(account)
        case .order(let order):
            writer.write(UInt8(2))
            writer.write(order)
        case .issued(let name, let certificate):
            writer.write(UInt8(3))
            writer.write(name)
            writer.write(certificate)
        case .failed(let name, let failure, let endsOrder):
            writer.write(UInt8(4))
            writer.write(name)
            writer.write(failure)
            writer.write(UInt8(endsOrder ? 1 : 0))
        case .forget(let names):
            writer.write(UInt8(5))
            writer.write(list: names) { $0.write($1) }
        }
        writer.write(term)
        writer.write(at)
    }
}

/// Entries are encoded in name order, so that equal states produce identical bytes.
extension ManagedCertificates: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init()
        for one in try reader.readList(of: NamedValue<ACMEAccount>.self, "accounts", limit: Limit.accounts) {
            accounts[one.name] = one.value
        }
        order = try reader.readOptional("order")
        for one in try reader.readList(of: NamedValue<ManagedCertificate>.self, "certificates", limit: Limit.names) {
            entries[one.name] = one.value
        }
        for one in try reader.readList(of: NamedValue<CertificateFailureRecord>.self, "failures", limit: Limit.names) {
            failures[one.name] = one.value
        }
        term = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: NamedValue.sorted(accounts))
        writer.write(optional: order)
        writer.write(list: NamedValue.sorted(entries))
        writer.write(list: NamedValue.sorted(failures))
        writer.write(term)
    }

    private static let formatVersion: UInt8 = 1

    /// Returns the content of the `last-known-certificates` file, which only releases before 0.2.0 read.
    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.formatVersion)
        writer.write(self)
        return writer.bytes
    }
}

private struct NamedValue<Value: BinaryCodable>: BinaryCodable {
    let name: String
    let value: Value

    static func sorted(_ values: [String: Value]) -> [NamedValue] {
        values.sorted { $0.key < $1.key }.map { NamedValue(name: $0.key, value: $0.value) }
    }

    private init(name: String, value: Value) {
        self.name = name
        self.value = value
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        name = try reader.readAddress()
        value = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(value)
    }
}
