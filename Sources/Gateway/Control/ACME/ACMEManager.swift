import Model
import Posix
import Raft
import State
import TLS

/// Decides which ACME certificates to order and when, and carries the orders out. It has no clock, sockets or threads:
/// each update returns the effects that the caller must perform. Every node runs one, but only the leader's acts.
package struct ACMEManager {
    enum Limit {
        /// The number of orders that start at once. Below feature level 3, the state has room for only one.
        static let activeJobs = 16
        /// The age after which an order no longer keeps others from starting.
        static let turn = Nanoseconds.seconds(60)
        static let jobs = 64
        static let scanInterval = Nanoseconds.seconds(2)
    }

    let readExternalKey: (_ path: String) throws(TLSError) -> [UInt8]
    private var wantedNames: [ACMEManagedName] = []
    private var challenges: [ACMEChallenge.Kind] = []
    /// The names that get certificates, which are as many of `wantedNames` as the feature level allows.
    private(set) var names: [String: ACMEManagedName] = [:]
    private var namesLevel: FeatureLevel?
    private var term: Term?
    private var nextScan = Instant.zero
    private var obsoleteNames: [String] = []
    private(set) var namesOverHourlyLimit = 0

    var operations = ACMEOperations()
    var pacer = ACMEOrderPacer()
    var servers: [String: ACMEServerState] = [:]
    var jobs: [String: ACMEIssuanceJob] = [:]
    /// The failures that are being recorded in the replicated state.
    var failures: [String: ACMEStateChange.Change] = [:]
    var pauses: [String: ACMEPause] = [:]
    /// The unfinished orders that the replicated state has no room for below feature level 3.
    var unreplicatedOrders: [String: ACMEOrderRecord] = [:]
    private(set) var renewalInfo = ACMERenewalInfoPoller()
    private(set) var recordRemover = ACMEDNSRecordRemover()
    /// The DNS settings of names that are no longer configured with any, for the records that they have left behind.
    private var formerDNSSettings: [String: DNSChallengeSettings] = [:]

    package init(readExternalKey: @escaping (_ path: String) throws(TLSError) -> [UInt8]) {
        self.readExternalKey = readExternalKey
    }

    var namesOverLimit: Int { wantedNames.count - names.count }

    /// - Parameter challenges: The challenge types that the listeners can respond to, in order of preference.
    package mutating func configure(_ wanted: [ACMEManagedName], challenges: [ACMEChallenge.Kind]) {
        for (name, managed) in names { if let dns = managed.settings.dns { formerDNSSettings[name] = dns } }
        (wantedNames, self.challenges, namesLevel) = (wanted, challenges, nil)
    }

    package mutating func complete(_ id: UInt64, with outcome: ACMETask.Outcome) {
        operations.complete(id, with: outcome)
    }

    /// Call after every event and periodically.
    ///
    /// - Parameter key: The key that seals private keys, or nil unless this node leads and may order certificates.
    package mutating func update(_ inputs: ACMEInputs, key: SealingKey?) -> [ACMEEffect] {
        pacer.observe(inputs) { [jobs] in jobs[$0] != nil }
        if term != nil, key == nil || term != inputs.term { stopLeading() }
        guard let key else {
            pacer.forgetOldOrders(at: inputs.now)
            return []
        }
        term = inputs.term
        if namesLevel != inputs.level { selectNames(inputs) }
        if inputs.now >= nextScan { scan(key, inputs) }
        for name in jobs.keys.sorted() { advanceJob(name, inputs) }
        recordFailures(inputs)
        if removeObsoleteNames(inputs) { startJobs(key, inputs) }
        recordFailures(inputs)
        renewalInfo.update(&operations, inputs) { [servers] in servers[$0]?.isPaused(inputs) == true }
        removeDNSRecords(inputs)
        defer { operations.effects = [] }
        return operations.effects
    }

    private mutating func stopLeading() {
        (term, jobs, failures, obsoleteNames, nextScan) = (nil, [:], [:], [], .zero)
        // Another leader may finish these orders and change the accounts.
        unreplicatedOrders = [:]
        for directory in servers.keys { servers[directory]?.doubtAccount() }
        operations.cancelAll()
        pacer.stopLeading()
        renewalInfo.stopLeading()
        recordRemover.stopLeading()
    }

    private func selectedNames(at level: FeatureLevel) -> ArraySlice<ACMEManagedName> {
        wantedNames.prefix(ReplicatedACMEState.Limit.names(at: level))
    }

    private mutating func selectNames(_ inputs: ACMEInputs) {
        let selected = Dictionary(selectedNames(at: inputs.level).map { ($0.name, $0) }) { first, _ in first }
        let (directories, withRecords) = (Set(selected.values.map(\.directory)), Set(inputs.state.dnsRecords.values))
        renewalInfo.forget(names.keys.filter { selected[$0] == nil })
        (names, namesLevel, nextScan) = (selected, inputs.level, .zero)
        servers = Dictionary(
            uniqueKeysWithValues: directories.map { [servers] in ($0, servers[$0] ?? ACMEServerState()) })
        pauses = pauses.filter { selected[$0.key] != nil }
        unreplicatedOrders = unreplicatedOrders.filter { selected[$0.key] != nil }
        formerDNSSettings = formerDNSSettings.filter { withRecords.contains($0.key) }
    }

    // MARK: Scheduling

    /// Sorts the names that are due into the servers' queues. This is the only work that grows with the number of
    /// names, and it depends on time, not on the number of orders.
    private mutating func scan(_ key: SealingKey, _ inputs: ACMEInputs) {
        nextScan = inputs.now + Limit.scanInterval
        pacer.forgetOldOrders(at: inputs.now)
        let (state, selected) = (inputs.state, selectedNames(at: inputs.level))
        obsoleteNames = state.obsoleteNames(besides: names.keys, level: inputs.level, at: inputs.wallTime)
        renewalInfo.schedule(selected, inputs)
        let due = selected.filter { isDue($0, key, inputs) }
        let used = pacer.ordersInLastHour(inputs)
        namesOverHourlyLimit = due.count { order(of: $0, state) == nil && used >= hourlyLimit(of: $0, state) }
        // Names that have not failed come first, and among them unfinished orders, then missing certificates, then
        // those that expire soonest.
        let ranked = due.enumerated().map { position, managed in
            let failures = state.failures[managed.name]?.count ?? 0
            let expiry = order(of: managed, state) == nil ? state.entries[managed.name]?.notAfterSeconds ?? 0 : .min
            return (failures, expiry, position)
        }
        for directory in servers.keys { servers[directory]?.queue = [] }
        for (_, _, position) in ranked.sorted(by: { $0 > $1 }) {
            servers[due[position].directory]?.queue.append(due[position].name)
        }
    }

    private func isDue(_ managed: ACMEManagedName, _ key: SealingKey, _ inputs: ACMEInputs) -> Bool {
        let (name, state) = (managed.name, inputs.state)
        let suggestion = renewalInfo.suggestion(for: name, state)
        // A name that has failed stays due, so that its problem ends with a certificate.
        let isWanted =
            state.isDue(managed, keyID: key.id, suggestion: suggestion, at: inputs.wallTime)
            || state.failures[name] != nil || order(of: managed, state) != nil
        return isWanted && jobs[name] == nil && failures[name] == nil && pauses[name]?.isOver(inputs) != false
            && state.mayAttempt(name, inputs.revision, at: inputs.wallTime)
    }

    /// Returns the unfinished order that the name can resume.
    private func order(of managed: ACMEManagedName, _ state: ReplicatedACMEState) -> ACMEOrderRecord? {
        (state.orders[managed.name] ?? unreplicatedOrders[managed.name]).flatMap {
            $0.directory == managed.directory && $0.options == managed.options ? $0 : nil
        }
    }

    /// Names that have failed leave a fifth of the hourly limit to the others.
    func hourlyLimit(of managed: ACMEManagedName, _ state: ReplicatedACMEState) -> Int {
        let limit = managed.settings.ordersPerHour ?? ACMESettings.defaultOrdersPerHour
        return state.failures[managed.name] == nil ? limit : limit - limit / 5
    }

    /// Returns true once no name is left to remove, so that there is room for the configured ones.
    private mutating func removeObsoleteNames(_ inputs: ACMEInputs) -> Bool {
        if obsoleteNames.isEmpty { return true }
        let batch = Array(obsoleteNames.prefix(GatewayLimits.legacyManagedNames))
        if case .pending = operations.record(.remove(batch), for: .nameRemoval, inputs) { return false }
        obsoleteNames.removeFirst(batch.count)
        return removeObsoleteNames(inputs)
    }

    /// Starts one name of each server in turn.
    private mutating func startJobs(_ key: SealingKey, _ inputs: ACMEInputs) {
        func load(_ directory: String) -> Int { jobs.values.count { $0.managed.directory == directory } }
        var directories = servers.filter { !$1.queue.isEmpty && !$1.isPaused(inputs) }.keys.map { (load($0), $0) }
            .sorted { $0 < $1 }.map(\.1)
        while !directories.isEmpty {
            directories = directories.filter { startNextJob(at: $0, key, inputs) }
        }
    }

    /// Returns false if the server's queue cannot move now.
    private mutating func startNextJob(at directory: String, _ key: SealingKey, _ inputs: ACMEInputs) -> Bool {
        guard let name = servers[directory]?.queue.last, name != recordRemover.current?.name,
            makeRoom(forFailedName: inputs.state.failures[name] != nil, inputs),
            !jobs.values.contains(where: { $0.isConfirmingAccount && $0.managed.directory == directory })
        else { return false }
        servers[directory]?.queue.removeLast()
        guard let managed = names[name], isDue(managed, key, inputs) else { return true }
        let order = order(of: managed, inputs.state)
        if order == nil {
            let expected = jobs.values.count { $0.orderURL == nil && $0.orderNumber == nil }
            guard pacer.ordersInLastHour(inputs) + expected < hourlyLimit(of: managed, inputs.state),
                !pacer.isTooSoon(for: name, at: inputs.now)
            else { return true }
        }
        startJob(managed, resuming: order, challenges: challenges, key, inputs)
        return true
    }

    private mutating func makeRoom(forFailedName hasFailed: Bool, _ inputs: ACMEInputs) -> Bool {
        let active = jobs.values.count { inputs.now < $0.startedAt + Limit.turn }
        let capacity = inputs.level < .third ? 1 : hasFailed ? Limit.jobs / 2 : Limit.jobs
        if jobs.count + failures.count < capacity { return active < Limit.activeJobs }
        // An order that the server keeps waiting gives way, and is resumed later.
        let overdue = jobs.filter { _, job in
            guard case .wait = job.run.step else { return false }
            return inputs.now >= job.startedAt + Limit.turn
        }
        if jobs.count >= capacity, inputs.level < .third || !hasFailed,
            let name = overdue.min(by: { ($0.value.startedAt, $0.key) < ($1.value.startedAt, $1.key) })?.key
        {
            jobs[name]?.run.abandon(.timedOut)
            advanceJob(name, inputs)
        }
        return false
    }

    private mutating func removeDNSRecords(_ inputs: ACMEInputs) {
        guard !inputs.state.dnsRecords.isEmpty || recordRemover.current != nil || !recordRemover.failures.isEmpty else {
            return
        }
        var (remover, operations) = (recordRemover, operations)
        remover.update(&operations, inputs) { name in
            // The CA may be reading the records of an order that this leader is about to resume.
            jobs[name] != nil
                || inputs.state.failures[name] == nil && names[name].flatMap { order(of: $0, inputs.state) } != nil
        } settings: { name in
            names[name]?.settings.dns ?? formerDNSSettings[name] ?? wantedNames.lazy.compactMap(\.settings.dns).first
        }
        (recordRemover, self.operations) = (remover, operations)
    }
}
