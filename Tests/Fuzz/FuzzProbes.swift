/// Fuzzes the HTTP/2 frames that a backend sends to a health check. The result must not depend on how the bytes are
/// split.
func fuzzProbes(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    guard size > 1 else { return 0 }
    let frames = Array(UnsafeBufferPointer(start: data + 1, count: size - 1))
    let step = max(1, Int(data[0]) * size / 256)
    for probe in [HealthCheck.Probe.http(HealthCheck.HTTPProbe()), .grpc(HealthCheck.GRPCProbe(service: "a"))] {
        let whole = result(of: probe, frames, step: frames.count)
        check(whole == result(of: probe, frames, step: step), "another result in pieces")
    }
    return 0
}

private func result(of probe: HealthCheck.Probe, _ frames: [UInt8], step: Int) -> ProbeResult? {
    var call = HTTP2Probe(probe, host: "test", isSecure: false)
    defer { call.end() }
    _ = call.takeOutput()
    var said = 0
    for start in stride(from: 0, to: frames.count, by: step) {
        if let result = call.receive(Array(frames[start..<min(start + step, frames.count)])) { return result }
        said += call.takeOutput().count
    }
    check(said <= frames.count, "it says more than it hears")
    return nil
}
