import Posix
import Testing
import VirtualIP

struct TunnelTransferWindowTests {
    private let size = TunnelTransferWindow.bytes

    @Test(arguments: [
        (UInt64(10), TunnelTransferWindow.Step.send(before: 8 << 20)), (400, .restart(maxBytes: 16 << 20)),
        (3000, .restart(maxBytes: 4 << 20)),
    ])
    func theFirstWindowDecidesHowMuchIsSent(milliseconds: UInt64, step: TunnelTransferWindow.Step) {
        var window = TunnelTransferWindow(totalBytes: 100 << 20, at: .zero)
        let now = Instant.zero + .milliseconds(milliseconds)
        #expect(window.nextStep(receivedBytes: size - 1, at: now) == .send(before: size))
        #expect(window.nextStep(receivedBytes: size, at: now) == step)
        #expect(window.nextStep(receivedBytes: 2 * size, at: now + .seconds(9)) == .send(before: 3 * size))
    }

    @Test func aSmallRestIsSentOnAnyLink() {
        var window = TunnelTransferWindow(totalBytes: 2 * size, at: .zero)
        #expect(window.nextStep(receivedBytes: size, at: .zero + .seconds(9)) == .send(before: 2 * size))
    }
}
