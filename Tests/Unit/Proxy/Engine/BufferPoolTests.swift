import Model
import Proxy
import Testing

@Suite struct BufferPoolTests {
    @Test func doubleFreeTraps() async {
        let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
            var pool = BufferPool(WorkerMemoryLimits())
            var buffer = withUnsafeBytes(of: 1) { pool.acquire(copying: $0) }
            var copy = buffer
            pool.release(&buffer)
            pool.release(&copy)
        }
        #expect(result?.standardErrorContent.contains("double free".utf8) == true)
    }
}
