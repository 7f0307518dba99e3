import Admin
import Posix
import Testing

@Suite struct LineDiffTests {
    @Test func unifiedFormShowsChangesWithTheirContext() {
        let old = "a\nb\nc\nd\ne\nf\ng\nh\n"
        let new = "a\nb\nc\nd\nE\nf\ng\nh\ni\n"
        #expect(
            LineDiff(from: old, to: new).unified(from: "1", to: "2") == """
                --- 1
                +++ 2
                @@ -2,7 +2,8 @@
                 b
                 c
                 d
                -e
                +E
                 f
                 g
                 h
                +i

                """)
    }

    @Test func ignoresLineEndingStyle() {
        #expect(LineDiff(from: "a\r\nb\r\n", to: "a\nb\n").isEmpty)
        #expect(
            LineDiff(from: "a\r\nb\r\n", to: "a\nc\n").unified(from: "1", to: "2")
                == "--- 1\n+++ 2\n@@ -1,2 +1,2 @@\n a\n-b\n+c\n")
    }

    @Test func distantChangesGetSeparateHunks() {
        let old = (1...30).map { "\($0)\n" }.joined()
        let new = old.replacing("\n3\n", with: "\nthree\n").replacing("\n28\n", with: "\n")
        let hunks = LineDiff(from: old, to: new).unified(from: "a", to: "b").split(separator: "\n")
            .filter { $0.hasPrefix("@@") }
        #expect(hunks == ["@@ -1,6 +1,6 @@", "@@ -25,6 +25,5 @@"])
    }

    @Test(arguments: [("", ""), ("a\n", "a\n"), ("a", "a\n"), ("a\nb\n", "a\nb")])
    func equalLinesGiveEmptyDiff(_ pair: (old: String, new: String)) {
        let difference = LineDiff(from: pair.old, to: pair.new)
        #expect(difference.isEmpty && difference.unified(from: "a", to: "b").isEmpty)
    }

    /// For random texts, the script without its added lines is the old text, the script without its removed lines is
    /// the new text, and no shorter script exists.
    @Test(arguments: 0..<300) func editScriptIsCorrectAndMinimal(seed: Int) {
        var random = RandomSource(seed: UInt64(seed))
        func text() -> [String] {
            (0..<Int.random(in: 0...9, using: &random)).map { _ in "abc".randomElement(using: &random)!.description }
        }
        let (old, new) = (text(), text())
        let lines = LineDiff(from: old.joined(separator: "\n"), to: new.joined(separator: "\n")).lines
        var (left, right, edits) = ([String](), [String](), 0)
        for line in lines {
            switch line {
            case .unchanged(let line):
                left.append(String(line))
                right.append(String(line))
            case .removed(let line):
                left.append(String(line))
                edits += 1
            case .added(let line):
                right.append(String(line))
                edits += 1
            }
        }
        #expect(left == old && right == new, "seed \(seed)")
        #expect(edits == old.count + new.count - 2 * longestCommonSubsequence(old, new), "seed \(seed)")
    }

    @Test func tooManyEditsAreShownAsReplacement() {
        let count = LineDiff.maximumEdits
        let old = (0..<count).map { "old \($0)" }.joined(separator: "\n")
        let new = (0..<count).map { "new \($0)" }.joined(separator: "\n")
        let lines = LineDiff(from: "same\n\(old)", to: "same\n\(new)").lines
        #expect(lines.count == 1 + 2 * count && lines[0] == .unchanged("same"))
        #expect(lines[1] == .removed("old 0") && lines[count + 1] == .added("new 0"))
    }

    private func longestCommonSubsequence(_ old: [String], _ new: [String]) -> Int {
        var row = [Int](repeating: 0, count: new.count + 1)
        for line in old {
            var diagonal = 0
            for (index, other) in new.enumerated() {
                let above = row[index + 1]
                row[index + 1] = line == other ? diagonal + 1 : max(above, row[index])
                diagonal = above
            }
        }
        return row[new.count]
    }
}
