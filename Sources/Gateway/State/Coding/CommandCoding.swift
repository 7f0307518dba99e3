import Model
import Posix
import Raft

extension FeatureLevel {
    /// The format version of commands and key-value changes at this feature level.
    var commandFormat: UInt8 {
        switch self {
        case .released: 3
        case .second: 4
        case .third: 5
        case .fourth: 6
        case .fifth: 7
        case .sixth: 8
        }
    }
}

extension ClusterStateCommand {
    /// The lowest cluster feature level whose log format can represent the whole command.
    package var requiredLevel: FeatureLevel {
        switch self {
        case .raiseLevel(let level, _, _): level
        case .conditional(let command, _): max(CommandPrecondition.level, command.requiredLevel)
        case .recordCrash: NodeCrash.level
        case .updateProblems: ProblemHistory.level
        case .signOut, .importConsumers: .third
        case .changeSecrets: .third
        case .changeAdminToken(let change): change.levelRequirement?.level ?? .third
        case .changeKubernetesEndpoints: .third
        case .setStickySecret, .changeResolvedBackends, .changeConsumer, .changeIssuerKeys:
            .second
        case .changeCertificates(let change): change.change.requiredLevel
        case .purgeCache(let change): change.purge.requiredLevel
        case .changeMember(let change): change.request.requiredLevel
        case .changeTrust: TrustChange.level
        case .applyConfiguration(let change): change.requiredLevel
        case .applyFiles(let change) where change.restoredRevision != nil: RemovedBackendSettings.level
        case .applyFiles(let change): max(.third, change.main?.requiredLevel ?? .third)
        case .selectBackend: .third
        case .setBackendMode(let change): change.sparesLastBackend ? .fifth : change.backend.address.requiredLevel
        case .reportHealth(let report): report.changes.lazy.map(\.backend.address.requiredLevel).max() ?? .released
        case .leaderElected, .virtualAddressesMoved, .describeMember,
            .removeHealthReports,
            .cleanUpMembers, .transferLeadership, .register, .deregister, .expireRegistrations,
            .rotateTicketKeys, .decideScaling, .acknowledgeScaling, .changeLoan:
            .released
        }
    }

