import HTTP
import Model
import Posix

/// The outcome of one case of `gwnode test`.
package struct RouteTestResult: Sendable {
    package let testCase: RouteTestCase
    /// One sentence for each expectation that is not met. The case has passed if there is none.
    package let failures: [String]
    /// Nil if the case has no valid request.
    package let explanation: ExplanationDocument?
}

/// Checks cases against one configuration, without a cluster.
package struct RouteTestRunner {
    private let gateway: ExplainedGateway
    private let routeLabels: Set<String>
    private let secretConditions: SecretConditions
    private let lacksMainFile: Bool

    /// - Parameter lacksMainFile: Whether the configuration has a part beside a main file that is only assumed.
    package init(_ configuration: GatewayConfiguration, lacksMainFile: Bool = false) {
        self.lacksMainFile = lacksMainFile
        var resolved: GatewayConfiguration = configuration
        var resolver: SecretResolver = SecretResolver { name in SecretText.reference(to: name) }
        resolved.resolveSecrets(with: &resolver)
        gateway = ExplainedGateway(resolved)
        secretConditions = SecretConditions(gateway.routes)
        routeLabels = Set(gateway.routes.map(\.label))
    }

    package func run(_ testCase: RouteTestCase) -> RouteTestResult {
        let explanation: Explanation
        do throws(RequestToExplainError) { explanation = try explain(testCase) } catch {
            return RouteTestResult(testCase: testCase, failures: [error.description], explanation: nil)
        }
        let check: ExpectationCheck = ExpectationCheck(
            testCase: testCase, explanation: explanation, gateway: gateway, routeLabels: routeLabels)
        let failures: [String] =
            doubt(about: explanation, of: testCase.request).map { [$0] }
            ?? testCase.expectations.compactMap(check.failure)
        return RouteTestResult(testCase: testCase, failures: failures, explanation: explanation.document)
    }

    /// Returns why the gateway might do otherwise than explained.
    private func doubt(about explanation: Explanation, of request: RequestToExplain) -> String? {
        if let doubt = explanation.doubt { return doubt }
        if lacksMainFile, let matter = Self.matterOfMainFile(in: explanation, of: request) {
            return "the main file decides \(matter); name that file too, or move the case to its tests"
        }
        guard !secretConditions.isEmpty, explanation.response != nil, let parsed = try? gateway.parse(request) else {
            return nil
        }
        return secretConditions.doubt(about: parsed, on: explanation.route)
    }

    /// Returns what the outcome depends on, if no route of the part decides it.
    private static func matterOfMainFile(in explanation: Explanation, of request: RequestToExplain) -> String? {
        guard let route = explanation.route else { return "what happens to a request that no route of the part gets" }
        if request.certificate != nil { return "whether clients are asked for a certificate" }
        if !route.listeners.isEmpty { return "which listener has this port" }
        guard case .gateway(.malformedRequest(.bodyTooLarge), _)? = explanation.response?.source else { return nil }
        return route.behavior.bodyBytes == nil ? "the body limit of a route without its own" : nil
    }

    /// A rejection counts only for a case that expects a status. Otherwise a typo in the URL would meet `upstream: null`.
    private func explain(_ testCase: RouteTestCase) throws(RequestToExplainError) -> Explanation {
        do throws(RequestToExplainError) { return try gateway.explainWithoutCluster(testCase.request) } catch {
            let expectsStatus: Bool = testCase.expectations.contains { if case .status = $0 { true } else { false } }
            guard expectsStatus, case .invalidRequest(let reason) = error else { throw error }
            return try gateway.explainRejection(of: testCase.request, with: reason)
        }
    }
}
