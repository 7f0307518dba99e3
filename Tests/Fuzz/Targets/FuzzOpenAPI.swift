import Configuration
import Convert
import Model

/// Fuzzes the conversion of an OpenAPI document, and with it the reading of YAML.
func fuzzOpenAPI(_ input: [UInt8]) {
    _ = Conversion.isOpenAPI(input)
    guard let conversion = try? Conversion(openAPI: input, path: "openapi.yaml", options: OpenAPIOptions()) else {
        return
    }
    check(conversion.directives.allSatisfy { $0.outcome != nil }, "an operation has no outcome")
    let output = Array(conversion.gatewayFile.utf8)
    let expanded = try? EnvironmentExpander.resolve(output, file: "") { _ in nil }
    check(expanded == output, "the output names a variable")
    let routes = conversion.loaded?.value.routes ?? []
    check(
        routes.allSatisfy { $0.upstreams.isEmpty || $0.pathType == .exact && $0.match.methods.count == 1 },
        "a route forwards more than one operation's requests")
}
