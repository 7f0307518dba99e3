import Admin
import Configuration
import Model
import Testing

@Suite struct RejectionCauseTests {
    @Test(arguments: [
        (RejectionCause.noSuchPath, "no such path"),
        (.removedNode(12), "this is the certificate of node 12, which was removed from the cluster"),
    ])
    func aDetailRoundTripsInTheWordsOfTheLastRelease(cause: RejectionCause, detail: String) {
        #expect(cause.text == detail)
        #expect(RejectionCause(detail: detail, problems: []) == cause)
    }

    @Test(arguments: [("{ routes: [] }", RejectionCause?.some(.missingListeners)), ("{ listeners: 12 }", nil)])
    func theValidatorsLinesShowMissingListeners(file: String, cause: RejectionCause?) throws {
        let error = try #require(throws: ConfigurationProblems.self) {
            try GatewayConfiguration.read(Array(file.utf8), file: "part.json5")
        }
        #expect(RejectionCause(detail: "invalid", problems: error.problems.map(\.description)) == cause)
    }
}
