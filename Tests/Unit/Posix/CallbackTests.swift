import Posix
import Testing

struct CallbackTests {
    @Test func theSharedResolverNeedsNoMoreStackAfterManyLookups() async {
        await #expect(processExitsWith: .success) {
            HostResolver.install { host in ([], host) }
            let thread = try Thread(name: "lookups", stackBytes: 128 << 10) {
                for _ in 1...20_000 { _ = HostResolver.shared("example.test") }
            }
            thread.join()
        }
    }
}