    /// Encodes the command for the Raft log as format version, kind and payload. It uses the oldest format that can
    /// represent the command, so that as many versions as possible can read it.
    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.level = requiredLevel
        writer.write(writer.level.commandFormat)
        switch self {
        case .applyConfiguration(let change): writer.write(Kind.applyConfiguration, change)
        case .applyFiles(let change): writer.write(Kind.applyFiles, change)
        case .setBackendMode(let change): writer.write(Kind.setBackendMode, change)
        case .selectBackend(let change): writer.write(Kind.selectBackend, change)
        case .reportHealth(let change): writer.write(Kind.reportHealth, change)
        case .leaderElected(let record): writer.write(Kind.leaderElected, record)
        case .virtualAddressesMoved(let record): writer.write(Kind.virtualAddressesMoved, record)
        case .describeMember(let record, let time):
            writer.write(Kind.describeMember, record)
            writer.write(time)
        case .removeHealthReports(let nodes, let time):
            writer.write(Kind.removeHealthReports.rawValue)
            writer.write(list: nodes)
            writer.write(time)
        case .changeMember(let change): writer.write(Kind.changeMember, change)
        case .changeTrust(let change): writer.write(Kind.changeTrust, change)
        case .cleanUpMembers(let nodes, let time):
            writer.write(Kind.cleanUpMembers.rawValue)
            writer.write(list: nodes)
            writer.write(time)
        case .transferLeadership(let transfer): writer.write(Kind.transferLeadership, transfer)
        case .register(let change): writer.write(Kind.register, change)
        case .deregister(let change): writer.write(Kind.deregister, change)
        case .expireRegistrations(let serials, let time):
            writer.write(Kind.expireRegistrations.rawValue)
            writer.write(list: serials) { writer, serial in writer.write(serial) }
            writer.write(time)
        case .rotateTicketKeys(let entry): writer.write(Kind.rotateTicketKeys, entry)
        case .setStickySecret(let secret, let time):
            writer.write(Kind.setStickySecret.rawValue)
            writer.write(secret)
            writer.write(time)
        case .decideScaling(let decision): writer.write(Kind.decideScaling, decision)
        case .acknowledgeScaling(let acknowledgement): writer.write(Kind.acknowledgeScaling, acknowledgement)
        case .changeLoan(let change): writer.write(Kind.changeLoan, change)
        case .changeResolvedBackends(let change): writer.write(Kind.changeResolvedBackends, change)
        case .changeKubernetesEndpoints(let change): writer.write(Kind.changeKubernetesEndpoints, change)
        case .changeConsumer(let change): writer.write(Kind.changeConsumer, change)
        case .signOut(let change): writer.write(Kind.signOut, change)
        case .importConsumers(let change): writer.write(Kind.importConsumers, change)
        case .changeAdminToken(let change): writer.write(Kind.changeAdminToken, change)
        case .purgeCache(let change): writer.write(Kind.purgeCache, change)
        case .changeSecrets(let change): writer.write(Kind.changeSecrets, change)
        case .changeCertificates(let change): writer.write(Kind.changeCertificates, change)
        case .changeIssuerKeys(let change): writer.write(Kind.changeIssuerKeys, change)
        case .conditional(let command, let precondition):
            writer.write(Kind.conditional, precondition)
            writer.write(bytes: command.encoded())
        case .recordCrash(let crash): writer.write(Kind.recordCrash, crash)
        case .updateProblems(let update): writer.write(Kind.updateProblems, update)
        case .raiseLevel(let level, let author, let time):
            writer.write(Kind.raiseLevel.rawValue)
            writer.write(level.rawValue)
            writer.write(author)
            writer.write(time)
        }
        return writer.bytes
    }

    /// Decodes a command. Arbitrary input either decodes or throws, and never traps.
    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectLevel(\.commandFormat)
        guard let kind = Kind(rawValue: try reader.read()) else {
            throw .invalid(label: "kind of command", offset: Self.kindOffset)
        }
        switch kind {
        case .applyConfiguration: self = .applyConfiguration(try reader.read())
        case .applyFiles: self = .applyFiles(try reader.read())
        case .setBackendMode: self = .setBackendMode(try reader.read())
        case .selectBackend: self = .selectBackend(try reader.read())
        case .reportHealth: self = .reportHealth(try reader.read())
        case .leaderElected: self = .leaderElected(try reader.read())
        case .virtualAddressesMoved: self = .virtualAddressesMoved(try reader.read())
        case .describeMember: self = .describeMember(try reader.read(), at: try reader.read())
        case .removeHealthReports:
            self = .removeHealthReports(of: try reader.readList("nodes", limit: Limit.nodes), at: try reader.read())
        case .changeMember: self = .changeMember(try reader.read())
        case .changeTrust: self = .changeTrust(try reader.read())
        case .cleanUpMembers:
            self = .cleanUpMembers(try reader.readList("nodes", limit: Limit.nodes), at: try reader.read())
        case .transferLeadership: self = .transferLeadership(try reader.read())
        case .register: self = .register(try reader.read())
        case .deregister: self = .deregister(try reader.read())
        case .expireRegistrations:
            let serials = try reader.readList("registrations", limit: BackendRegistrations.Limit.count) {
                reader throws(BinaryDecodingError) in try reader.read(UInt64.self)
            }
            self = .expireRegistrations(serials, at: try reader.read())
        case .rotateTicketKeys: self = .rotateTicketKeys(try reader.read())
        case .setStickySecret:
            self = .setStickySecret(
                try reader.readString("secret", limit: Limit.secretBytes), at: try reader.read())
        case .decideScaling: self = .decideScaling(try reader.read())
        case .acknowledgeScaling: self = .acknowledgeScaling(try reader.read())
        case .changeLoan: self = .changeLoan(try reader.read())
        case .changeResolvedBackends: self = .changeResolvedBackends(try reader.read())
        case .changeKubernetesEndpoints: self = .changeKubernetesEndpoints(try reader.read())
        case .changeConsumer: self = .changeConsumer(try reader.read())
        case .signOut: self = .signOut(try reader.read())
        case .importConsumers: self = .importConsumers(try reader.read())
        case .changeAdminToken: self = .changeAdminToken(try reader.read())
        case .purgeCache: self = .purgeCache(try reader.read())
        case .changeSecrets: self = .changeSecrets(try reader.read())
        case .changeCertificates: self = .changeCertificates(try reader.read())
        case .changeIssuerKeys: self = .changeIssuerKeys(try reader.read())
        case .conditional:
            let precondition: CommandPrecondition = try reader.read()
            let start = reader.offset
            let command = try reader.readBytes("command", limit: bytes.count)
            // Nested commands could exhaust the stack.
            guard command.dropFirst(Self.kindOffset).first != kind.rawValue else {
                throw .invalid(label: "conditional command", offset: start)
            }
            self = .conditional(try ClusterStateCommand(decoding: command), on: precondition)
        case .recordCrash: self = .recordCrash(try reader.read())
        case .updateProblems: self = .updateProblems(try reader.read())
        case .raiseLevel:
            self = .raiseLevel(
                try reader.readLevel(), author: try reader.readString("author", limit: GatewayLimits.nameBytes),
                at: try reader.read())
        }
        try reader.finish()
    }

    static let kindOffset = 1

    fileprivate enum Kind: UInt8 {
        case applyConfiguration = 1
        case applyFiles = 75
        case setBackendMode = 2
        case selectBackend = 130
        case reportHealth = 3
        case leaderElected = 4
        case virtualAddressesMoved = 5
        case describeMember = 6
        case removeHealthReports = 7
        case changeMember = 8
        case changeTrust = 80
        case cleanUpMembers = 9
        case transferLeadership = 10
        case register = 11
        case deregister = 12
        case expireRegistrations = 13
        case rotateTicketKeys = 14
        case decideScaling = 15
        case acknowledgeScaling = 16
        case changeLoan = 17
        case raiseLevel = 18
        case setStickySecret = 19
        case changeResolvedBackends = 20
        case changeKubernetesEndpoints = 155
        case changeConsumer = 21
        case signOut = 51
        case importConsumers = 52
        case changeAdminToken = 60
        case purgeCache = 40
        case changeCertificates = 30
        case changeSecrets = 90
        case changeIssuerKeys = 22
        case recordCrash = 180
        case updateProblems = 181
        case conditional = 183
    }
}

