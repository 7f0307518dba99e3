import Configuration
import Model
import Posix
import State

extension ParsedAdminOperation {
    static func registration(_ request: AdminRequest) throws(Rejection) -> BackendRegistration {
        let document = try decodeBody(
            RegistrationDocument.self, in: request,
            example: #"{"address": "10.0.0.9:8080", "ttlSeconds": 15, "weight": 1}"#)
        if UnixSocketPath.isIntended(by: document.address) {
            throw rejection(400, BackendRegistration.socketRefusal.problem, BackendRegistration.socketRefusal.hint)
        }
        guard let address = SocketAddress(document.address), address.port > 0, !address.ip.isUnspecified,
            !address.ip.isMulticast
        else { throw rejection(400, "invalid backend address", "write it like 10.0.0.1:8080 or [fd00::1]:8080") }
        let (ttlRange, weights) = (BackendRegistrations.ttlRange, GatewayLimits.backendWeights)
        guard ttlRange.contains(document.ttlSeconds) else {
            throw rejection(400, "ttlSeconds is out of range", "use \(ttlRange.lowerBound) to \(ttlRange.upperBound)")
        }
        let weight = document.weight ?? 1
        guard weights.contains(weight) else {
            throw rejection(400, "weight is out of range", "use \(weights.lowerBound) to \(weights.upperBound)")
        }
        return BackendRegistration(address: address, weight: weight, timeToLiveSeconds: document.ttlSeconds)
    }
}

extension ParsedAdminOperation.PathParameters {
    func registration() throws(ParsedAdminOperation.Rejection) -> BackendRegistrationKey {
        guard Schema<String>.isName(self["name"]) else {
            throw ParsedAdminOperation.rejection(
                400, "invalid registration name in the path",
                "use 1 to 64 letters, digits, `-`, `_` or `.`, the first a letter or digit")
        }
        return BackendRegistrationKey(upstream: self["upstream"], id: self["name"])
    }
}
