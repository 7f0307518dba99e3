import CLinux
import Glibc
import HTTP
import Model
import Posix
import State
import TLS

/// Asks ACME servers when each certificate should be renewed (RFC 9773), with at most one request a second.
struct ACMERenewalInfoPoller {
    private struct Check {
        var chain: [UInt8]
        var next = Instant.zero
        var suggestion: Int64?
        /// Whether the CA asked for the previous certificate to be renewed within a day of its arrival.
        var followsEarlyRenewal = false
    }

    private struct Server {
        /// The URL of the `renewalInfo` resource, or nil if the server has none or cannot be asked now.
        var url: String?
        var validUntil: Instant
        var failure: ACMEError?
    }

    private enum Stage {
        case directory(ACMEDirectoryRequest)
        case asking(HTTPClientRequest, identifier: String)
        case recording(seconds: Int64)
    }

    private static let requestInterval = Nanoseconds.seconds(1)
    private static let defaultInterval = Nanoseconds.seconds(6 * 3600)
    private static let intervals = Nanoseconds.seconds(60)...Nanoseconds.seconds(86_400)
    private static let pauseAfterFailure = Nanoseconds.seconds(3600)
    private static let daySeconds: Int64 = 86_400

    private var checks: [String: Check] = [:]
    private var servers: [String: Server] = [:]
    private var queue: [ACMEManagedName] = []
    private var current: (managed: ACMEManagedName, chain: [UInt8], stage: Stage)?
    private var nextRequest = Instant.zero

    var failures: [(directory: String, ACMEError)] {
        servers.compactMap { directory, server in server.failure.map { (directory, $0) } }.sorted { $0.0 < $1.0 }
    }

    /// Returns the time at which the name's certificate should be renewed, if the CA has suggested one to this node.
    func suggestion(for name: String, _ state: ReplicatedACMEState) -> Int64? {
        checks[name].flatMap { $0.chain == state.entries[name]?.chain ? $0.suggestion : nil }
    }

    mutating func stopLeading() { (current, queue) = (nil, []) }

    mutating func forget(_ names: [String]) { for name in names { checks[name] = nil } }

    /// Queues the certificates that are due for a check, unless some are still waiting.
    mutating func schedule(_ names: some Sequence<ACMEManagedName>, _ inputs: ACMEInputs) {
        guard queue.isEmpty, current == nil else { return }
        queue = names.filter { isDue($0, inputs) }.reversed()
    }

    private func isDue(_ managed: ACMEManagedName, _ inputs: ACMEInputs) -> Bool {
        if let server = servers[managed.directory], server.url == nil, inputs.now < server.validUntil { return false }
        guard let entry = inputs.state.entries[managed.name], entry.directory == managed.directory,
            entry.notAfterSeconds > inputs.wallTime.secondsSince1970
        else { return false }
        return checks[managed.name].map { inputs.now >= $0.next || $0.chain != entry.chain } ?? true
    }

    mutating func update(
        _ operations: inout ACMEOperations, _ inputs: ACMEInputs, isPaused: (_ directory: String) -> Bool
    ) {
        while current == nil, inputs.now >= nextRequest, let managed = queue.popLast() {
            if isDue(managed, inputs), !isPaused(managed.directory) { start(managed, inputs) }
        }
        while let (managed, chain, stage) = current {
            let request: HTTPClientRequest
            switch stage {
            case .directory(let directory): request = directory.request
            case .asking(let question, _): request = question
            case .recording(let seconds):
                let change = ACMEStateChange.Change.scheduleRenewal(name: managed.name, seconds: seconds)
                if inputs.state.entries[managed.name]?.chain == chain,
                    case .pending = operations.record(change, for: .renewalInfo, inputs)
                {
                    return
                }
                return current = nil
            }
            guard let result = operations.response(to: request, caFile: managed.settings.caFile, for: .renewalInfo)
            else { return }
            (current, nextRequest) = (nil, inputs.now + Self.requestInterval)
            switch result {
            case .success(let response): receive(response, managed, chain, stage, inputs)
            case .failure(let error): pause(managed, after: .unreachable(error), inputs)
            }
        }
    }

    private mutating func start(_ managed: ACMEManagedName, _ inputs: ACMEInputs) {
        guard let entry = inputs.state.entries[managed.name], let directory = HTTPURL(managed.directory) else { return }
        nextRequest = inputs.now + Self.requestInterval
        guard let server = servers[managed.directory], let base = server.url, inputs.now < server.validUntil else {
            return current = (managed, entry.chain, .directory(ACMEDirectoryRequest(directory)))
        }
        if checks[managed.name]?.chain != entry.chain {
            let previous = checks[managed.name].flatMap { try? Certificate.readAll($0.chain).first?.notAfterSeconds }
            let wasEarly = previous.map { entry.notAfterSeconds - Int64($0) < Self.daySeconds } ?? false
            checks[managed.name] = Check(chain: entry.chain, followsEarlyRenewal: wasEarly)
        }
        checks[managed.name]?.next = inputs.now + Self.defaultInterval
        guard let identifier = entry.renewalIdentifier,
            let url = HTTPURL(base + (base.hasSuffix("/") ? "" : "/") + identifier), url.isHTTPS
        else { return }
        current = (managed, entry.chain, .asking(HTTPClientRequest(.get, url), identifier: identifier))
    }

