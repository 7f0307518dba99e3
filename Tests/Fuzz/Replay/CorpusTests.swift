import CCompression
import FuzzTargets
import Testing

/// Replays the inputs in Tests/Corpus/fuzz, each of which once reached new code or triggered a bug.
struct CorpusTests {
    @Test(.serialized, arguments: FuzzTarget.allCases)
    func replaysTheCorpus(target: FuzzTarget) throws {
        let inputs = try files(inArchive: "\(Self.corpus)/\(target.rawValue).tar.gz")
        #expect(inputs.count > 10)
        for input in inputs { target.run(input) }
    }

    private static let corpus = #filePath.split(separator: "/").dropLast(3).map { "/" + $0 }.joined() + "/Corpus/fuzz"

    private func files(inArchive path: String) throws -> [[UInt8]] {
        let (blockSize, sizeField, typeField) = (512, 124..<135, 156)
        let archive = try #require(gzopen(path, "rb"), "every target needs a corpus")
        defer { gzclose(archive) }
        func read(_ count: Int) throws -> [UInt8] {
            var blocks = [UInt8](repeating: 0, count: (count + blockSize - 1) / blockSize * blockSize)
            let received = Int(gzread(archive, &blocks, UInt32(blocks.count)))
            try #require(received == blocks.count, "\(path) is truncated")
            return Array(blocks[..<count])
        }
        var files: [[UInt8]] = []
        while case let header = try read(blockSize), header[0] != 0 {
            let size = try #require(Int(String(decoding: header[sizeField], as: UTF8.self), radix: 8))
            let contents = try read(size)
            if header[typeField] == UInt8(ascii: "0") { files.append(contents) }
        }
        return files
    }
}
