import Posix

/// The data of an SRV record: one server of a service (RFC 2782).
package struct SRVRecord: Equatable, Sendable {
    /// The priority of the SRV record. Lower values are preferred.
    package var priority: UInt16
    package var weight: UInt16
    package var port: UInt16
    package var target: String

    package init(priority: UInt16, weight: UInt16, port: UInt16, target: String) {
        self.priority = priority
        self.weight = weight
        self.port = port
        self.target = target
    }
}

/// The addresses or SRV records that a DNS response contains for the queried name.
package struct DNSAnswer: Equatable, Sendable {
    package var addresses: [IPAddress] = []
    package var services: [SRVRecord] = []
    /// The addresses of SRV targets that the response included as additional records, by target name.
    package var targets: [String: [IPAddress]] = [:]
    package var seconds = UInt32.max

    package init() {}
}

package enum DNSResponse: Equatable, Sendable {
    case found(DNSAnswer)
    /// The name does not exist (NXDOMAIN), or it has no usable records of the queried type (NODATA).
    case nothing(nameExists: Bool)
    /// The response was truncated, so the query must be repeated over TCP.
    case truncated
    /// The name server failed or refused to answer, with this RCODE (RFC 1035 section 4.1.1).
    case refused(code: UInt16)
    case malformed
}

extension DNSResponse {
    /// Parses a DNS response. Returns nil if the message does not match the ID and question, in which case the caller
    /// must ignore it.
    package init?(_ bytes: [UInt8], to question: DNSQuestion, id: UInt16) {
        var reader = DNSReader(bytes)
        guard let head = try? Header(&reader), head.id == id, head.isAnswer else { return nil }
        // A server that did not understand the query may omit the question section.
        if head.questions == 0, head.code != 0 {
            self = .refused(code: head.code)
            return
        }
        guard head.questions == 1, (try? reader.readName()) == question.name,
            (try? reader.read16()) == question.kind.rawValue, (try? reader.read16()) == DNSQuestion.networkClass
        else { return nil }
        switch head.code {
        case 0: break
        case 3:
            self = .nothing(nameExists: false)
            return
        case let code:
            self = .refused(code: code)
            return
        }
        if head.isTruncated {
            self = .truncated
            return
        }
        do throws(DNSReader.MalformedError) {
            let answer = try Self.answer(to: question, head, &reader)
            self = answer.addresses.isEmpty && answer.services.isEmpty ? .nothing(nameExists: true) : .found(answer)
        } catch {
            self = .malformed
        }
    }

    private struct Header {
        let id: UInt16
        let flags: UInt16
        let questions: UInt16
        let answers: UInt16
        let authorities: UInt16
        let additions: UInt16

        init(_ reader: inout DNSReader) throws(DNSReader.MalformedError) {
            id = try reader.read16()
            flags = try reader.read16()
            questions = try reader.read16()
            answers = try reader.read16()
            authorities = try reader.read16()
            additions = try reader.read16()
        }

        /// Whether the QR bit is set and the opcode is that of a standard query.
        var isAnswer: Bool { flags >> 11 == 0b10000 }
        var isTruncated: Bool { flags & 1 << 9 != 0 }
        var code: UInt16 { flags & 0xF }
    }

    private static func answer(
        to question: DNSQuestion, _ head: Header, _ reader: inout DNSReader
    ) throws(DNSReader.MalformedError) -> DNSAnswer {
        var records: [DNSReader.Record] = []
        for _ in 0..<head.answers { records.append(try reader.readRecord()) }
        var answer = DNSAnswer()
        let owners = names(of: question, in: records, &answer.seconds)
        for record in records where record.type == question.kind.rawValue && owners.contains(record.owner) {
            switch record.content {
            case .address(let address) where address.isUsable: answer.addresses.append(address)
            // An SRV target of "." means that the service is not available (RFC 2782).
            case .service(let service) where !service.target.isEmpty && service.port > 0:
                answer.services.append(service)
            case .address, .service, .alias, .other: continue
            }
            answer.seconds = min(answer.seconds, record.seconds)
        }
        if answer.services.isEmpty { return answer }
        // Additional records are optional, so the answer remains valid even if they cannot be parsed.
        let wanted = Set(answer.services.map(\.target))
        for _ in 0..<Int(head.authorities) + Int(head.additions) {
            guard let record = try? reader.readRecord() else { break }
            guard case .address(let address) = record.content, address.isUsable, wanted.contains(record.owner) else {
                continue
            }
            answer.targets[record.owner, default: []].append(address)
            answer.seconds = min(answer.seconds, record.seconds)
        }
        return answer
    }

    /// Returns the queried name and all names in its CNAME chain, and lowers `seconds` to the chain's smallest TTL.
    private static func names(
        of question: DNSQuestion, in records: [DNSReader.Record], _ seconds: inout UInt32
    ) -> Set<String> {
        var aliases: [String: (target: String, seconds: UInt32)] = [:]
        for record in records {
            if case .alias(let target) = record.content { aliases[record.owner] = (target, record.seconds) }
        }
        var names: Set = [question.name]
        var last = question.name
        while let next = aliases[last], names.insert(next.target).inserted {
            seconds = min(seconds, next.seconds)
            last = next.target
        }
        return names
    }
}

extension IPAddress {
    /// Whether a backend can have this address. Name servers that block a name answer with 0.0.0.0.
    fileprivate var isUsable: Bool { !isUnspecified && !isMulticast }
}
