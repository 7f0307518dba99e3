import Model
import Posix

extension TrafficBreakdown: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        responses = try reader.read()
        let statuses = try reader.readList("statuses", limit: Limit.rows) {
            reader throws(BinaryDecodingError) -> (UInt16, Rate) in (try reader.read(), try reader.read())
        }
        self.statuses = Dictionary(statuses) { first, _ in first }
        reasons = try reader.readNamed("reasons", limit: Limit.reasons)
        consumers = try reader.readNamed("consumers", limit: Limit.rows)
        upstreamClientErrors = try reader.readNamed("upstreams", limit: Limit.rows)
        backends = try reader.readList("backends", limit: Limit.backends)
        cache = try reader.read()
        failing = try reader.readList("failing routes and upstreams", limit: Limit.failing)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(responses)
        writer.write(list: statuses.sorted { $0.key < $1.key }.prefix(Limit.rows)) { writer, entry in
            writer.write(entry.key)
            writer.write(entry.value)
        }
        writer.write(named: reasons, limit: Limit.reasons)
        writer.write(named: consumers, limit: Limit.rows)
        writer.write(named: upstreamClientErrors, limit: Limit.rows)
        writer.write(list: backends.prefix(Limit.backends))
        writer.write(cache)
        writer.write(list: failing.prefix(Limit.failing))
    }
}

extension TrafficBreakdown.Rate: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) { hundredths = try reader.read() }

    package func write(to writer: inout BinaryWriter) { writer.write(hundredths) }
}

extension TrafficBreakdown.Requests: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            all: try reader.read(), clientErrors: try reader.read(), refused: try reader.read(),
            errors: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        for rate in [all, clientErrors, refused, errors] { writer.write(rate) }
    }
}

extension TrafficBreakdown.Reason: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(rate: try reader.read(), route: try reader.readName("route"))
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(rate)
        writer.write(name: route)
    }
}

extension TrafficBreakdown.Backend: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            upstream: try reader.readName("upstream"), address: try reader.readName("backend"),
            requestRate: try reader.read(), failureRate: try reader.read(), requests: try reader.read(),
            failures: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        for name in [upstream, address] { writer.write(name: name) }
        for rate in [requestRate, failureRate] { writer.write(rate) }
        for count in [requests, failures] { writer.write(count) }
    }
}

extension TrafficBreakdown.Cache: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            hits: try reader.read(), misses: try reader.read(), bypasses: try reader.read(),
            responses: try reader.read(), bytes: try reader.read(), capacityBytes: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        for rate in [hits, misses, bypasses] { writer.write(rate) }
        for count in [responses, bytes, capacityBytes] { writer.write(count) }
    }
}

extension TrafficBreakdown.Failing: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            kind: try reader.readName("kind"), name: try reader.readName("name"), reason: try reader.readName("reason"),
            failed: try reader.read(), requests: try reader.read(), since: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        for text in [kind, name, reason] { writer.write(name: text) }
        for count in [failed, requests] { writer.write(count) }
        writer.write(since)
    }
}

extension BinaryWriter {
    fileprivate mutating func write(name: String) { write(name.truncated(toBytes: TrafficBreakdown.Limit.nameBytes)) }

    fileprivate mutating func write(named values: [String: some BinaryCodable], limit: Int) {
        write(list: values.sorted { $0.key < $1.key }.prefix(limit)) { writer, entry in
            writer.write(name: entry.key)
            writer.write(entry.value)
        }
    }
}

extension BinaryReader {
    fileprivate mutating func readName(_ label: String) throws(BinaryDecodingError) -> String {
        try readString(label, limit: TrafficBreakdown.Limit.nameBytes)
    }

    fileprivate mutating func readNamed<Value: BinaryCodable>(_ label: String, limit: Int) throws(BinaryDecodingError)
        -> [String: Value]
    {
        let entries = try readList(label, limit: limit) { reader throws(BinaryDecodingError) -> (String, Value) in
            (try reader.readName(label), try reader.read())
        }
        return Dictionary(entries) { first, _ in first }
    }
}