    private mutating func receive(
        _ response: HTTPClientResponse, _ managed: ACMEManagedName, _ chain: [UInt8], _ stage: Stage,
        _ inputs: ACMEInputs
    ) {
        switch stage {
        case .directory(var request):
            switch request.receive(response, at: inputs.wallTime) {
            case .redirected: current = (managed, chain, .directory(request))
            case .failed(let failure): pause(managed, after: failure, inputs)
            case .done(let directory):
                servers[managed.directory] = Server(
                    url: directory.renewalInfo?.value, validUntil: inputs.now + Self.defaultInterval)
                queue.append(managed)
            }
        case .asking(_, let identifier):
            let delay = response.retryAfter(at: inputs.wallTime)
            if response.status == 429 || response.status >= 500 {
                return pause(managed, after: .refused(response.problem, retryAfter: delay), inputs)
            }
            // The server may not know one certificate, which says nothing about the others.
            guard response.status == 200, let entry = inputs.state.entries[managed.name], entry.chain == chain else {
                return
            }
            guard let seconds = renewalTime(of: entry, managed.name, identifier, response.body) else {
                servers[managed.directory]?.failure = .unexpectedResponse("invalid renewal information")
                return
            }
            let interval = min(max(delay ?? Self.defaultInterval, Self.intervals.lowerBound), Self.intervals.upperBound)
            servers[managed.directory]?.failure = nil
            checks[managed.name]?.next = inputs.now + interval
            checks[managed.name]?.suggestion = seconds
            current = (managed, chain, .recording(seconds: seconds))
        case .recording: break
        }
    }

    private mutating func pause(_ managed: ACMEManagedName, after failure: ACMEError, _ inputs: ACMEInputs) {
        let length = max(Self.pauseAfterFailure, min(failure.retryAfter ?? .zero, Self.intervals.upperBound))
        // A server that was never known to offer renewal information has no problem with it.
        let known = servers[managed.directory]
        let isOffered = known?.url != nil || known?.failure != nil
        servers[managed.directory] = Server(validUntil: inputs.now + length, failure: isOffered ? failure : nil)
        checks[managed.name]?.next = inputs.now
    }

    /// Picks a time in the suggested window. It depends only on the certificate, so every leader picks the same.
    private func renewalTime(of entry: IssuedACMECertificate, _ name: String, _ identifier: String, _ body: [UInt8])
        -> Int64?
    {
        guard let window = ACMEMessages.decode(ACMEMessages.RenewalInfo.self, body)?.suggestedWindow,
            let start = Self.seconds(rfc3339: window.start), let end = Self.seconds(rfc3339: window.end), start < end
        else { return nil }
        let picked = start + Int64(StableHash.hash(identifier) % UInt64(end - start))
        let lifetime = max(0, entry.notAfterSeconds - entry.notBeforeSeconds)
        // A server that wants every certificate renewed at once gets that only once.
        let minimumAge = checks[name]?.followsEarlyRenewal == true ? min(Self.daySeconds, lifetime / 3) : 0
        return min(max(picked, entry.notBeforeSeconds + minimumAge), entry.notAfterSeconds - lifetime / 10)
    }

    /// Parses a time such as `2026-01-02T04:00:00.5+01:00` into seconds since 1970.
    private static func seconds(rfc3339 text: String) -> Int64? {
        let bytes = Array(text.uppercased().utf8)
        func number(_ start: Int, _ count: Int, _ range: ClosedRange<Int32>) -> Int32? {
            guard start + count <= bytes.count, bytes[start..<start + count].allSatisfy({ 0x30...0x39 ~= $0 }) else {
                return nil
            }
            let value = bytes[start..<start + count].reduce(Int32(0)) { $0 * 10 + Int32($1 - 0x30) }
            return range ~= value ? value : nil
        }
        guard let year = number(0, 4, 0...9999), let month = number(5, 2, 1...12), let day = number(8, 2, 1...31),
            let hour = number(11, 2, 0...23), let minute = number(14, 2, 0...59), let second = number(17, 2, 0...60),
            let zone = bytes[19...].firstIndex(where: { "Z+-".utf8.contains($0) })
        else { return nil }
        var time = tm()
        (time.tm_year, time.tm_mon, time.tm_mday) = (year - 1900, month - 1, day)
        (time.tm_hour, time.tm_min, time.tm_sec) = (hour, minute, second)
        let local = Int64(timegm(&time))
        if bytes[zone] == UInt8(ascii: "Z") { return local }
        guard let hours = number(zone + 1, 2, 0...23), let minutes = number(zone + 4, 2, 0...59) else { return nil }
        let offset = Int64(hours * 3600 + minutes * 60)
        return bytes[zone] == UInt8(ascii: "+") ? local - offset : local + offset
    }
}

extension IssuedACMECertificate {
    /// The certificate's identifier for renewal information (RFC 9773 section 4.1).
    package var renewalIdentifier: String? {
        (try? Certificate.readAll(chain))?.first?.issuerKeyAndSerial.map {
            "\(Base64.url.encode($0.issuerKey)).\(Base64.url.encode($0.serial))"
        }
    }
}
