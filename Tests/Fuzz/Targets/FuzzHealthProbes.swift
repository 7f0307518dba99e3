import Control
import Model

/// Fuzzes the bytes that a backend sends to a health check. The result must not depend on how they are split.
func fuzzHealthProbes(_ input: UnsafeRawBufferPointer) {
    guard input.count > 1 else { return }
    let bytes = Array(input.dropFirst())
    let step = max(1, Int(input[0]) * input.count / 256)
    let http2: [HealthCheck.Probe] = [.http(.init()), .http(.init(expect: [0x61])), .grpc(.init(service: "a"))]
    for probe in http2 {
        compare(bytes, step: step, maxOutput: bytes.count) { HTTP2HealthProbe(probe, host: "test", isSecure: false) }
    }
    compare(bytes, step: step, maxOutput: 1024) { MySQLHealthProbe(user: "a") }
    compare(bytes, step: step, maxOutput: 0) { PostgreSQLHealthProbe(user: "a", database: "a") }
}

private func compare(_ bytes: [UInt8], step: Int, maxOutput: Int, _ makeProbe: () -> any HealthProbeExchange) {
    let results = [bytes.count, step].map { result(of: makeProbe(), bytes, step: $0, maxOutput: maxOutput) }
    check(results[0] == results[1], "the result depends on how the input is split")
}

private func result(of probe: any HealthProbeExchange, _ bytes: [UInt8], step: Int, maxOutput: Int)
    -> HealthProbeResult?
{
    var probe = probe
    defer { probe.deallocate() }
    _ = probe.takeOutput()
    var sentBytes = 0
    for start in stride(from: 0, to: bytes.count, by: step) {
        if let result = probe.receive(Array(bytes[start..<min(start + step, bytes.count)])) { return result }
        sentBytes += probe.takeOutput().count
    }
    check(sentBytes <= maxOutput, "the probe sends more bytes than its input calls for")
    return nil
}
