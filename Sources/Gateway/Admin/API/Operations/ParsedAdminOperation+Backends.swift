import Configuration
import Model
import Posix

extension ParsedAdminOperation {
    static func modeChange(_ request: AdminRequest, _ path: PathParameters) throws(Rejection) -> ParsedAdminOperation {
        let backend = try path.backend()
        let document = try decodeBody(
            BackendModeDocument.self, in: request, example: "{\"mode\": \"enabled\"}, \"draining\" or \"disabled\"")
        return .setMode(backend, document.mode)
    }

    static func backendSelection(_ request: AdminRequest, _ path: PathParameters) throws(Rejection)
        -> ParsedAdminOperation
    {
        let document = try decodeBody(
            SelectedBackendDocument.self, in: request, example: "{\"address\": \"10.0.0.1:5432\"}")
        guard let address = BackendAddress(document.address) else {
            throw rejection(400, "invalid address", "write it like 10.0.0.1:5432, [fd00::1]:5432 or unix:/run/app.sock")
        }
        return .selectBackend(BackendKey(upstream: path["upstream"], address: address))
    }

    static func backendEdit(_ request: AdminRequest, _ path: PathParameters) throws(Rejection)
        -> BackendConfigurationEdit
    {
        let backend = try path.backend()
        if request.body.isEmpty { return .put(backend, weight: nil) }
        let document = try decodeBody(BackendWeightDocument.self, in: request, example: "{\"weight\": 1}, or nothing")
        guard document.weight.map(GatewayLimits.backendWeights.contains) ?? true else {
            throw rejection(
                400, "weight is out of range",
                "use \(GatewayLimits.backendWeights.lowerBound) to \(GatewayLimits.backendWeights.upperBound)")
        }
        return .put(backend, weight: document.weight)
    }
}

extension ParsedAdminOperation.PathParameters {
    func backend() throws(ParsedAdminOperation.Rejection) -> BackendKey {
        BackendKey(upstream: self["upstream"], address: try address())
    }

    private func address() throws(ParsedAdminOperation.Rejection) -> BackendAddress {
        guard let address = BackendAddress(self["address"]) else {
            throw ParsedAdminOperation.rejection(
                400, "invalid address in the path",
                "write it like 10.0.0.1:8080, [fd00::1]:8080 or unix:%2Frun%2Fapp.sock")
        }
        return address
    }
}
