import Glibc

private let target: @Sendable (UnsafePointer<UInt8>, Int) -> Int32 =
    switch getenv("GWNODE_FUZZ_TARGET").map({ String(cString: $0) }) {
    case "request": fuzzRequest
    case "response": fuzzResponse
    case "chunked": fuzzChunked
    case "introduction": fuzzProxyHeader
    case "client-hello": fuzzClientHello
    case "records": fuzzTLSRecords
    case "names": fuzzDNS
    case "streams": fuzzHTTP2Frontend
    case "answers": fuzzHTTP2Backend
    case "probes": fuzzHTTP2Probe
    case "tokens": fuzzJWT
    default: fatalError("GWNODE_FUZZ_TARGET names no target of Tests/Fuzz/run")
    }

@_cdecl("LLVMFuzzerTestOneInput")
func fuzz(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 { target(data, size) }
