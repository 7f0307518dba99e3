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
    package var targetAddresses: [String: [IPAddress]] = [:]
    package var minimumTTL = UInt32.max

    package init() {}
}

package enum DNSResponse: Equatable, Sendable {
    case found(DNSAnswer)
    /// The name does not exist (NXDOMAIN), or it has no usable records of the queried type (NODATA).
    case noRecords(nameExists: Bool)
    /// The response was truncated, so the query must be repeated over TCP.
    case truncated
    /// The name server failed or refused to answer, with this RCODE (RFC 1035 section 4.1.1).
    case serverError(code: UInt16)
    case malformed
}

extension DNSResponse {
    /// Parses a DNS response. Returns nil if the message does not match the ID and question, in which case the caller
    /// must ignore it.
    package init?(_ bytes: [UInt8], to question: DNSQuestion, id: UInt16) {
        var reader = DNSReader(bytes)
        guard let header = try? Header(&reader), header.id == id, header.isQueryResponse else { return nil }
        // A server that did not understand the query may omit the question section.
        if header.questions == 0, header.rcode != 0 {
            self = .serverError(code: header.rcode)
            return
        }
        guard header.questions == 1, (try? reader.readName()) == question.name,
            (try? reader.read16()) == question.recordType.rawValue, (try? reader.read16()) == DNSQuestion.internetClass
        else { return nil }
        switch header.rcode {
        case 0: break
        case 3:
            self = .noRecords(nameExists: false)
            return
        case let code:
            self = .serverError(code: code)
            return
        }
        if header.isTruncated {
            self = .truncated
            return
        }
        do throws(DNSReader.MalformedError) {
            let answer = try Self.answer(to: question, header, &reader)
            self = answer.addresses.isEmpty && answer.services.isEmpty ? .noRecords(nameExists: true) : .found(answer)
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
        let additionals: UInt16

        init(_ reader: inout DNSReader) throws(DNSReader.MalformedError) {
            id = try reader.read16()
            flags = try reader.read16()
            questions = try reader.read16()
            answers = try reader.read16()
            authorities = try reader.read16()
            additionals = try reader.read16()
        }

        /// Whether the QR bit is set and the opcode is that of a standard query.
        var isQueryResponse: Bool { flags >> 11 == 0b10000 }
        var isTruncated: Bool { flags & 1 << 9 != 0 }
        var rcode: UInt16 { flags & 0xF }
    }

    private static func answer(
        to question: DNSQuestion, _ header: Header, _ reader: inout DNSReader
    ) throws(DNSReader.MalformedError) -> DNSAnswer {
        var records: [DNSReader.Record] = []
        for _ in 0..<header.answers { records.append(try reader.readRecord()) }
        var answer = DNSAnswer()
        let owners = names(of: question, in: records, &answer.minimumTTL)
        for record in records where record.type == question.recordType.rawValue && owners.contains(record.owner) {
            switch record.content {
            case .address(let address) where address.isUsable: answer.addresses.append(address)
            // An SRV target of "." means that the service is not available (RFC 2782).
            case .service(let service) where !service.target.isEmpty && service.port > 0:
                answer.services.append(service)
            case .address, .service, .cname, .other: continue
            }
            answer.minimumTTL = min(answer.minimumTTL, record.ttl)
        }
        if answer.services.isEmpty { return answer }
        // Additional records are optional, so the answer remains valid even if they cannot be parsed.
        let targetNames = Set(answer.services.map(\.target))
        for _ in 0..<Int(header.authorities) + Int(header.additionals) {
            guard let record = try? reader.readRecord() else { break }
            guard case .address(let address) = record.content, address.isUsable, targetNames.contains(record.owner)
            else {
                continue
            }
            answer.targetAddresses[record.owner, default: []].append(address)
            answer.minimumTTL = min(answer.minimumTTL, record.ttl)
        }
        return answer
    }

    /// Returns the queried name and all names in its CNAME chain, and lowers `seconds` to the chain's smallest TTL.
    private static func names(
        of question: DNSQuestion, in records: [DNSReader.Record], _ seconds: inout UInt32
    ) -> Set<String> {
        var aliases: [String: (target: String, seconds: UInt32)] = [:]
        for record in records {
            if case .cname(let target) = record.content { aliases[record.owner] = (target, record.ttl) }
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
