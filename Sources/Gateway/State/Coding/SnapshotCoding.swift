import Model
import Posix
import Raft
import VirtualIPModel

extension FeatureLevel {
    /// The format version of the cluster state in snapshots at this feature level.
    fileprivate var stateFormat: UInt8 {
        switch self {
        case .released: 7
        case .second: 8
        case .third: 9
        case .fourth: 10
        case .fifth: 11
        case .sixth: 12
        }
    }
}

/// Identifies one of the optional sections at the end of a cluster state snapshot.
private enum SnapshotSectionTag: UInt8 {
    case passwords = 1
    case adminTokens = 60
    case trust = 80
    case parts = 75
    case selectedBackends = 130
    case kubernetesEndpoints = 155
    case cachePurges = 2
    case signOuts = 51
    case certificates = 3
    case secrets = 90
    case issuerKeys = 4
    case drainedWithoutTimeout = 160
    case problems = 181
    case removedSettings = 198
    case previousCertificates = 199
}

extension ClusterState {
    /// Encodes the state for a snapshot. Equal states produce identical bytes.
    ///
    /// The encoding has no checksum, because the snapshot file and the frames that carry it have their own.
    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.level = level
        writer.write(level.stateFormat)
        writer.write(optional: configuration)
        writer.write(list: history)
        writer.write(list: backends.sorted { $0.key < $1.key }.map(BackendSnapshotEntry.init))
        writer.write(optional: leader)
        writer.write(optional: virtualAddressHolder)
        writer.write(list: members.values.sorted { $0.id < $1.id })
        writer.write(list: desiredRoles.sorted { $0.key < $1.key }.map(DesiredRoleSnapshotEntry.init))
        writer.write(list: drained.sorted())
        writer.write(journal.nextSequence)
        writer.write(list: journal.entries)
        writer.write(registrations)
        writer.write(ticketKeys)
        writer.write(scaling)
        writer.write(loans.changeCount)
        writer.write(
            list: loans.all.sorted { LendableResourceID($0.key) < LendableResourceID($1.key) }.map(
                VirtualIPLoanSnapshotEntry.init))
        // Newer snapshot sections come last and are omitted when empty, so that a state that does not use them still
        // encodes in the older layout.
        let passwords = PasswordSnapshotEntry.all(of: consumers)
        let hasTrust = trust != ClusterTrust()
        let hasPurges = cachePurges.totalCount > 0
        let hasAdminTokens = !adminTokens.entries.isEmpty
        let hasCertificates = certificates != ReplicatedACMEState()
        let hasSecrets = secrets != ReplicatedSecrets()
        let hasIssuerKeys = !issuerKeys.entries.isEmpty
        let hasParts = parts != ConfigurationParts()
        let hasRemovedSettings = removedSettings != RemovedBackendSettings()
        let hasProblems = problems != ProblemHistory()
        let hasConsumers =
            !signOuts.serials.isEmpty || hasPurges || hasCertificates || hasSecrets || hasIssuerKeys
            || hasTrust || hasAdminTokens || !selectedBackends.isEmpty || !consumers.entries.isEmpty
            || !kubernetesEndpoints.isEmpty || !drainedWithoutTimeout.isEmpty || hasRemovedSettings
            || !previousCertificates.isEmpty || hasProblems
        let hasNames = hasParts || hasConsumers || !resolvedBackends.entries.isEmpty
        if stickySecret != nil || hasNames { writer.write(stickySecret ?? "") }
        if hasNames { writer.write(resolvedBackends) }
        if hasConsumers || hasParts { writer.write(consumers) }
        if !passwords.isEmpty {
            writer.write(SnapshotSectionTag.passwords.rawValue)
            writer.write(list: passwords)
        }
        if hasAdminTokens {
            writer.write(SnapshotSectionTag.adminTokens.rawValue)
            writer.write(adminTokens)
        }
        if hasTrust {
            writer.write(SnapshotSectionTag.trust.rawValue)
            writer.write(trust)
        }
        if hasParts {
            writer.write(SnapshotSectionTag.parts.rawValue)
            writer.write(parts)
        }
        if !selectedBackends.isEmpty {
            writer.write(SnapshotSectionTag.selectedBackends.rawValue)
            writer.write(list: selectedBackends.map { BackendKey(upstream: $0.key, address: $0.value) }.sorted())
        }
        if !kubernetesEndpoints.isEmpty {
            writer.write(SnapshotSectionTag.kubernetesEndpoints.rawValue)
            writer.write(kubernetesEndpoints)
        }
        if hasPurges {
            writer.write(SnapshotSectionTag.cachePurges.rawValue)
            writer.write(cachePurges)
        }
        if !signOuts.serials.isEmpty {
            writer.write(SnapshotSectionTag.signOuts.rawValue)
            writer.write(signOuts)
        }
        if hasCertificates {
            writer.write(SnapshotSectionTag.certificates.rawValue)
            writer.write(certificates)
        }
        if hasSecrets {
            writer.write(SnapshotSectionTag.secrets.rawValue)
            writer.write(secrets)
        }
        if hasIssuerKeys {
            writer.write(SnapshotSectionTag.issuerKeys.rawValue)
            writer.write(issuerKeys)
        }
        if !drainedWithoutTimeout.isEmpty {
            writer.write(SnapshotSectionTag.drainedWithoutTimeout.rawValue)
            writer.write(list: drainedWithoutTimeout.sorted())
        }
        if hasProblems {
            writer.write(SnapshotSectionTag.problems.rawValue)
            writer.write(problems)
        }
        if hasRemovedSettings {
            writer.write(SnapshotSectionTag.removedSettings.rawValue)
            writer.write(removedSettings)
        }
        if !previousCertificates.isEmpty {
            writer.write(SnapshotSectionTag.previousCertificates.rawValue)
            writer.write(certificates: previousCertificates)
        }
        return writer.bytes
    }

    /// Decodes the state from a snapshot. Arbitrary input either decodes or throws, and never traps.
    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectLevel(\.stateFormat)
        level = reader.level
        configuration = try reader.readOptional("configuration")
        history = try reader.readList("history", limit: Limit.history)
        // Registered and DNS-resolved backends come on top of the configured ones, so only the input size bounds their
        // total.
        for entry in try reader.readList(of: BackendSnapshotEntry.self, "backends", limit: .max) {
            backends[entry.key] = entry.record
        }
        leader = try reader.readOptional("leader")
        virtualAddressHolder = try reader.readOptional("holder of the virtual addresses")
        for member in try reader.readList(of: MemberRecord.self, "members", limit: Limit.members) {
            members[member.id] = member
        }
        let desiredRoleLimit = Limit.members + Limit.removedMembers
        for entry in try reader.readList(of: DesiredRoleSnapshotEntry.self, "desired roles", limit: desiredRoleLimit) {
            desiredRoles[entry.node] = entry.role
        }
        drained = Set(try reader.readList("drained members", limit: Limit.members))
        journal.nextSequence = try reader.read()
        journal.entries = try reader.readList("journal", limit: Limit.journal)
        journal.evictsByGroup = level >= .second
        registrations = try reader.read()
        ticketKeys = try reader.read()
        scaling = try reader.read()
        let changes = try reader.read(UInt64.self)
        var lent: [IPAddress: VirtualIPLoan] = [:]
        let loanLimit = GatewayConfiguration.Limit.virtualAddresses
        for entry in try reader.readList(of: VirtualIPLoanSnapshotEntry.self, "loans", limit: loanLimit) {
            lent[entry.address] = entry.loan
        }
        loans = VirtualIPLoanTable(lent, changeCount: changes)
        if !reader.isAtEnd {
            let secret = try reader.readString("secret", limit: ClusterStateCommand.Limit.secretBytes)
            stickySecret = secret.isEmpty ? nil : secret
        }
        if !reader.isAtEnd { resolvedBackends = try reader.read() }
        if !reader.isAtEnd { consumers = try reader.read() }
        while !reader.isAtEnd { try readTaggedSection(&reader) }
        try reader.finish()
    }

    private mutating func readTaggedSection(_ reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        switch SnapshotSectionTag(rawValue: try reader.read()) {
        case .passwords:
            let limit = APIConsumers.Limit.consumers(at: level)
            for entry in try reader.readList(of: PasswordSnapshotEntry.self, "passwords", limit: limit) {
                consumers.entries[entry.name]?.password = entry.password
            }
        case .adminTokens: adminTokens = try reader.read()
        case .trust: trust = try reader.read()
        case .parts: parts = try reader.read()
        case .selectedBackends:
            for backend in try reader.readList(of: BackendKey.self, "selected backends", limit: .max) {
                selectedBackends[backend.upstream] = backend.address
            }
        case .kubernetesEndpoints: kubernetesEndpoints = try reader.read()
        case .cachePurges: cachePurges = try reader.read()
        case .signOuts: signOuts = try reader.read()
        case .certificates: certificates = try reader.read()
        case .secrets: secrets = try reader.read()
        case .issuerKeys: issuerKeys = try reader.read()
        case .drainedWithoutTimeout:
            let nodes = try reader.readList(of: NodeID.self, "members drained without a timeout", limit: Limit.members)
            guard level >= .fourth, drained.isSuperset(of: nodes) else {
                throw .invalid(label: "members drained without a timeout", offset: offset)
            }
            drainedWithoutTimeout = Set(nodes)
        case .problems: problems = try reader.read()
        case .removedSettings: removedSettings = try reader.read()
        case .previousCertificates: previousCertificates = try reader.readCertificates()
        case nil: throw .invalid(label: "section tag", offset: offset)
        }
    }
}

