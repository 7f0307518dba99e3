/// The record of a run: always a fingerprint, and also readable lines if recording is on.
struct SimulationTrace {
    private static let maxLines = 4000

    let isRecording: Bool
    /// An FNV-1a hash of all numbers passed to `addToFingerprint`.
    private(set) var fingerprint: UInt64 = 0xCBF2_9CE4_8422_2325
    private(set) var lines: [String] = []

    init(isRecording: Bool) { self.isRecording = isRecording }

    mutating func addToFingerprint(_ numbers: UInt64...) {
        for number in numbers { fingerprint = (fingerprint ^ number) &* 0x0000_0100_0000_01B3 }
    }

    mutating func line(at time: UInt64, _ text: @autoclosure () -> String) {
        guard isRecording else { return }
        if lines.count >= Self.maxLines { lines.removeFirst(Self.maxLines / 4) }
        let micros = String(time / 1000)
        lines.append(String(repeating: " ", count: max(0, 9 - micros.count)) + micros + "us  " + text())
    }
}
