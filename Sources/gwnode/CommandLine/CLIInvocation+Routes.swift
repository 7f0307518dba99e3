import Configuration
import Model
import Posix

extension CLIInvocation {
    static func explanation(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let client = parsed.value("--client") ?? RequestToExplain.defaultClient
        guard let address = IPAddress(client) else {
            throw UsageError("--client \(printable(client)) is not an IP address such as 203.0.113.9")
        }
        guard let url = parsed.operands.last, url.contains("://") else {
            throw UsageError(
                "\(printable(parsed.operands.last ?? "")) is not a URL such as https://example.org/api")
        }
        let method = parsed.operands.count == 2 ? parsed.operands[0] : "GET"
        let request = RequestToExplain(method: method, url: url, headers: parsed.list("-H"), client: address)
        return .explain(
            try access(parsed), request, try format(parsed), consistency(parsed),
            assuming: try files(parsed.list("--file"), parsed))
    }

    static func routeWeight(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let weights = RouteWeightEdit.weightRange
        guard let weight = Int(parsed.operands[2]), weights.contains(weight) else {
            throw UsageError(
                "the weight \(printable(parsed.operands[2])) is not a number from \(weights.lowerBound) to "
                    + "\(weights.upperBound)")
        }
        let edit = RouteWeightEdit(route: parsed.operands[0], upstream: parsed.operands[1], weight: weight)
        return .setRouteWeight(try access(parsed), edit, ifRevision: try revision("--if-revision", parsed))
    }
}
