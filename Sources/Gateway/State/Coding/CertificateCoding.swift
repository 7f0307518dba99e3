import Model
import Posix
import TLS

extension BinaryReader {
    fileprivate mutating func readName() throws(BinaryDecodingError) -> String {
        try readString("name", limit: GatewayLimits.nameBytes)
    }

    /// Reads an ACME URL, or another string that has the same length limit.
    fileprivate mutating func readURL() throws(BinaryDecodingError) -> String {
        try readString("address", limit: ReplicatedACMEState.Limit.urlBytes)
    }
}

extension SealedSecret: BinaryCodable {
    public init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            keyID: try reader.read(),
            bytes: try reader.readBytes("sealed secret", limit: ReplicatedACMEState.Limit.keyBytes))
    }

    public func write(to writer: inout BinaryWriter) {
        writer.write(keyID)
        writer.write(bytes: bytes)
    }
}

extension ACMEAccount: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(url: try reader.readURL(), key: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(url)
        writer.write(key)
    }
}

extension ACMEChallenge: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            kind: try reader.readEnum("challenge"), token: try reader.readURL(),
            keyAuthorization: try reader.readURL())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(kind.rawValue)
        writer.write(token)
        writer.write(keyAuthorization)
    }
}

extension ACMEOrderOptions: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let (includesApex, profile) = (try reader.readBool("apex flag"), try reader.readName())
        self.init(includesApex: includesApex, profile: profile.isEmpty ? nil : profile)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(includesApex)
        writer.write(profile ?? "")
    }
}

extension DNSChallengeRecord: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(name: try reader.readName(), value: try reader.readName())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(value)
    }
}

extension ACMEOrderRecord: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            name: try reader.readName(), directory: try reader.readURL(), url: try reader.readURL(),
            key: try reader.read(), challenge: try reader.readOptional("challenge"))
        if reader.level >= .third { options = try reader.read() }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(directory)
        writer.write(url)
        writer.write(key)
        writer.write(optional: challenge)
        if writer.level >= .third { writer.write(options) }
    }
}

extension IssuedACMECertificate: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            directory: try reader.readURL(),
            chain: try reader.readBytes("certificate", limit: ReplicatedACMEState.Limit.chainBytes),
            key: try reader.read(), notBeforeSeconds: try reader.read(), notAfterSeconds: try reader.read())
        guard reader.level >= .third else { return }
        options = try reader.read()
        if try reader.readBool("renewal flag") { suggestedRenewalSeconds = try reader.read(Int64.self) }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(directory)
        writer.write(bytes: chain)
        writer.write(key)
        writer.write(notBeforeSeconds)
        writer.write(notAfterSeconds)
        guard writer.level >= .third else { return }
        writer.write(options)
        writer.write(suggestedRenewalSeconds != nil)
        if let suggestedRenewalSeconds { writer.write(suggestedRenewalSeconds) }
    }
}

extension ACMEFailureRecord: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let limit = ReplicatedACMEState.Limit.textBytes(at: reader.level)
        self.init(
            count: try reader.read(), reason: try reader.readString("reason", limit: limit),
            help: try reader.readString("help", limit: limit), at: try reader.read(), retryAt: try reader.read(),
            revision: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(count)
        writer.write(reason)
        writer.write(help)
        writer.write(at)
        writer.write(retryAt)
        writer.write(revision)
    }
}

