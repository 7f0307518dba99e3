import Model
import Posix

extension BackendRegistrationKey: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        upstream = try reader.readString("upstream name", limit: GatewayLimits.nameBytes)
        id = try reader.readString("registration", limit: GatewayLimits.nameBytes)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(upstream)
        writer.write(id)
    }
}

extension BackendRegistration: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        address = SocketAddress(ip: try reader.read(), port: try reader.read())
        let offset = reader.offset
        weight = Int(try reader.read(UInt16.self))
        timeToLiveSeconds = Int(try reader.read(UInt16.self))
        guard GatewayLimits.backendWeights.contains(weight), BackendRegistrations.ttlRange.contains(timeToLiveSeconds)
        else {
            throw .invalid(label: "registration", offset: offset)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(address.ip)
        writer.write(address.port)
        writer.write(UInt16(clamping: weight))
        writer.write(UInt16(clamping: timeToLiveSeconds))
    }
}

extension BackendRegistrationChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(key: try reader.read(), registration: try reader.read(), at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(registration)
        writer.write(at)
    }
}

extension BackendRegistrationRemoval: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(key: try reader.read(), at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(at)
    }
}

extension BackendRegistrations: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        revision = try reader.read()
        for keyed in try reader.readList(of: KeyedEntry.self, "registrations", limit: Limit.count) {
            entries[keyed.key] = keyed.entry
        }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(revision)
        writer.write(list: entries.sorted { $0.key < $1.key }.map { KeyedEntry(key: $0.key, entry: $0.value) })
    }

    private struct KeyedEntry: BinaryCodable {
        let key: BackendRegistrationKey
        let entry: Entry

        init(key: BackendRegistrationKey, entry: Entry) {
            self.key = key
            self.entry = entry
        }

        package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
            key = try reader.read()
            entry = Entry(registration: try reader.read(), serial: try reader.read())
        }

        package func write(to writer: inout BinaryWriter) {
            writer.write(key)
            writer.write(entry.registration)
            writer.write(entry.serial)
        }
    }
}
