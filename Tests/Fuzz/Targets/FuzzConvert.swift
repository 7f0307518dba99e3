import Configuration
import Convert
import Model

/// Fuzzes the conversion of a file of HAProxy, nginx or keepalived, which can also include itself as `a.conf`.
func fuzzConvert(_ input: [UInt8]) {
    let access = FileAccess(files: ["a.conf": input, "list": Array("10.0.0.0/8\n/a\n".utf8)])
    guard let conversion = try? Conversion([SourceFile(path: "main.conf", bytes: input)], access: access) else {
        return
    }
    check(conversion.directives.allSatisfy { $0.outcome != nil }, "a directive has no outcome")
    let output = Array(conversion.gatewayFile.utf8)
    check((try? JSON5Parser.parse(output)) != nil, "the output is not JSON5")
    // Error pages are the only references, and their files do not exist here.
    let withoutPages = Array(conversion.gatewayFile.replacing(#"body: "${file:"#, with: #"body: ""#).utf8)
    let expanded = try? EnvironmentExpander.resolve(withoutPages, file: "") { _ in nil }
    check(expanded == withoutPages, "the output names a variable")
    let isValid = (try? GatewayConfiguration.load(output, file: "", as: .new)) != nil
    check(isValid == conversion.isComplete, "the output is valid, but not complete, or the other way round")
}
