import HTTP
import Model
import Posix
import Synchronization

/// The reason why a step of a dns-01 challenge failed, in words for the operator.
package struct DNSChallengeError: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// Publishes and removes the TXT records of dns-01 challenges. Every call blocks, and may be repeated without harm.
package struct DNSChallengeClient: Sendable {
    private static let updateTimeout = Nanoseconds.seconds(15)
    private static let hookPollInterval = Nanoseconds.milliseconds(20)
    /// Many providers' APIs replace all values of a name at once, so concurrent hooks would lose each other's values.
    private static let hookLock = Lock(())

    private let settings: DNSChallengeSettings
    private let hook: NodeConfiguration.Hook?
    private let sources: DNSConfigurationSources

    /// - Parameter settings: The settings with their secrets resolved.
    package init(_ settings: DNSChallengeSettings, hook: NodeConfiguration.Hook?, sources: DNSConfigurationSources) {
        self.settings = settings
        self.hook = hook
        self.sources = sources
    }

    /// Returns the name at which the CA will look for the record of a certificate's name, which may be a wildcard.
    package func recordName(for name: String) throws(DNSChallengeError) -> String {
        if settings.provider == .hook { _ = try configuredHook() }
        return try inspector().recordName(for: name.trimmingPrefix("*."))
    }

    package func add(_ record: DNSChallengeRecord) throws(DNSChallengeError) {
        do throws(DNSChallengeError) { try perform(.add, record) } catch {
            throw DNSChallengeError("cannot add the TXT record at \(record.name): \(error)")
        }
    }

    package func remove(_ record: DNSChallengeRecord) throws(DNSChallengeError) { try perform(.remove, record) }

    /// Asks each checked server once, and throws if one of them lacks the record.
    package func checkPropagation(of record: DNSChallengeRecord) throws(DNSChallengeError) {
        try inspector().checkPropagation(of: record)
    }

    private func perform(_ operation: DNSUpdate.Operation, _ record: DNSChallengeRecord) throws(DNSChallengeError) {
        _ = try DNSQuestion.asking(record.name, .text)
        guard Base64.url.decode(record.value.utf8) != nil, 1...255 ~= record.value.utf8.count else {
            throw DNSChallengeError("the value for \(record.name) is not that of a challenge")
        }
        switch settings.provider {
        case .hook: try runHook(operation, record)
        case .update(let server, let key): try update(operation, record, on: server, key: key)
        }
    }

    private func update(
        _ operation: DNSUpdate.Operation, _ record: DNSChallengeRecord, on server: HostPort, key: TSIGKey
    ) throws(DNSChallengeError) {
        let inspector = try inspector()
        let zone = try inspector.zone(of: record.name)
        var failure = ""
        for address in inspector.primary {
            let update = try DNSUpdate(
                operation, record, in: zone, key: key, id: .random(in: .min ... .max),
                secondsSince1970: UInt64(clamping: WallTime.now().millisecondsSince1970 / 1000))
            let response: DNSMessage
            do throws(DNSExchange.Failure) {
                // Over UDP, a delayed copy of an addition could arrive after the removal.
                response = try DNSExchange(update.bytes, to: address, usesTCP: true, match: update.response)
                    .response(within: Self.updateTimeout)
            } catch {
                failure = error.description
                continue
            }
            do throws(DNSChallengeError) { return try update.check(response) } catch {
                throw DNSChallengeError("name server \(server): \(error)")
            }
        }
        throw DNSChallengeError("name server \(server): \(failure); check acme.dns.server, and that TCP reaches it")
    }

    private func configuredHook() throws(DNSChallengeError) -> NodeConfiguration.Hook {
        guard let hook else {
            throw DNSChallengeError("acme.dns needs a hook, but the leader has none; set dnsHook in every node file")
        }
        return hook
    }

    /// The arguments are those of lego's `exec` provider, so that scripts for it work unchanged.
    private func runHook(_ operation: DNSUpdate.Operation, _ record: DNSChallengeRecord) throws(DNSChallengeError) {
        let hook = try configuredHook()
        let arguments = [operation == .add ? "present" : "cleanup", "\(record.name).", record.value]
        let problem = Self.hookLock.withLock { _ -> String? in
            do throws(SystemError) {
                let process = try HookProcess(hook.path, arguments, until: .now() + hook.timeout)
                while true {
                    if let outcome = process.poll(at: .now()) {
                        for line in outcome.output { Log.info("acme: dnsHook output: \(line)") }
                        let lastLine = outcome.output.last.map { ": \($0.prefix(200))" } ?? ""
                        return outcome.hasSucceeded ? nil : outcome.text + lastLine
                    }
                    sleep(for: Self.hookPollInterval)
                }
            } catch { return "\(error); \(error.hint)" }
        }
        if let problem { throw DNSChallengeError("dnsHook \(hook.path): \(problem)") }
    }

    private func inspector() throws(DNSChallengeError) -> DNSZoneInspector {
        var primary: [SocketAddress] = []
        if case .update(let server, _) = settings.provider {
            let (found, problem) = server.numericAddress.map { ([$0.ip], "") } ?? sources.lookUp(server.host)
            if found.isEmpty { throw DNSChallengeError("cannot resolve acme.dns.server \(server.host): \(problem)") }
            primary = found.map { SocketAddress(ip: $0, port: server.port) }
        }
        return DNSZoneInspector(
            resolvers: sources.allServers, primary: primary, checkServers: settings.checkServers,
            lookUp: sources.lookUp, ask: Self.ask)
    }

    /// Asks over UDP, and then over TCP if that brings no complete response.
    private static func ask(_ question: DNSQuestion, of server: SocketAddress) throws(DNSExchange.Failure) -> DNSMessage
    {
        func response(usesTCP: Bool) throws(DNSExchange.Failure) -> DNSMessage {
            try DNSExchange.asking(question, of: server, usesTCP: usesTCP, usesEDNS: false).response(
                within: .seconds(5))
        }
        let datagram = try? response(usesTCP: false)
        let message = if let datagram, !datagram.isTruncated { datagram } else { try response(usesTCP: true) }
        guard message.code == .success || message.code == .noSuchName else {
            throw DNSExchange.Failure(message.code.description)
        }
        guard message.answers != nil else { throw DNSExchange.Failure("invalid answer") }
        return message
    }
}

extension DNSQuestion {
    static func asking(_ name: String, _ recordType: RecordType) throws(DNSChallengeError) -> DNSQuestion {
        guard let question = DNSQuestion(name, recordType) else {
            throw DNSChallengeError("\(name) is too long for DNS, or has characters that no host name has")
        }
        return question
    }
}
