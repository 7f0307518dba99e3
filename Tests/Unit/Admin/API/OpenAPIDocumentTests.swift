import Admin
import FoundationEssentials
import HTTP
import Model
import Posix
import Testing

/// Checks the OpenAPI document against the admin routes. The suite `api` checks it against the responses of a
/// real cluster.
@Suite struct OpenAPIDocumentTests {
    private static let document = OpenAPIDocument.make(version: "0.1.0")

    /// Returns the segments of the operation's path, with sample values for its parameters.
    private static func path(of operation: AdminOperation) -> [String] {
        let values = [
            "{upstream}": "app", "{address}": "10.0.0.1:80", "{id}": "4", "{key}": "deploy/lock", "{name}": "web-1",
            "{route}": "/v1", "{consumer}": "mobile", "{secret}": "chat", "{certificate}": "shop",
            "{host}": "shop.test",
        ]
        return operation.endpoint.template.split(separator: "/").map { values[String($0)] ?? String($0) }
    }

    private static func request(_ method: HTTPMethod, _ path: [String], _ body: String = "") -> AdminRequest {
        AdminRequest(
            method: method, path: path, fields: .init(host: "127.0.0.1"), body: Array(body.utf8),
            author: "127.0.0.1")
    }

    @Test(arguments: AdminOperation.allCases)
    func everyOperationIsRoutedAsDescribed(operation: AdminOperation) throws {
        let endpoint = operation.endpoint
        let found = try AdminOperation.find(Self.request(endpoint.method, Self.path(of: operation)))
        #expect(found.operation == operation)
        #expect(!found.parameters.values.contains { $0.isEmpty || $0.contains("{") })
        if endpoint.method == .get {
            #expect(try AdminOperation.find(Self.request(.head, Self.path(of: operation))).operation == operation)
        }
        do {
            _ = try AdminOperation.find(Self.request(.patch, Self.path(of: operation)))
            Issue.record("PATCH is routed")
        } catch {
            #expect(error.response.status == 405)
            #expect(error.response.allow?.contains("\(endpoint.method)".uppercased()) == true)
        }
    }

    @Test(arguments: AdminOperation.allCases)
    func everyOperationIsDescribed(operation: AdminOperation) throws {
        let endpoint = operation.endpoint
        let description = try #require(Self.document["paths"]?[endpoint.template]?["\(endpoint.method)"])
        #expect(description["operationId"] == .string(operation.rawValue))
        let responses = try #require(description["responses"])
        #expect(responses.members.contains { $0.name.hasPrefix("2") } && responses["400"] != nil)
        let declared = (description["parameters"]?.elements ?? []).filter { $0["in"] == "path" }.map { $0["name"] }
        let inTemplate = endpoint.template.split(separator: "/").filter { $0.hasPrefix("{") }.map {
            JSONValue.string(String($0.dropFirst().dropLast()))
        }
        #expect(declared == inTemplate)
    }

    @Test func nothingElseIsDescribed() throws {
        let paths = try #require(Self.document["paths"]?.members)
        #expect(paths.reduce(0) { $0 + $1.value.members.count } == AdminOperation.allCases.count)
    }

    @Test func everyReferenceResolvesAndEverySchemaIsReferenced() throws {
        let schemas = try #require(Self.document["components"]?["schemas"]?.members)
        var references: Set<String> = []
        func collect(_ value: JSONValue) {
            if case .string(let name)? = value["$ref"] { references.insert(name) }
            for part in value.members.map(\.value) + value.elements { collect(part) }
        }
        collect(Self.document)
        #expect(references == Set(schemas.map { "#/components/schemas/\($0.name)" }))
    }

    /// Schemas are derived by running each type's decoder without input. This test spot-checks the results.
    @Test func schemasMatchDocumentTypes() throws {
        let schemas = try #require(Self.document["components"]?["schemas"])
        #expect(schemas["BackendMode"]?["properties"]?["mode"]?["enum"] == ["enabled", "draining", "disabled"])
        #expect(schemas["Rollback"]?["required"] == [])
        #expect(schemas["Revision"]?["properties"]?["revision"]?["type"] == ["integer", "null"])
        #expect(schemas["Revision"]?["required"] == ["revision"])
        let node = try #require(schemas["Status"]?["properties"]?["nodes"]?["items"])
        #expect(node["properties"]?["role"]?["enum"] == ["leader", "follower", "candidate", "unreachable"])
        #expect(node["properties"]?["transition"]?["enum"] == ["joining", "demoting", "leaving", .null])
        #expect(node["properties"]?["alive"]?["type"] == "boolean")
    }

    @Test func unknownPathErrorPointsToOpenAPIDocument() {
        #expect {
            try AdminOperation.find(Self.request(.get, ["v1", "nothing"]))
        } throws: { error in
            let body = (error as? ParsedAdminOperation.Rejection)?.response.body ?? []
            return String(decoding: body, as: UTF8.self).contains("/v1/openapi.json")
        }
    }
}
