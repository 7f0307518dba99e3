import Posix
import Testing

@Suite struct ChunksTests {
    @Test(arguments: 0...13) func chunksCoverTheCollectionExactly(count: Int) {
        let chunks = (0..<count).chunks(of: 4)
        #expect(chunks.flatMap(\.self) == Array(0..<count))
        #expect(chunks.dropLast().allSatisfy { $0.count == 4 } && chunks.allSatisfy { 1...4 ~= $0.count })
    }
}
