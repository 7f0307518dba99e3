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
    /// Whether the response is so large that a datagram might have had no room for further records. Consul drops the
    /// records that would not fit without compression, and does not always mark the response as truncated.
    package var mayBeTrimmed = false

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
        guard let message = DNSMessage(bytes, to: question, id: id) else { return nil }
        self.init(message, to: question)
    }

    init(_ message: DNSMessage, to question: DNSQuestion) {
        if message.code == .noSuchName {
            self = .noRecords(nameExists: false)
        } else if message.code != .success {
            self = .serverError(code: message.code.rawValue)
        } else if message.isTruncated {
            self = .truncated
        } else if let records = message.answers {
            let answer = Self.answer(to: question, records, message)
            self = answer.addresses.isEmpty && answer.services.isEmpty ? .noRecords(nameExists: true) : .found(answer)
        } else {
            self = .malformed
        }
    }

    private static func answer(to question: DNSQuestion, _ records: [DNSReader.Record], _ message: DNSMessage)
        -> DNSAnswer
    {
        var answer = DNSAnswer()
        let owners = names(of: question, in: records, &answer.minimumTTL)
        for record in records where record.type == question.recordType.rawValue && owners.contains(record.owner) {
            switch record.content {
            case .address(let address) where address.isUsable: answer.addresses.append(address)
            // An SRV target of "." means that the service is not available (RFC 2782).
            case .service(let service) where !service.target.isEmpty && service.port > 0:
                answer.services.append(service)
            case .address, .service, .cname, .nameServer, .text, .startOfAuthority, .other: continue
            }
            answer.minimumTTL = min(answer.minimumTTL, record.ttl)
        }
        let targetNames = Set(answer.services.map(\.target))
        for record in message.authorities + message.additionals where targetNames.contains(record.owner) {
            guard case .address(let address) = record.content, address.isUsable else { continue }
            answer.targetAddresses[record.owner, default: []].append(address)
            answer.minimumTTL = min(answer.minimumTTL, record.ttl)
        }
        answer.mayBeTrimmed = message.uncompressedSize > DNSQuestion.ednsPayloadBytes / 2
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