extension BinaryWriter {
    fileprivate mutating func write(_ kind: ClusterStateCommand.Kind, _ payload: some BinaryCodable) {
        write(kind.rawValue)
        write(payload)
    }
}

extension BinaryReader {
    /// Reads the format version byte and sets the reader's `level` to the cluster feature level that uses that version,
    /// which determines how the rest is decoded.
    mutating func expectLevel(_ format: KeyPath<FeatureLevel, UInt8>) throws(BinaryDecodingError) {
        let version = try read(UInt8.self)
        guard let level = FeatureLevel.allCases.first(where: { $0[keyPath: format] == version }) else {
            throw .unknownVersion(version)
        }
        self.level = level
    }

    mutating func readLevel() throws(BinaryDecodingError) -> FeatureLevel {
        let number = try read(UInt8.self)
        guard let level = FeatureLevel(rawValue: number) else { throw .unknownLevel(number) }
        return level
    }
}

extension ConfigurationChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        source = try reader.readString("configuration", limit: ClusterStateCommand.Limit.sourceBytes)
        backends = try reader.readList("backends", limit: GatewayLimits.backends)
        virtualAddresses = try reader.readList(
            "virtual addresses", limit: GatewayConfiguration.Limit.virtualAddresses)
        (spreadsAddresses, hasAddressRules, pauseTolerance) = try reader.readAddressSettings()
        expectedRevision = try reader.readOptional("expected revision")
        if reader.level >= .fifth { restoredRevision = try reader.readOptional("restored revision") }
        author = try reader.readString("author", limit: GatewayLimits.nameBytes)
        message = try reader.readChangeMessage()
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(source)
        writer.write(list: backends)
        writer.write(list: virtualAddresses)
        writer.write(spreadsAddresses: spreadsAddresses, hasRules: hasAddressRules, pauseTolerance: pauseTolerance)
        writer.write(optional: expectedRevision)
        if writer.level >= .fifth { writer.write(optional: restoredRevision) }
        writer.write(author)
        if writer.level >= .second { writer.write(message) }
        writer.write(at)
    }
}

extension BinaryReader {
    /// Reads the operator's description of a configuration change. The format of feature level 1 has no such field.
    mutating func readChangeMessage() throws(BinaryDecodingError) -> String {
        level >= .second ? try readString("message", limit: ClusterStateCommand.Limit.messageBytes) : ""
    }
}

extension BackendModeChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        backend = try reader.read()
        mode = try reader.readEnum("mode")
        if reader.level >= .fifth { sparesLastBackend = try reader.readBool("spares the last backend") }
        author = try reader.readString("author", limit: GatewayLimits.nameBytes)
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(backend)
        writer.write(mode.rawValue)
        if writer.level >= .fifth { writer.write(sparesLastBackend) }
        writer.write(author)
        writer.write(at)
    }
}

extension HealthReportChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        node = try reader.read()
        changes = try reader.readList("health changes", limit: ClusterStateCommand.Limit.healthChanges)
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(node)
        writer.write(list: changes)
        writer.write(at)
    }
}

extension HealthReportChange.Change: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(try reader.read(), try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(backend)
        writer.write(verdict)
    }
}
