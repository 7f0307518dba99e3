import Model
import Posix
import TLS

extension APIConsumerChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let name = try reader.readString("consumer", limit: APIConsumers.Limit.nameBytes)
        let offset = reader.offset
        let change: Change
        switch try reader.read(UInt8.self) {
        case 1: change = .put(groups: try reader.readGroups())
        case 2: change = .remove
        case 3: change = .addKey(try reader.read())
        case 4: change = .removeKey(id: try reader.readString("key", limit: APIConsumers.Limit.nameBytes))
        case 5: change = .setPassword(try reader.read())
        case 6: change = .removePassword
        case _: throw .invalid(label: "consumer change", offset: offset)
        }
        let author = try reader.readString("author", limit: GatewayLimits.nameBytes)
        self.init(name: name, change, author: author, at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        switch change {
        case .put(let groups):
            writer.write(UInt8(1))
            writer.write(list: groups) { $0.write($1) }
        case .remove: writer.write(UInt8(2))
        case .addKey(let key):
            writer.write(UInt8(3))
            writer.write(key)
        case .removeKey(let id):
            writer.write(UInt8(4))
            writer.write(id)
        case .setPassword(let password):
            writer.write(UInt8(5))
            writer.write(password)
        case .removePassword: writer.write(UInt8(6))
        }
        writer.write(author)
        writer.write(at)
    }
}

extension APIConsumerImport: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let entries = try reader.readList("consumers", limit: Limit.consumers) { reader throws(BinaryDecodingError) in
            let stored = try reader.read(ConsumerSnapshotEntry.self)
            var entry = Entry(stored.name, stored.consumer)
            entry.consumer.password = try reader.readOptional("password")
            return entry
        }
        let author = try reader.readString("author", limit: GatewayLimits.nameBytes)
        self.init(entries, author: author, at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: entries) { writer, entry in
            writer.write(ConsumerSnapshotEntry(name: entry.name, consumer: entry.consumer))
            writer.write(optional: entry.consumer.password)
        }
        writer.write(author)
        writer.write(at)
    }
}

extension BinaryReader {
    fileprivate mutating func readGroups() throws(BinaryDecodingError) -> [String] {
        try readList("groups", limit: APIConsumers.Limit.groups) { reader throws(BinaryDecodingError) in
            try reader.readString("group", limit: APIConsumers.Limit.nameBytes)
        }
    }
}

extension StoredAPIKey: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let id = try reader.readString("key", limit: APIConsumers.Limit.nameBytes)
        var words = SecretDigest.InlineWords()
        words.first = try reader.read()
        words.second = try reader.read()
        words.third = try reader.read()
        words.fourth = try reader.read()
        self.init(id: id, digest: SecretDigest(words), createdAt: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(id)
        for word in [digest.words.first, digest.words.second, digest.words.third, digest.words.fourth] {
            writer.write(word)
        }
        writer.write(createdAt)
    }
}

extension PasswordHash: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(text: try reader.readString("password", limit: Limit.textBytes))
    }

    package func write(to writer: inout BinaryWriter) { writer.write(text) }
}

/// The password hash of one API consumer in a Raft snapshot. Passwords are encoded in a separate section because the
/// consumer format has no field for them.
struct PasswordSnapshotEntry: BinaryCodable {
    let name: String
    let password: PasswordHash

    static func all(of consumers: APIConsumers) -> [PasswordSnapshotEntry] {
        consumers.entries.sorted { $0.key < $1.key }.compactMap { name, consumer in
            consumer.password.map { PasswordSnapshotEntry(name: name, password: $0) }
        }
    }

    private init(name: String, password: PasswordHash) {
        self.name = name
        self.password = password
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        name = try reader.readString("consumer", limit: APIConsumers.Limit.nameBytes)
        password = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(password)
    }
}

/// Consumers are encoded in name order, so that equal states produce identical bytes.
extension APIConsumers: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init()
        let limit = Limit.consumers(at: reader.level)
        for entry in try reader.readList(of: ConsumerSnapshotEntry.self, "consumers", limit: limit) {
            entries[entry.name] = entry.consumer
        }
    }

    package func write(to writer: inout BinaryWriter) {
        let sorted = entries.sorted { $0.key < $1.key }
        writer.write(list: sorted.map { ConsumerSnapshotEntry(name: $0.key, consumer: $0.value) })
    }
}

private struct ConsumerSnapshotEntry: BinaryCodable {
    let name: String
    let consumer: APIConsumer

    init(name: String, consumer: APIConsumer) {
        self.name = name
        self.consumer = consumer
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        name = try reader.readString("consumer", limit: APIConsumers.Limit.nameBytes)
        var consumer = APIConsumer(groups: try reader.readGroups())
        consumer.keys = try reader.readList("keys", limit: APIConsumers.Limit.keys)
        self.consumer = consumer
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(list: consumer.groups) { $0.write($1) }
        writer.write(list: consumer.keys)
    }
}
