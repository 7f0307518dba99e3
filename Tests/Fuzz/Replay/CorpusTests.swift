import FuzzTargets
import Posix
import Raft
import Testing

/// Replays the inputs in Tests/Corpus/fuzz, each of which once reached new code or triggered a bug.
struct CorpusTests {
    @Test(arguments: FuzzTarget.allCases)
    func replaysTheCorpus(target: FuzzTarget) throws {
        let disk = PosixFileSystem()
        let directory = Self.corpus + "/" + target.rawValue
        let names = try disk.names(in: directory)
        #expect(names.count > 10)
        for name in names { target.run(try disk.contents(of: "\(directory)/\(name)")) }
    }

    private static let corpus = #filePath.split(separator: "/").dropLast(4).map { "/" + $0 }.joined() + "/Corpus/fuzz"
}
