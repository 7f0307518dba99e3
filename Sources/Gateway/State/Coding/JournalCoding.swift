import Model
import Posix
import Raft

extension ClusterEventEntry: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(sequence: try reader.read(), at: try reader.read(), event: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(sequence)
        writer.write(at)
        writer.write(event)
    }
}

extension ClusterEvent: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let start = reader.offset
        let textLimit = GatewayLimits.nameBytes
        switch try reader.read(UInt8.self) {
        case 1: self = .leaderElected(try reader.read(), term: try reader.read())
        case 2: self = .virtualAddressesTaken(by: try reader.read(), term: try reader.read())
        case 3: self = .virtualAddressesReleased(term: try reader.read())
        case 4:
            self = .configurationApplied(
                try reader.read(), author: try reader.readString("author", limit: textLimit))
        case 75:
            self = .filesApplied(
                try reader.read(), files: try reader.readString("files", limit: textLimit),
                author: try reader.readString("author", limit: textLimit))
        case 5:
            self = .backendModeChanged(
                try reader.read(), try reader.readEnum("mode"),
                author: try reader.readString("author", limit: textLimit))
        case 6: self = .backendHealthChanged(try reader.read(), try reader.read())
        case 130:
            self = .backendSelected(
                try reader.read(),
                author: try reader.readBool("has author") ? reader.readString("author", limit: textLimit) : nil)
        case 7:
            self = .memberDescribed(
                try reader.read(), name: try reader.readString("node name", limit: textLimit),
                version: try reader.readString("version", limit: textLimit))
        case 8:
            self = .memberAdded(
                try reader.read(), name: try reader.readString("node name", limit: textLimit),
                author: try reader.readString("author", limit: textLimit))
        case 9: self = .memberPromoted(try reader.read(), author: try reader.readString("author", limit: textLimit))
        case 170 where reader.level >= .fourth:
            self = .memberDemoted(try reader.read(), author: try reader.readString("author", limit: textLimit))
        case 180 where reader.level >= NodeCrash.level:
            self = .nodeCrashed(try reader.read(), summary: try reader.readString("crash", limit: textLimit))
        case 181 where reader.level >= ProblemHistory.level:
            self = .problemChanged(try reader.readEnum("change of a problem"), try reader.read())
        case 10: self = .memberRemoved(try reader.read(), author: try reader.readString("author", limit: textLimit))
        case 11:
            self = .leadershipTransferRequested(
                to: try reader.readOptional("leader"), author: try reader.readString("author", limit: textLimit))
        case 12:
            self = .backendRegistered(try reader.read(), id: try reader.readString("registration", limit: textLimit))
        case 13:
            self = .backendDeregistered(try reader.read(), id: try reader.readString("registration", limit: textLimit))
        case 14:
            self = .registrationExpired(try reader.read(), id: try reader.readString("registration", limit: textLimit))
        case 15: self = .memberDrained(try reader.read(), author: try reader.readString("author", limit: textLimit))
        case 16: self = .memberUndrained(try reader.read(), author: try reader.readString("author", limit: textLimit))
        case 17:
            self = .scalingDecided(
                try reader.readString("upstream name", limit: textLimit), desired: Int(try reader.read(UInt16.self)),
                number: try reader.read())
        case 18:
            self = .scalingHookEnded(
                try reader.readString("upstream name", limit: textLimit), number: try reader.read(), try reader.read())
        case 80: self = .trustChanged(try reader.read())
        case 19: self = .addressLent(try reader.read(), to: try reader.read())
        case 20: self = .addressReturned(try reader.read())
        case 21:
            self = .levelRaised(try reader.readLevel(), author: try reader.readString("author", limit: textLimit))
        case 22:
            self = .nameResolved(
                try reader.read(), addresses: Int(try reader.read(UInt16.self)), new: Int(try reader.read(UInt16.self)),
                gone: Int(try reader.read(UInt16.self)))
        case 155:
            self = .endpointsChanged(
                try reader.read(), endpoints: Int(try reader.read(UInt16.self)), new: Int(try reader.read(UInt16.self)),
                gone: Int(try reader.read(UInt16.self)))
        case 23:
            let name = try reader.readString("consumer", limit: textLimit)
            guard let event = ConsumerChangeKind(rawValue: try reader.read()) else {
                throw .invalid(label: "consumer event", offset: start)
            }
            self = .consumerChanged(name, event, author: try reader.readString("author", limit: textLimit))
        case 60:
            self = .adminTokenCreated(
                try reader.readAdminTokenName(), try reader.read(),
                author: try reader.readString("author", limit: textLimit))
        case 61:
            self = .adminTokenRevoked(
                try reader.readAdminTokenName(), author: try reader.readString("author", limit: textLimit))
        case 40:
            self = .cachePurged(
                try reader.readString("purge", limit: CachePurgeSelector.Limit.textBytes),
                author: try reader.readString("author", limit: textLimit))
        case 90:
            self = .secretChanged(
                try reader.readEnum("secret event"), try reader.readString("name", limit: textLimit),
                author: try reader.readString("author", limit: textLimit))
        case 30: self = .certificateIssued(try reader.readString("name", limit: textLimit))
        case 31:
            self = .certificateFailed(
                try reader.readString("name", limit: textLimit),
                reason: try reader.readString("reason", limit: textLimit))
        case _: throw .invalid(label: "journal entry kind", offset: start)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        switch self {
        case .leaderElected(let node, let term):
            writer.write(UInt8(1))
            writer.write(node)
            writer.write(term)
        case .virtualAddressesTaken(let node, let term):
            writer.write(UInt8(2))
            writer.write(node)
            writer.write(term)
        case .adminTokenCreated(let name, let grant, let author):
            writer.write(UInt8(60))
            writer.write(name)
            writer.write(grant)
            writer.write(author)
        case .adminTokenRevoked(let name, let author):
            writer.write(UInt8(61))
            writer.write(name)
            writer.write(author)
        case .virtualAddressesReleased(let term):
            writer.write(UInt8(3))
            writer.write(term)
        case .filesApplied(let revision, let files, let author):
            writer.write(UInt8(75))
            writer.write(revision)
            writer.write(files)
            writer.write(author)
        case .configurationApplied(let revision, let author):
            writer.write(UInt8(4))
            writer.write(revision)
            writer.write(author)
        case .backendSelected(let backend, let author):
            writer.write(UInt8(130))
            writer.write(backend)
            writer.write(author != nil)
            if let author { writer.write(author) }
        case .backendModeChanged(let backend, let mode, let author):
            writer.write(UInt8(5))
            writer.write(backend)
            writer.write(mode.rawValue)
            writer.write(author)
        case .backendHealthChanged(let backend, let verdict):
            writer.write(UInt8(6))
            writer.write(backend)
            writer.write(verdict)
        case .memberDescribed(let node, let name, let version):
            writer.write(UInt8(7))
            writer.write(node)
            writer.write(name)
            writer.write(version)
        case .memberAdded(let node, let name, let author):
            writer.write(UInt8(8))
            writer.write(node)
            writer.write(name)
            writer.write(author)
        case .memberPromoted(let node, let author):
            writer.write(UInt8(9))
            writer.write(node)
            writer.write(author)
        case .memberDemoted(let node, let author):
            writer.write(UInt8(170))
            writer.write(node)
            writer.write(author)
        case .problemChanged(let kind, let problem):
            writer.write(UInt8(181))
            writer.write(kind.rawValue)
            writer.write(problem)
        case .nodeCrashed(let node, let summary):
            writer.write(UInt8(180))
            writer.write(node)
            writer.write(summary)
        case .memberRemoved(let node, let author):
            writer.write(UInt8(10))
            writer.write(node)
            writer.write(author)
        case .memberDrained(let node, let author):
            writer.write(UInt8(15))
            writer.write(node)
            writer.write(author)
        case .memberUndrained(let node, let author):
            writer.write(UInt8(16))
            writer.write(node)
            writer.write(author)
        case .backendRegistered(let backend, let id):
            writer.write(UInt8(12))
            writer.write(backend)
            writer.write(id)
        case .backendDeregistered(let backend, let id):
            writer.write(UInt8(13))
            writer.write(backend)
            writer.write(id)
        case .registrationExpired(let backend, let id):
            writer.write(UInt8(14))
            writer.write(backend)
            writer.write(id)
        case .scalingDecided(let upstream, let desired, let number):
            writer.write(UInt8(17))
            writer.write(upstream)
            writer.write(UInt16(clamping: desired))
            writer.write(number)
        case .scalingHookEnded(let upstream, let number, let result):
            writer.write(UInt8(18))
            writer.write(upstream)
            writer.write(number)
            writer.write(result)
        case .trustChanged(let event):
            writer.write(UInt8(80))
            writer.write(event)
        case .addressLent(let address, let node):
            writer.write(UInt8(19))
            writer.write(address)
            writer.write(node)
        case .addressReturned(let address):
            writer.write(UInt8(20))
            writer.write(address)
        case .levelRaised(let level, let author):
            writer.write(UInt8(21))
            writer.write(level.rawValue)
            writer.write(author)
        case .nameResolved(let name, let addresses, let new, let gone):
            writer.write(UInt8(22))
            writer.write(name)
            for count in [addresses, new, gone] { writer.write(UInt16(clamping: count)) }
        case .endpointsChanged(let service, let endpoints, let new, let gone):
            writer.write(UInt8(155))
            writer.write(service)
            for count in [endpoints, new, gone] { writer.write(UInt16(clamping: count)) }
        case .consumerChanged(let name, let event, let author):
            writer.write(UInt8(23))
            writer.write(name)
            writer.write(event.rawValue)
            writer.write(author)
        case .cachePurged(let target, let author):
            writer.write(UInt8(40))
            writer.write(target)
            writer.write(author)
        case .secretChanged(let kind, let name, let author):
            writer.write(UInt8(90))
            writer.write(kind.rawValue)
            writer.write(name)
            writer.write(author)
        case .certificateIssued(let name):
            writer.write(UInt8(30))
            writer.write(name)
        case .certificateFailed(let name, let reason):
            writer.write(UInt8(31))
            writer.write(name)
            writer.write(reason)
        case .leadershipTransferRequested(let node, let author):
            writer.write(UInt8(11))
            writer.write(optional: node)
            writer.write(author)
        }
    }
}
