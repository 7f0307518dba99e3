import Configuration
import Model
import Testing

@Suite struct RouteWeightEditTests {
    private static func file(_ weight: String = ", weight: 5", _ rest: String = "") -> String {
        """
        { listeners: [{ name: "web", port: 80 }],
          routes: [ // the order does not matter
            { path: "/", upstream: "a" },
            { name: "checkout", host: ["a.org", "b.org"], path: "/v1",
              split: [{ upstream: "a" /* stable */ }, { upstream: "b"\(weight) }] },
            { path: "/v2", split: [{ upstream: "a" }, { upstream: "b" }] },\(rest)
          ],
          upstreams: [{ name: "a", backends: ["10.0.0.1:80"] }, { name: "b", backends: ["10.0.0.2:80"] }] }
        """
    }

    @Test(arguments: ["checkout", "a.org/v1", "b.org/v1", "/v1"])
    func changesOnlyTheEditedWeight(route: String) throws {
        let edit = RouteWeightEdit(route: route, upstream: "b", weight: 20)
        let edited = try #require(try edit.applied(to: Self.file()))
        #expect(edited == Self.file(", weight: 20"))
        _ = try GatewayConfiguration.read(Array(edited.utf8), file: "edited")
        #expect(try edit.applied(to: edited) == nil)
        #expect(try edit.applied(to: Self.file("")) == Self.file(", weight: 20"))
        #expect(try RouteWeightEdit(route: route, upstream: "a", weight: 1).applied(to: edited) == nil)
    }

    @Test func unknownNameErrorListsKnownNames() {
        #expect(throws: RouteWeightEdit.EditError.unknownRoute("/", known: ["checkout", "/v2"])) {
            try RouteWeightEdit(route: "/", upstream: "a", weight: 1).applied(to: Self.file())
        }
        #expect(throws: RouteWeightEdit.EditError.unknownUpstream("c", route: "/v1", known: ["a", "b"])) {
            try RouteWeightEdit(route: "/v1", upstream: "c", weight: 1).applied(to: Self.file())
        }
        let another = "{ host: 'c.org', path: '/v1', split: [{ upstream: 'a' }, { upstream: 'b' }] }"
        #expect(throws: RouteWeightEdit.EditError.ambiguousRoute("/v1", known: ["checkout", "c.org/v1"])) {
            try RouteWeightEdit(route: "/v1", upstream: "b", weight: 1).applied(to: Self.file("", another))
        }
    }

    @Test func editsAlternativeSpellings() throws {
        let text = "{ routes: { host: 'a.org', split: [{ upstream: 'http://a', weight: '5' }, { upstream: 'b' }] } }"
        #expect(try RouteWeightEdit(route: "a.org/", upstream: "a:80", weight: 5).applied(to: text) == nil)
        #expect(
            try RouteWeightEdit(route: "a.org /", upstream: "http://a", weight: 7).applied(to: text)
                == text.replacing("'5'", with: "7"))
    }
}