extension ACMEStateChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        let change: Change
        switch try reader.read(UInt8.self) {
        case 1: change = .account(directory: try reader.readURL(), try reader.read())
        case 2: change = .order(try reader.read())
        case 3: change = .issued(name: try reader.readName(), try reader.read())
        case 4:
            change = .failed(
                name: try reader.readName(), try reader.read(), endsOrder: try reader.readBool("order end flag"))
        case 5:
            change = .remove(
                try reader.readList("names", limit: ReplicatedACMEState.Limit.names(at: reader.level)) {
                    reader throws(BinaryDecodingError) in
                    try reader.readName()
                })
        case 6 where reader.level >= .third: change = .countOrder(number: try reader.read())
        case 7 where reader.level >= .third:
            change = .scheduleRenewal(name: try reader.readName(), seconds: try reader.read())
        case 8 where reader.level >= .third: change = .addDNSRecord(try reader.read(), name: try reader.readName())
        case 9 where reader.level >= .third: change = .forgetDNSRecord(try reader.read())
        case 10 where reader.level >= .fifth: change = .requestRenewal(name: try reader.readName())
        case _: throw .invalid(label: "certificate change", offset: offset)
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
        case .remove(let names):
            writer.write(UInt8(5))
            writer.write(list: names) { $0.write($1) }
        case .countOrder(let number):
            writer.write(UInt8(6))
            writer.write(number)
        case .scheduleRenewal(let name, let seconds):
            writer.write(UInt8(7))
            writer.write(name)
            writer.write(seconds)
        case .addDNSRecord(let record, let name):
            writer.write(UInt8(8))
            writer.write(record)
            writer.write(name)
        case .forgetDNSRecord(let record):
            writer.write(UInt8(9))
            writer.write(record)
        case .requestRenewal(let name):
            writer.write(UInt8(10))
            writer.write(name)
        }
        writer.write(term)
        writer.write(at)
    }
}

/// Entries are encoded in name order, so that equal states produce identical bytes.
extension ReplicatedACMEState: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init()
        for entry in try reader.readList(of: NamedSnapshotEntry<ACMEAccount>.self, "accounts", limit: Limit.accounts) {
            accounts[entry.name] = entry.value
        }
        let limit = Limit.names(at: reader.level)
        let orders: [ACMEOrderRecord] =
            reader.level >= .third
            ? try reader.readList("orders", limit: limit)
            : (try reader.readOptional("order") as ACMEOrderRecord?).map { [$0] } ?? []
        for order in orders { setOrder(order, of: order.name) }
        for entry in try reader.readList(
            of: NamedSnapshotEntry<IssuedACMECertificate>.self, "certificates", limit: limit)
        {
            setEntry(entry.value, of: entry.name)
        }
        for entry in try reader.readList(of: NamedSnapshotEntry<ACMEFailureRecord>.self, "failures", limit: limit) {
            failures[entry.name] = entry.value
        }
        term = try reader.read()
        guard reader.level >= .third else { return }
        recentOrders = try reader.read()
        for entry in try reader.readList(
            of: NamedSnapshotEntry<DNSChallengeRecord>.self, "TXT records", limit: Limit.dnsRecords)
        {
            dnsRecords[entry.value] = entry.name
        }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: NamedSnapshotEntry.sorted(accounts))
        let orders = orders.map(\.value).sorted { $0.name < $1.name }
        if writer.level >= .third { writer.write(list: orders) } else { writer.write(optional: orders.first) }
        writer.write(list: NamedSnapshotEntry.sorted(entries))
        writer.write(list: NamedSnapshotEntry.sorted(failures))
        writer.write(term)
        guard writer.level >= .third else { return }
        writer.write(recentOrders)
        let records = dnsRecords.sorted { ($0.key.name, $0.key.value) < ($1.key.name, $1.key.value) }
        writer.write(list: records.map { NamedSnapshotEntry(name: $0.value, value: $0.key) })
    }
}

private struct NamedSnapshotEntry<Value: BinaryCodable>: BinaryCodable {
    let name: String
    let value: Value

    static func sorted(_ values: some Sequence<(key: String, value: Value)>) -> [NamedSnapshotEntry] {
        values.sorted { $0.key < $1.key }.map { NamedSnapshotEntry(name: $0.key, value: $0.value) }
    }

    init(name: String, value: Value) {
        self.name = name
        self.value = value
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        name = try reader.readURL()
        value = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(value)
    }
}
