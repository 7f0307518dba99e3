import HTTP
import Model
import Posix
import State
import TLS

/// Carrying out the steps of each order.
extension ACMEManager {
    mutating func startJob(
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
    mutating func advanceJob(_ name: String, _ inputs: ACMEInputs) {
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
            servers[directory]?.noteSuccess()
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
        guard inputs.level >= .third, let number = job.orderNumber else { return true }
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
        (unreplicatedOrders[name], pauses[name]) = (nil, nil)
        servers[job.managed.directory]?.noteSuccess()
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
            error, of: name, revision: inputs.revision, level: inputs.level, at: inputs.wallTime)
        if case .dueOnArrival = error, let job {
            // Storing the certificate has reset the count.
            record.count = max(record.count, job.earlierFailures &+ 1)
            record.retryAt = record.at + ACMEBackoff.pause(afterFailures: record.count, error)
        }
        // An order that keeps failing in another way is given up too, because a new one may fare better.
        let endsOrder = scope != .server && (error.endsOrder || record.count % Self.attemptsPerOrder == 0)
        if endsOrder {
            unreplicatedOrders[name] = nil
        } else if inputs.level < .third, let order = job?.order() {
            unreplicatedOrders[name] = order
        }
        failures[name] = .failed(name: name, record, endsOrder: endsOrder)
        pauses[name] = ACMEPause(ACMEBackoff.pause(afterFailures: record.count, error), inputs)
        servers[managed.directory]?.note(error, scope, isFirst: record.count == 1, inputs)
        operations.effects.append(.failed(name: name, error))
    }

    private static let attemptsPerOrder: UInt32 = 5

    mutating func recordFailures(_ inputs: ACMEInputs) {
        for (name, change) in failures.sorted(by: { $0.key < $1.key }) {
            if case .pending = operations.record(change, for: .order(name: name), inputs) { continue }
            failures[name] = nil
        }
    }
}
