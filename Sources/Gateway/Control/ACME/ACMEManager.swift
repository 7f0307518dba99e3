import HTTP
import Model
import Posix
import Raft
import State
import TLS

/// Decides which ACME certificates to order and when, and carries the orders out. It has no clock, sockets or threads:
/// each update returns the effects that the caller must perform. Every node runs one, but only the leader's acts.
package struct ACMEManager {
    enum Limit {
        /// The number of orders that start at once.
        static let activeJobs = 16
        /// The age after which an order no longer keeps others from starting.
        static let turn = Nanoseconds.seconds(60)
        static let jobs = 64
        static let namesPerRemoval: Int = 500
        static let scanInterval = Nanoseconds.seconds(2)
    }

    private let readExternalKey: (_ path: String) throws(TLSError) -> [UInt8]
    private var wantedNames: [ACMEManagedName] = []
    private var challenges: [ACMEChallenge.Kind] = []
    /// The names that get certificates, which are as many of `wantedNames` as the state has room for.
    private(set) var names: [String: ACMEManagedName] = [:]
    private var hasNewNames: Bool = true
    private var term: Term?
    private var nextScan = Instant.zero
    private var obsoleteNames: [String] = []
    private var namesOverHourlyLimit = 0

    private var operations = ACMEOperations()
    private var pacer = ACMEOrderPacer()
    private var servers: [String: ACMEServerState] = [:]
    private var jobs: [String: ACMEIssuanceJob] = [:]
    /// The failures that are being recorded in the replicated state.
    private var failures: [String: ACMEStateChange.Change] = [:]
    private var pauses: [String: ACMEPause] = [:]
    private(set) var renewalInfo = ACMERenewalInfoPoller()
    private var recordRemover = ACMEDNSRecordRemover()
    /// The DNS settings of names that are no longer configured with any, for the records that they have left behind.
    private var formerDNSSettings: [String: DNSChallengeSettings] = [:]

    package init(readExternalKey: @escaping (_ path: String) throws(TLSError) -> [UInt8]) {
        self.readExternalKey = readExternalKey
    }

    private var namesOverLimit: Int { wantedNames.count - names.count }

    /// - Parameter challenges: The challenge types that the listeners can respond to, in order of preference.
    package mutating func configure(_ wanted: [ACMEManagedName], challenges: [ACMEChallenge.Kind]) {
        for (name, managed) in names { if let dns = managed.settings.dns { formerDNSSettings[name] = dns } }
        (wantedNames, self.challenges, hasNewNames) = (wanted, challenges, true)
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
        if hasNewNames { selectNames(inputs) }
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
        // Another leader may change the accounts.
        for directory in servers.keys { servers[directory]?.doubtAccount() }
        operations.cancelAll()
        pacer.stopLeading()
        renewalInfo.stopLeading()
        recordRemover.stopLeading()
    }

    private var selectedNames: ArraySlice<ACMEManagedName> { wantedNames.prefix(GatewayLimits.managedNames) }

    private mutating func selectNames(_ inputs: ACMEInputs) {
        let selected = Dictionary(selectedNames.map { ($0.name, $0) }) { first, _ in first }
        let (directories, withRecords) = (Set(selected.values.map(\.directory)), Set(inputs.state.dnsRecords.values))
        renewalInfo.forget(names.keys.filter { selected[$0] == nil })
        (names, hasNewNames, nextScan) = (selected, false, .zero)
        servers = Dictionary(
            uniqueKeysWithValues: directories.map { [servers] in ($0, servers[$0] ?? ACMEServerState()) })
        let domains = Set(selected.values.map(\.registeredDomain))
        for directory in directories { servers[directory]?.keepDomains(domains) }
        pauses = pauses.filter { selected[$0.key] != nil }
        formerDNSSettings = formerDNSSettings.filter { withRecords.contains($0.key) }
    }

    // MARK: Scheduling

    /// Sorts the names that are due into the servers' queues. This is the only work that grows with the number of
    /// names, and it depends on time, not on the number of orders.
    private mutating func scan(_ key: SealingKey, _ inputs: ACMEInputs) {
        nextScan = inputs.now + Limit.scanInterval
        pacer.forgetOldOrders(at: inputs.now)
        let (state, selected) = (inputs.state, selectedNames)
        obsoleteNames = state.obsoleteNames(besides: names.keys, at: inputs.wallTime)
        renewalInfo.schedule(selected, inputs)
        let due = selected.filter { isDue($0, key, inputs) }
        let used = pacer.ordersInLastHour(inputs)
        namesOverHourlyLimit = due.count { order(of: $0, state) == nil && used >= hourlyLimit(of: $0, state) }
        // Names that have not failed come first, and among them those with an unfinished order.
        let ranked = due.enumerated().map { position, managed in
            let urgency: Int64 = order(of: managed, state) == nil ? managed.secondsUntilOverdue(inputs) : .min
            return (state.failures[managed.name]?.count ?? 0, urgency, position)
        }
        for directory in servers.keys { servers[directory]?.queue = [] }
        for (_, _, position) in ranked.sorted(by: { $0 > $1 }) {
            servers[due[position].directory]?.queue.append(due[position].name)
        }
    }

    private mutating func noteSuccess(of managed: ACMEManagedName, _ inputs: ACMEInputs) {
        servers[managed.directory]?.noteSuccess(newDomain: managed.newDomain(in: inputs.state))
    }

    private func isDue(_ managed: ACMEManagedName, _ key: SealingKey, _ inputs: ACMEInputs) -> Bool {
        let (name, state) = (managed.name, inputs.state)
        let suggestion = renewalInfo.suggestion(for: name, state)
        // A name that has failed stays due, so that its problem ends with a certificate.
        let isWanted =
            state.isDue(managed, keyID: key.id, suggestion: suggestion, at: inputs.wallTime)
            || state.failures[name] != nil || order(of: managed, state) != nil
        // `certificates renew` shortens the replicated backoff.
        let isShortened: Bool = state.failures[name].map { $0.retryAt <= $0.at + ACMEBackoff.minimum } ?? false
        return isWanted && jobs[name] == nil && failures[name] == nil
            && pauses[name]?.isOver(inputs, isShortened: isShortened) != false
            && state.mayAttempt(name, inputs.revision, at: inputs.wallTime)
    }

    /// Returns the unfinished order that the name can resume.
    private func order(of managed: ACMEManagedName, _ state: ReplicatedACMEState) -> ACMEOrderRecord? {
        state.orders[managed.name].flatMap {
            $0.directory == managed.directory && $0.options == managed.options ? $0 : nil
        }
    }

    /// Names that have failed leave a fifth of the hourly limit to the others.
    private func hourlyLimit(of managed: ACMEManagedName, _ state: ReplicatedACMEState) -> Int {
        let limit = managed.settings.ordersPerHour ?? ACMESettings.defaultOrdersPerHour
        return state.failures[managed.name] == nil ? limit : limit - limit / 5
    }

    /// Returns true once no name is left to remove, so that there is room for the configured ones.
    private mutating func removeObsoleteNames(_ inputs: ACMEInputs) -> Bool {
        if obsoleteNames.isEmpty { return true }
        let batch = Array(obsoleteNames.prefix(Limit.namesPerRemoval))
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
            if let domain = managed.newDomain(in: inputs.state),
                servers[directory]?.pausesFirstOrders(in: domain, inputs) == true
            {
                return true
            }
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
        let capacity = hasFailed ? Limit.jobs / 2 : Limit.jobs
        if jobs.count + failures.count < capacity { return active < Limit.activeJobs }
        // An order that the server keeps waiting gives way, and is resumed later.
        let overdue = jobs.filter { _, job in
            guard case .wait = job.run.step else { return false }
            return inputs.now >= job.startedAt + Limit.turn
        }
        if jobs.count >= capacity, !hasFailed,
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

    // MARK: The steps of each order

    private mutating func startJob(
        _ managed: ACMEManagedName, resuming order: ACMEOrderRecord?, challenges: [ACMEChallenge.Kind],
        _ key: SealingKey, _ inputs: ACMEInputs
    ) {
        let server = servers[managed.directory] ?? ACMEServerState()
        let stored = inputs.state.accounts[managed.directory].flatMap { $0 == server.refusedAccount ? nil : $0 }
        do throws(TLSError) {
            let account = try ACMEAccountKey(stored, for: managed, key)
            var externalKey: [UInt8]?
            if account.account == nil, let path = managed.settings.externalAccount?.key {
                externalKey = try readExternalKey(path)
            }
            jobs[managed.name] = try ACMEIssuanceJob(
                managed, account, updatesAccount: !server.isAccountConfirmed(for: managed.settings),
                externalKey: externalKey, order: order, challenges: challenges, key, inputs)
            advanceJob(managed.name, inputs)
        } catch {
            fail(managed, .tlsError(error), .server, nil, inputs)
        }
    }

    /// Performs the steps of a job until one has to wait.
    private mutating func advanceJob(_ name: String, _ inputs: ACMEInputs) {
        guard var job = jobs.removeValue(forKey: name) else { return }
        let activity = ACMEOperations.Activity.order(name: name)
        let isWanted =
            names[name].map { $0.directory == job.managed.directory && $0.options == job.managed.options } ?? false
        // A task that is still running may add a TXT record, which must not be removed before that.
        guard isWanted else {
            return operations.isRunningTask(activity) ? jobs[name] = job : operations.cancel(activity)
        }
        while true {
            do throws(ACMEError) {
                switch try perform(&job, inputs) {
                case .waiting: return jobs[name] = job
                case .advanced: continue
                case .finished: return operations.cancel(activity)
                }
            } catch { job.run.abandon(error) }
        }
    }

    private enum Progress { case waiting, advanced, finished }

    private mutating func perform(_ job: inout ACMEIssuanceJob, _ inputs: ACMEInputs) throws(ACMEError) -> Progress {
        let (name, directory) = (job.managed.name, job.managed.directory)
        switch job.run.step {
        case .send(let request):
            guard
                let result = operations.response(
                    to: request, caFile: job.managed.settings.caFile, for: .order(name: name))
            else { return .waiting }
            job.run.receive(result, at: inputs.now, inputs.wallTime)
            return .advanced
        case .wait(let end): if inputs.now < end { return .waiting }
        case .storeAccount(let url):
            let account = ACMEAccount(url: url, key: job.accountKey.sealed)
            guard try record(.account(directory: directory, account), of: name, inputs) else { return .waiting }
            servers[directory]?.confirmAccount(for: job.managed.settings, contactProblem: job.run.contactProblem)
            job.isConfirmingAccount = false
        case .reserveOrder: guard try reserveOrder(&job, inputs) else { return .waiting }
        case .storeOrder(let url):
            job.orderURL = url
            guard try store(job.order(), inputs) else { return .waiting }
            noteSuccess(of: job.managed, inputs)
            operations.effects.append(.ordered(name: name))
        case .publishChallenges(let challenges): guard try publish(challenges, &job, inputs) else { return .waiting }
        case .issued(let chain): return try finish(&job, with: chain, inputs) ? .finished : .waiting
        case .failed(let failure):
            if !retriesWithNewAccount(job, after: failure, inputs) {
                fail(job.managed, failure, job.run.scope(of: failure), job, inputs)
            }
            return .finished
        }
        job.run.proceed(at: inputs.now)
        return .advanced
    }

    /// Returns true once the replicated state has the change.
    private mutating func record(_ change: ACMEStateChange.Change, of name: String, _ inputs: ACMEInputs)
        throws(ACMEError) -> Bool
    {
        switch operations.record(change, for: .order(name: name), inputs) {
        case .pending: return false
        case .done: return true
        case .refused(let refusal): throw .notStored("\(refusal)")
        }
    }

    private mutating func store(_ order: ACMEOrderRecord?, _ inputs: ACMEInputs) throws(ACMEError) -> Bool {
        guard let order else { return true }
        return try record(.order(order), of: order.name, inputs)
    }

    /// The order is counted before it is placed, so that a leader that fails in between cannot exceed the limit.
    private mutating func reserveOrder(_ job: inout ACMEIssuanceJob, _ inputs: ACMEInputs) throws(ACMEError) -> Bool {
        let name = job.managed.name
        if job.orderNumber == nil {
            if pacer.isTooSoon(for: name, at: inputs.now) { return false }
            let limit = hourlyLimit(of: job.managed, inputs.state)
            guard pacer.ordersInLastHour(inputs) < limit else { throw .tooManyOrders(perHour: limit) }
            (job.orderNumber, job.orderURL) = (pacer.reserve(for: name, inputs), nil)
        }
        guard let number = job.orderNumber else { return true }
        return try record(.countOrder(number: number), of: name, inputs)
    }

    private mutating func publish(
        _ challenges: [ACMEChallenge], _ job: inout ACMEIssuanceJob, _ inputs: ACMEInputs
    ) throws(ACMEError) -> Bool {
        if let original = job.managed.settings.dns {
            // The wait for a record can be long, so corrected settings apply at once.
            let settings = names[job.managed.name]?.settings.dns ?? original
            var publication = job.publication ?? ACMEDNSPublication(challenges, of: job.managed.name)
            defer { job.publication = publication }
            return try publication.advance(settings, &operations, inputs)
        }
        guard try store(job.order(showing: challenges.first), inputs) else { return false }
        var readiness = job.readiness ?? ACMEChallengeReadiness(at: inputs.now)
        defer { job.readiness = readiness }
        return readiness.isReady(inputs)
    }

    private mutating func finish(_ job: inout ACMEIssuanceJob, with chain: [UInt8], _ inputs: ACMEInputs)
        throws(ACMEError) -> Bool
    {
        let name = job.managed.name
        if job.certificate == nil {
            do throws(TLSError) {
                if let warning = try job.accept(chain, at: inputs.wallTime) {
                    operations.effects.append(.warning(warning))
                }
            } catch { throw .unusableCertificate(error) }
        }
        guard let certificate = job.certificate else { return true }
        let now = inputs.wallTime.secondsSince1970
        let tooShort = ACMEError.dueOnArrival(expiry: WallTime(secondsSince1970: Int(certificate.notAfterSeconds)))
        // An expired certificate must not displace one that still works.
        if certificate.notAfterSeconds <= now, inputs.state.entries[name]?.notAfterSeconds ?? .min > now {
            throw tooShort
        }
        guard try record(.issued(name: name, certificate), of: name, inputs) else { return false }
        pauses[name] = nil
        servers[job.managed.directory]?.noteSuccess(newDomain: nil)
        operations.effects.append(.issued(name: name))
        if certificate.renewalSeconds <= now { fail(job.managed, tooShort, .name, job, inputs) }
        return true
    }

    private mutating func retriesWithNewAccount(_ job: ACMEIssuanceJob, after failure: ACMEError, _ inputs: ACMEInputs)
        -> Bool
    {
        let directory = job.managed.directory
        guard case .accountRefused = failure, let used = job.accountKey.account,
            let current = inputs.state.accounts[directory]
        else { return false }
        // Another name may have replaced the account meanwhile.
        if current.url == used.url, current.key == job.accountKey.sealed || current == used {
            let isKnown = servers[directory]?.refusedAccount == current
            guard servers[directory]?.replace(current, at: inputs.now) == true else { return false }
            if !isKnown { operations.effects.append(.warning("\(failure); registering a new account at \(directory)")) }
        }
        if job.orderNumber != nil, job.orderURL == nil { pacer.release(job.managed.name) }
        servers[directory]?.queue.append(job.managed.name)
        return true
    }

    private mutating func fail(
        _ managed: ACMEManagedName, _ error: ACMEError, _ scope: ACMEIssuanceStateMachine.FailureScope,
        _ job: ACMEIssuanceJob?, _ inputs: ACMEInputs
    ) {
        let name = managed.name
        var record = inputs.state.failureRecord(
            error, of: name, revision: inputs.revision, at: inputs.wallTime)
        if case .dueOnArrival = error, let job {
            // Storing the certificate has reset the count.
            record.count = max(record.count, job.earlierFailures &+ 1)
            record.retryAt = record.at + ACMEBackoff.pause(afterFailures: record.count, error)
        }
        // An order that keeps failing in another way is given up too, because a new one may fare better.
        let endsOrder = scope != .server && (error.endsOrder || record.count % Self.attemptsPerOrder == 0)
        failures[name] = .failed(name: name, record, endsOrder: endsOrder)
        pauses[name] = ACMEPause(ACMEBackoff.pause(afterFailures: record.count, error), inputs)
        let domain = managed.newDomain(in: inputs.state)
        servers[managed.directory]?.note(error, scope, isFirst: record.count == 1, newDomain: domain, inputs)
        operations.effects.append(.failed(name: name, error))
    }

    private static let attemptsPerOrder: UInt32 = 5

    private mutating func recordFailures(_ inputs: ACMEInputs) {
        for (name, change) in failures.sorted(by: { $0.key < $1.key }) {
            if case .pending = operations.record(change, for: .order(name: name), inputs) { continue }
            failures[name] = nil
        }
    }

    package static let problemPrefix = "ACME: "

    /// Returns the problems that only the leader knows of. The failures of single names are in the replicated state.
    package func problems(_ inputs: ACMEInputs) -> [ClusterProblem] {
        var problems: [ClusterProblem] = []
        func add(_ subject: String, _ summary: String, effect: String) {
            problems.append(
                ClusterProblem(
                    Self.problemPrefix + subject, .warning,
                    summary: summary.shortenedKeepingLinks(toBytes: ClusterProblem.Limit.textBytes), effect: effect,
                    since: inputs.wallTime))
        }
        for (directory, server) in servers.sorted(by: { $0.key < $1.key }) {
            if let pause = server.widestPause(inputs) {
                add(
                    "server \(directory)",
                    "\(pause.orders) at \(directory) pause for \(Int(pause.time.length.seconds)) s: \(pause.cause)",
                    effect: "other names wait for their certificates; \(pause.cause.hint)")
            }
            if let problem = server.contactProblem {
                add(
                    "contact at \(directory)", "\(directory) did not accept acme.email: \(problem)",
                    effect: "the CA's notices go to the previous address")
            }
        }
        for (directory, failure) in renewalInfo.failures where servers[directory] != nil {
            add(
                "renewal information of \(directory)", "no renewal information from \(directory): \(failure)",
                effect: "certificates are renewed at the known times, even if the CA plans to revoke them earlier")
        }
        if namesOverHourlyLimit > 0 {
            add(
                "orders per hour", "the limit of orders per hour is reached",
                effect:
                    "\(counted(namesOverHourlyLimit, "certificate")) will be ordered later; acme.ordersPerHour sets the limit"
            )
        }
        if namesOverLimit > 0 {
            add(
                "names", "only the first \(names.count) names get certificates",
                effect:
                    "the HTTPS clients of \(counted(namesOverLimit, "name")) get no valid certificate; use wildcards")
            problems[problems.count - 1].severity = .degraded
        }
        if let (record, failure) = recordRemover.failures.min(by: { $0.key.value < $1.key.value }) {
            add(
                "TXT records", "cannot remove the TXT record \(record.value) of \(record.name): \(failure.reason)",
                effect: "\(counted(recordRemover.failures.count, "record")) left in the zone; gwnode retries for a day")
        }
        return problems
    }
}
