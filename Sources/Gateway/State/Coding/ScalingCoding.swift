import Model
import Posix
import Raft

extension ScalingHookResult: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        switch try reader.read(UInt8.self) {
        case 0: hasSucceeded = false
        case 1: hasSucceeded = true
        case _: throw .invalid(label: "hook result", offset: offset)
        }
        text = try reader.readString("hook result", limit: GatewayLimits.reasonBytes)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(UInt8(hasSucceeded ? 1 : 0))
        writer.write(text)
    }
}

extension ScalingDecisionCommand: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        upstream = try reader.readString("upstream name", limit: GatewayLimits.nameBytes)
        desired = try reader.readDesired()
        replaces = try reader.read()
        term = try reader.read()
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(upstream)
        writer.write(UInt16(clamping: desired))
        writer.write(replaces)
        writer.write(term)
        writer.write(at)
    }
}

extension ScalingHookResultCommand: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        upstream = try reader.readString("upstream name", limit: GatewayLimits.nameBytes)
        number = try reader.read()
        result = try reader.read()
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(upstream)
        writer.write(number)
        writer.write(result)
        writer.write(at)
    }
}

extension ScalingDecisionRecords: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        number = try reader.read()
        let limit = GatewayConfiguration.Limit.upstreams
        for entry in try reader.readList(of: KeyedRecord.self, "scaling", limit: limit) {
            entries[entry.upstream] = entry.record
        }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(number)
        writer.write(list: entries.sorted { $0.key < $1.key }.map { KeyedRecord(upstream: $0.key, record: $0.value) })
    }

    private struct KeyedRecord: BinaryCodable {
        let upstream: String
        let record: ScalingDecisionRecord

        init(upstream: String, record: ScalingDecisionRecord) {
            self.upstream = upstream
            self.record = record
        }

        package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
            upstream = try reader.readString("upstream name", limit: GatewayLimits.nameBytes)
            record = ScalingDecisionRecord(
                desired: try reader.readDesired(), number: try reader.read(), term: try reader.read(),
                at: try reader.read(), hook: try reader.readOptional("hook result"))
        }

        package func write(to writer: inout BinaryWriter) {
            writer.write(upstream)
            writer.write(UInt16(clamping: record.desired))
            writer.write(record.number)
            writer.write(record.term)
            writer.write(record.at)
            writer.write(optional: record.hook)
        }
    }
}

extension BinaryReader {
    fileprivate mutating func readDesired() throws(BinaryDecodingError) -> Int {
        let start = offset
        let desired = Int(try read(UInt16.self))
        guard desired <= ScalingPolicy.maxBackends else { throw .invalid(label: "number of backends", offset: start) }
        return desired
    }
}
