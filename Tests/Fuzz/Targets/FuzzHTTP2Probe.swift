/// Fuzzes the HTTP/2 frames that a backend sends to a health check. The result must not depend on how the bytes are
/// split.
func fuzzHTTP2Probe(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    guard size > 1 else { return 0 }
    let frames = Array(UnsafeBufferPointer(start: data + 1, count: size - 1))
    let step = max(1, Int(data[0]) * size / 256)
    for probe in [HealthCheck.Probe.http(HealthCheck.HTTPProbe()), .grpc(HealthCheck.GRPCProbe(service: "a"))] {
        let atOnce = result(of: probe, frames, step: frames.count)
        check(atOnce == result(of: probe, frames, step: step), "the result depends on how the input is split")
    }
    return 0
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
