import HTTP
import Model
import Posix
import State

extension CLIInvocation {
    /// Parses the arguments of `backend add`, `backend weight` and `backend remove`.
    static func backendEdit(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let backend = BackendKey(upstream: parsed.operands[0], address: try address(parsed.operands[1]))
        let (access, revision) = (try access(parsed), try revision("--if-revision", parsed))
        if parsed.command == .backendRemove {
            return .removeBackend(access, backend, ifRevision: revision, isConfirmed: parsed.has("--yes"))
        }
        let isNew = parsed.command == .backendAdd
        let weight = try (isNew ? parsed.value("--weight") : parsed.operands[2]).map(weight)
        return .putBackend(access, backend, weight: weight, mustExist: !isNew, ifRevision: revision)
    }

    static func registration(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let (first, last) = (BackendRegistrations.ttlRange.lowerBound, BackendRegistrations.ttlRange.upperBound)
        let text = parsed.value("--ttl") ?? "30"
        let duration = parseDuration(text).flatMap { Int(exactly: Double($0.count) / 1e9) }
        guard let seconds = Int(text) ?? duration, BackendRegistrations.ttlRange.contains(seconds) else {
            throw UsageError("--ttl \(printable(text)) is not a number of seconds from \(first) to \(last)")
        }
        guard let address = try address(parsed.operands[2]).socketAddress else {
            throw UsageError("\(BackendRegistration.socketRefusal.problem); \(BackendRegistration.socketRefusal.hint)")
        }
        let registration = BackendRegistration(
            address: address, weight: try parsed.value("--weight").map(weight) ?? 1,
            timeToLiveSeconds: seconds)
        return .register(try access(parsed), try registrationKey(parsed), registration)
    }

    static func registrationKey(_ parsed: ParsedArguments) throws(UsageError) -> BackendRegistrationKey {
        BackendRegistrationKey(upstream: parsed.operands[0], id: parsed.operands[1])
    }

    static func address(_ text: String) throws(UsageError) -> BackendAddress {
        if UnixSocketPath.isIntended(by: text) {
            do throws(UnixSocketPath.ParseError) { return .unix(try UnixSocketPath(address: text)) } catch {
                throw UsageError("\(printable(text)) \(error.problem); \(error.hint)")
            }
        }
        guard let address = SocketAddress(text) else {
            if HostPort(parsing: text) != nil {
                throw UsageError(
                    "\(printable(text)) is a DNS name; DNS names are changed in the gateway file, and `gwnode backend list` "
                        + "shows their addresses")
            }
            throw UsageError("\(printable(text)) is not an address such as 10.0.0.1:8080 or [fd00::1]:8080")
        }
        return .tcp(address)
    }

    private static func weight(_ text: String) throws(UsageError) -> Int {
        guard let weight = Int(text), GatewayLimits.backendWeights.contains(weight) else {
            let (first, last) = (GatewayLimits.backendWeights.lowerBound, GatewayLimits.backendWeights.upperBound)
            throw UsageError("the weight \(printable(text)) is not a number from \(first) to \(last)")
        }
        return weight
    }
}
