/// The parsers and decoders under test. No input may make them trap, hang or allocate disproportionate memory.
///
/// Each target needs a corpus. To make one, add seeds to `seeds.py` and run `FUZZ_SAVE=1 Tests/Fuzz/run 60 TARGET`.
package enum FuzzTarget: String, CaseIterable, Sendable {
    case request, response, chunked, fastcgi
    case proxyHeader = "proxy-header"
    case clientHello = "client-hello"
    case clientIdentity = "client-identity"
    case http2Frontend = "http2-frontend"
    case http2Backend = "http2-backend"
    case records, probes, dns, jwt, json5, configuration, regex, convert, openapi
    case routeTests = "route-tests"
    case frames, log, snapshot
    case stateCommands = "state-commands"
    case migration, tunnels
    case tunnelHandover = "tunnel-handover"
    case guardMessages = "guard-messages"

    /// Traps if the input violates a property. Targets share buffers, so only one may run at a time.
    package func run(_ input: [UInt8]) {
        switch self {
        case .request: input.withUnsafeBytes(fuzzRequest)
        case .response: input.withUnsafeBytes(fuzzResponse)
        case .chunked: input.withUnsafeBytes(fuzzChunked)
        case .fastcgi: input.withUnsafeBytes(fuzzFastCGI)
        case .proxyHeader: input.withUnsafeBytes(fuzzProxyHeader)
        case .clientHello: fuzzClientHello(input)
        case .clientIdentity: fuzzClientIdentity(input)
        case .http2Frontend: input.withUnsafeBytes(fuzzHTTP2Frontend)
        case .http2Backend: input.withUnsafeBytes(fuzzHTTP2Backend)
        case .records: input.withUnsafeBytes(fuzzTLSRecords)
        case .probes: input.withUnsafeBytes(fuzzHealthProbes)
        case .dns: fuzzDNS(input)
        case .jwt: fuzzJWT(input)
        case .json5: fuzzJSON5(input)
        case .configuration: fuzzConfiguration(input)
        case .regex: fuzzRegex(input)
        case .convert: fuzzConvert(input)
        case .routeTests: fuzzRouteTests(input)
        case .openapi: fuzzOpenAPI(input)
        case .frames: fuzzFrames(input)
        case .log: fuzzLog(input)
        case .snapshot: fuzzSnapshot(input)
        case .stateCommands: fuzzStateCommands(input)
        case .migration: fuzzMigration(input)
        case .tunnels: fuzzTunnels(input)
        case .tunnelHandover: fuzzTunnelHandover(input)
        case .guardMessages: fuzzGuardMessages(input)
        }
    }
}