extension CommittedConfiguration: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        revision = try reader.read()
        source = try reader.readString("configuration", limit: ClusterStateCommand.Limit.sourceBytes)
        virtualAddresses = try reader.readList(
            "virtual addresses", limit: GatewayConfiguration.Limit.virtualAddresses)
        (spreadsAddresses, hasAddressRules, pauseTolerance) = try reader.readAddressSettings()
        author = try reader.readString("author", limit: GatewayLimits.nameBytes)
        message = try reader.readChangeMessage()
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(revision)
        writer.write(source)
        writer.write(list: virtualAddresses)
        writer.write(spreadsAddresses: spreadsAddresses, hasRules: hasAddressRules, pauseTolerance: pauseTolerance)
        writer.write(author)
        if writer.level >= .second { writer.write(message) }
        writer.write(at)
    }
}

private struct VirtualIPLoanSnapshotEntry: BinaryCodable {
    let address: IPAddress
    let loan: VirtualIPLoan

    init(key: IPAddress, value: VirtualIPLoan) {
        address = key
        loan = value
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        address = try reader.read()
        loan = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(address)
        writer.write(loan)
    }
}

private struct BackendSnapshotEntry: BinaryCodable {
    let key: BackendKey
    var record: ReplicatedBackendState

    init(key: BackendKey, value: ReplicatedBackendState) {
        self.key = key
        record = value
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        key = try reader.read()
        record = ReplicatedBackendState()
        record.mode = try reader.readEnum("mode")
        record.reports = try reader.readList("health reports", limit: ClusterStateCommand.Limit.nodes)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(record.mode.rawValue)
        writer.write(list: record.reports)
    }
}

extension HealthReport: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(node: try reader.read(), verdict: try reader.read(), since: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(node)
        writer.write(verdict)
        writer.write(since)
    }
}
