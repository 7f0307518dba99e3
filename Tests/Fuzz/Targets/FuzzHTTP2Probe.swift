import Control
import Model

/// Fuzzes the HTTP/2 frames that a backend sends to a health check. The result must not depend on how the bytes are
/// split.
func fuzzHTTP2Probe(_ input: UnsafeRawBufferPointer) {
    guard input.count > 1 else { return }
    let frames = Array(input.dropFirst())
    let step = max(1, Int(input[0]) * input.count / 256)
    for probe in [HealthCheck.Probe.http(HealthCheck.HTTPProbe()), .grpc(HealthCheck.GRPCProbe(service: "a"))] {
        let atOnce = result(of: probe, frames, step: frames.count)
        check(atOnce == result(of: probe, frames, step: step), "the result depends on how the input is split")
    }
}

private func result(of probe: HealthCheck.Probe, _ frames: [UInt8], step: Int) -> HealthProbeResult? {
    var http2Probe = HTTP2HealthProbe(probe, host: "test", isSecure: false)
    defer { http2Probe.deallocate() }
    _ = http2Probe.takeOutput()
    var sentBytes = 0
    for start in stride(from: 0, to: frames.count, by: step) {
        if let result = http2Probe.receive(Array(frames[start..<min(start + step, frames.count)])) { return result }
        sentBytes += http2Probe.takeOutput().count
    }
    check(sentBytes <= frames.count, "the probe sends more bytes than it receives")
    return nil
}
